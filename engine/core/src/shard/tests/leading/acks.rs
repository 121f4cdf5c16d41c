//! Acknowledgements, the ISR, and the work that stays below the high watermark.

use super::*;
use crate::id::{ProducerEpoch, ProducerId};
use crate::io::handover::{HandoverMessage, HandoverStep, Origin, Receipt};
use crate::io::notice::ClusterNotice;
use crate::io::notice::replica::ReplicaNotice;
use crate::io::request::{Delete, DeletedRange, Deletion};
use crate::log::{LogConfig, LogImage, ManifestEntry, ManifestUpdate};
use crate::manifest::record::Record as Manifest;
use crate::producer::Decision;
use crate::record::{Marker, Sequence, TransactionEnd};

pub(super) fn of_producer(is_transactional: bool) -> Append {
    let builder =
        BatchBuilder::new(Codec::None).producer(ProducerId(5), ProducerEpoch(0), Sequence(0));
    let mut builder = if is_transactional { builder.transactional() } else { builder };
    builder.append(NewRecord::default());
    let batch = builder.build().expect("a batch");
    let header = BatchHeader::parse(&batch).expect("a header");
    Append { decided: Decision::trusted(), ..Append::new(own(), header, batch) }
}

#[test]
fn each_level_waits_for_its_own_mark() {
    let transactional = Append { acks: Acks::Leader, ..of_producer(true) };
    // Whether the topic caches, and the stage at which the batch is acknowledged.
    let rows = [
        ("false", batch(Acks::Leader, 10), "durable"),
        ("false", batch(Acks::All, 10), "replicated"),
        ("true", batch(Acks::Leader, 10), "appended"),
        ("true", batch(Acks::All, 10), "replicated"),
        ("true", transactional, "replicated"),
    ];
    for (caching, append, expected) in rows {
        let mut cluster = Cluster::new(&[1, 2, 3], &[1, 2, 3]);
        cluster.configure(ConfigResource::Topic, "write.caching", caching);
        cluster.world.disk = Disk::Hangs;
        let ticket = cluster.produce(append);
        for stage in ["appended", "on one follower", "durable", "replicated"] {
            match stage {
                "on one follower" => cluster.reach(2, 1),
                "durable" => cluster.world.disk = Disk::Works,
                "replicated" => cluster.reach(3, 1),
                _ => {}
            }
            cluster.world.settle();
            let answer = cluster.world.answer(ticket);
            assert_eq!(answer, (stage == expected).then_some(Ok(())), "{caching}: {stage}");
            assert_eq!(cluster.high(), i64::from(stage == "replicated"), "{caching}: {stage}");
        }
    }
}

#[test]
fn the_followers_write_while_the_leader_does() {
    let mut cluster = Cluster::new(&[1, 2], &[1, 2]);
    let [follows, consumes] =
        [follower(2), Reader::Consumer].map(|reader| cluster.poll(reader, Cluster::part(0), 500));
    cluster.world.disk = Disk::Hangs;
    let tickets = [(); 2].map(|()| cluster.produce(of_producer(false)));
    assert!(cluster.polled(follows).is_some_and(|read| read.is_ok_and(|read| !read.is_empty())));
    cluster.reach(2, 1);
    assert!(cluster.world.replies.is_empty(), "the leader's disk lacks the batch");
    cluster.world.disk = Disk::Works;
    cluster.world.settle();
    assert_eq!(tickets.map(|ticket| cluster.world.answer(ticket)), [const { Some(Ok(())) }; 2]);
    assert!(cluster.polled(consumes).is_some_and(|read| read.is_ok_and(|read| !read.is_empty())));
    assert_eq!(cluster.high(), 1, "the second batch is a duplicate");
}

#[test]
fn a_small_isr_refuses_acks_all_and_holds_the_high_watermark() {
    for resource in [ConfigResource::Topic, ConfigResource::Broker] {
        let mut cluster = Cluster::new(&[1, 2], &[1, 2]);
        cluster.configure(resource, "min.insync.replicas", "2");
        let waiting = cluster.produce(batch(Acks::All, 10));
        cluster.assign((1, 0), &[1, 2], &[1]);
        let too_few = AppendError::NotEnoughReplicasAfterAppend;
        assert_eq!(cluster.world.answer(waiting), Some(Err(too_few)));
        assert_eq!(
            cluster.world.produce(batch(Acks::All, 10)),
            Some(Err(AppendError::NotEnoughReplicas))
        );
        assert_eq!(cluster.world.produce(batch(Acks::Leader, 10)), Some(Ok(())));
        assert_eq!(cluster.high(), 0);
        cluster.configure(resource, "min.insync.replicas", "1");
        assert_eq!(cluster.high(), 2);
    }
    let mut sole = Cluster::new(&[1], &[1]);
    sole.configure(ConfigResource::Topic, "min.insync.replicas", "2");
    assert_eq!(sole.world.produce(batch(Acks::All, 10)), Some(Ok(())));
}

#[test]
fn a_silent_follower_leaves_the_isr_and_returns() {
    let mut cluster = Cluster::new(&[1, 2], &[1, 2]);
    let ticket = cluster.produce(batch(Acks::All, 10));
    cluster.world.pass(LAG_MS);
    assert_eq!(cluster.proposals(), []);
    cluster.world.pass(1);
    assert_eq!(cluster.world.answer(ticket), None, "the controller has not decided");
    assert_eq!(cluster.accept(), ids(&[1]));
    assert_eq!(cluster.world.answer(ticket), Some(Ok(())));
    cluster.set_fenced(2, true);
    cluster.poll(follower(2), Cluster::part(1), 5_000);
    assert_eq!(cluster.proposals(), []);
    cluster.set_fenced(2, false);
    assert_eq!(cluster.accept(), ids(&[1, 2]), "its long poll counts");
    let notices = cluster.world.notices.iter().filter_map(|notice| match notice {
        Notice::Cluster(ClusterNotice::Replica(notice)) => Some(notice),
        _ => None,
    });
    let notices: Vec<_> = notices.collect();
    assert!(matches!(
        notices[..],
        [ReplicaNotice::IsrShrunk { .. }, ReplicaNotice::IsrExpanded { .. }]
    ));
}

#[test]
fn records_are_deleted_below_the_high_watermark_on_all_live_replicas() {
    let mut cluster = Cluster::new(&[1, 2, 3], &[1, 2]);
    (0..4).for_each(|_| _ = cluster.produce(batch(Acks::Leader, 10)));
    cluster.reach(2, 2);
    let delete = |cluster: &mut Cluster, before| {
        let range = DeletedRange::Before(Some(Offset(before)));
        let deadline = cluster.world.now.instant.plus_ms(1_000);
        cluster.world.ask(Request::Delete(Delete {
            parts: vec![Deletion { partition: own(), range }],
            deadline,
        }))
    };
    let deleted = |cluster: &mut Cluster, ticket| match cluster.reply(ticket)? {
        Reply::Delete(mut parts) => parts.remove(0),
        other => panic!("{other:?}"),
    };
    let ticket = delete(&mut cluster, 3);
    let above = ReadError::OutOfRange { start: Offset(0), end: Offset(2) };
    assert_eq!(deleted(&mut cluster, ticket), Some(Err(above)));
    cluster.reach(2, 4);
    let poll = cluster.poll(follower(2), Cluster::part(4), 5_000);
    let ticket = delete(&mut cluster, 3);
    let start = cluster.polled(poll).map(|read| read.map(|read| read.log_start));
    assert_eq!(start, Some(Ok(Offset(3))), "the follower hears of it at once");
    cluster
        .read(follower(2), FetchPart { log_start: Offset(3), ..Cluster::part(4) })
        .expect("in range");
    assert_eq!(deleted(&mut cluster, ticket), None, "broker 3 has not fetched");
    cluster.set_fenced(3, true);
    assert_eq!(deleted(&mut cluster, ticket), Some(Ok(Offset(3))));
    let waiting = delete(&mut cluster, 4);
    cluster.assign((2, 1), &[1, 2, 3], &[1, 2]);
    for ticket in [waiting, delete(&mut cluster, 4)] {
        assert_eq!(deleted(&mut cluster, ticket), Some(Err(ReadError::NotLeader)));
    }
}

#[test]
fn retention_stays_below_the_high_watermark() {
    let mut cluster = Cluster::new(&[1, 2], &[1, 2]);
    cluster.configure(ConfigResource::Topic, "segment.bytes", "1000");
    cluster.configure(ConfigResource::Topic, "retention.bytes", "0");
    (0..4).for_each(|_| _ = cluster.produce(batch(Acks::Leader, 800)));
    for high in [0, 2, 4] {
        cluster.reach(2, high);
        cluster.world.pass(301_000);
        let start = cluster.look_up(LookupReader::Consumer, Target::Earliest, Isolation::default());
        assert_eq!(start, Ok(Some(high)));
    }
}

/// The same cluster after a restart of broker 1, which leads in the next epoch.
fn restarted(mut old: Cluster) -> Cluster {
    let slot = old.world.shard.partitions.slot(own()).expect("it is hosted");
    let log = old.world.shard.partitions.storage_mut().any_log_mut(slot);
    let committed =
        log.records(log.recorded(), ManifestUpdate::Whole).into_iter().find_map(|record| {
            match record {
                Manifest::Committed(_, committed) => Some(committed),
                _ => None,
            }
        });
    let mut log = LogImage { committed: committed.unwrap_or_default(), ..log.image() };
    // A recovered log does not know the transactions that have ended.
    log.producers.recorded(log.end.offset);
    old.assign((1, 1), &[1, 2], &[1, 2]);
    let adopted = Adopted {
        log,
        epoch: LeaderEpoch(1),
        entry: ManifestEntry::Present,
        ..Adopted::created(own(), 1, Arc::new(LogConfig::default()))
    };
    let plan = ShardSetup { image: old.image.clone().into(), partitions: vec![adopted], ..plan() };
    let mut new = Cluster { world: World::new(plan), image: old.image };
    new.world.stored = old.world.stored;
    new.tell(Message::Registered(BrokerEpoch(1)));
    new
}

/// The same cluster, in which another shard has handed the log over.
fn moved(mut old: Cluster) -> Cluster {
    let slot = old.world.shard.partitions.slot(own()).expect("it is hosted");
    let mut baggage = None;
    old.world.act(|shard, cx| {
        let (mut users, _, partitions) = shard.split_users();
        baggage = Some(users.hand_over((own(), slot), ShardId(1), partitions, cx));
    });
    let baggage = baggage.expect("the shard has acted");
    let log = old.world.shard.partitions.storage_mut().any_log_mut(slot).hand_over([].into());
    let plan = ShardSetup { image: old.image.clone().into(), partitions: Vec::new(), ..plan() };
    let mut new = Cluster { world: World::new(plan), image: old.image };
    new.world.stored = old.world.stored;
    new.tell(Message::Registered(BrokerEpoch(1)));
    let origin = Origin { default_owner: ShardId(1), is_ordered: false };
    let step = HandoverStep::Log(Box::new(log), LeaderEpoch(0), Receipt(1), origin, baggage);
    new.tell(Message::Handover(HandoverMessage::Step { partition: own(), version: 0, step }));
    new
}

#[test]
fn a_former_leader_keeps_its_unreplicated_records_after_a_restart_or_a_move() {
    type Change = fn(Cluster) -> Cluster;
    for (name, change) in [("restarted", restarted as Change), ("moved", moved)] {
        let mut cluster = Cluster::new(&[1, 2], &[1, 2]);
        (0..3).for_each(|_| _ = cluster.produce(batch(Acks::Leader, 10)));
        cluster.reach(2, 1);
        cluster.world.step(Event::Stop(Ticket(0)));
        cluster.world.pass(10_000);
        let mut cluster = change(cluster);
        cluster.assign((2, 2), &[1, 2], &[2]);
        let parts = vec![Deletion { partition: own(), range: DeletedRange::From(Offset(1)) }];
        let deadline = cluster.world.now.instant.plus_ms(1_000);
        cluster.world.ask(Request::Delete(Delete { parts, deadline }));
        cluster.world.pass(100);
        let len = batch(Acks::Leader, 10).batch.len() as u64;
        let kept = Vec::from_iter(cluster.world.kept.iter().flat_map(|piece| piece.bytes.clone()));
        assert_eq!(kept, Vec::from_iter(len..3 * len), "{name}");
    }
}

#[test]
fn a_transaction_is_unstable_until_its_marker_is_replicated() {
    for restarts in [false, true] {
        let mut cluster = Cluster::new(&[1, 2], &[1, 2]);
        let marker = Marker { end: TransactionEnd::Committed, coordinator_epoch: 0 };
        let (header, bytes) = marker.batch(ProducerId(5), ProducerEpoch(0), Timestamp(1));
        for append in [batch(Acks::All, 10), of_producer(true), Append::new(own(), header, bytes)] {
            cluster.produce(append);
        }
        cluster.reach(2, 2);
        cluster.world.step(Event::Stop(Ticket(0)));
        cluster.world.pass(10_000);
        let slot = cluster.world.shard.partitions.slot(own()).expect("it is hosted");
        assert!(cluster.world.shard.partitions.storage_mut().any_log_mut(slot).is_settled());
        let mut cluster = if restarts { restarted(cluster) } else { cluster };
        for (high, stable) in [(2, 1), (3, 3)] {
            let read = cluster.read(Reader::Consumer, Cluster::part(0)).expect("it leads");
            assert_eq!((read.high_watermark.0, read.last_stable.0), (high, stable), "{restarts}");
            assert_eq!(cluster.fetch(Reader::Consumer, 0), Ok((0..high).collect()), "{restarts}");
            cluster.reach(2, 3);
        }
    }
}

#[test]
fn a_sole_replica_stores_its_high_watermark_too() {
    let mut cluster = Cluster::new(&[1], &[1]);
    (0..2).for_each(|_| _ = cluster.produce(batch(Acks::All, 10)));
    cluster.world.step(Event::Stop(Ticket(0)));
    cluster.world.pass(10_000);
    assert_eq!(restarted(cluster).high(), 2, "it has gained a follower meanwhile");
}

/// A compacted log of 70-byte batches with one key. Some have a producer's sequence.
fn compacted(segment_bytes: &str, sequences: &[Option<i32>]) -> Cluster {
    let mut cluster = Cluster::new(&[1, 2], &[1, 2]);
    for (name, value) in [
        ("segment.bytes", segment_bytes),
        ("cleanup.policy", "compact"),
        ("min.cleanable.dirty.ratio", "0"),
    ] {
        cluster.configure(ConfigResource::Topic, name, value);
    }
    for sequence in sequences {
        let mut builder = BatchBuilder::new(Codec::None);
        if let Some(sequence) = sequence {
            builder = builder.producer(ProducerId(5), ProducerEpoch(0), Sequence(*sequence));
        }
        builder.append(NewRecord { key: Some(b"k"), value: Some(b"v"), ..NewRecord::default() });
        let batch = builder.build().expect("a batch");
        let append = Append::new(own(), BatchHeader::parse(&batch).expect("a header"), batch);
        cluster.produce(Append { decided: Decision::trusted(), ..append });
    }
    cluster
}

fn commit_and_compact(cluster: &mut Cluster, high: i64) {
    cluster.reach(2, high);
    cluster.world.pass(40_000);
    while !cluster.world.jobs.is_empty() {
        cluster.world.run_job();
    }
    cluster.world.pass(10_000);
}

#[test]
fn compaction_keeps_the_last_committed_batch_of_a_producer() {
    for (high, is_kept) in [(4, true), (6, false)] {
        let mut cluster = compacted("150", &[Some(0), None, None, None, Some(1), None, None]);
        commit_and_compact(&mut cluster, high);
        let offsets = cluster.fetch(ANY, 0).expect("a read");
        assert_eq!(offsets[0] == 0, is_kept, "{high}: {offsets:?}");
    }
}

#[test]
fn compaction_stays_below_the_high_watermark() {
    let mut cluster = compacted("1", &[None; 6]);
    for high in [0, 3, 5] {
        commit_and_compact(&mut cluster, high);
        let slot = cluster.world.shard.partitions.slot(own()).expect("it is hosted");
        let log = cluster.world.shard.partitions.storage().log(slot).expect("it is online");
        assert_eq!(log.image().cleaned, Offset(high));
    }
}

#[test]
fn abandoned_produces_do_not_pile_up_while_the_high_watermark_stands_still() {
    let mut cluster = Cluster::new(&[1, 2], &[1, 2]);
    let patient = cluster.produce(of_producer(false));
    for _ in 0..200 {
        let retry = cluster.produce(of_producer(false));
        cluster.world.step(Event::Cancel(retry));
    }
    let holdings = cluster.world.shard.holdings();
    assert_eq!((holdings.calls, holdings.owed), (1, 1));
    assert!(holdings.waiters <= 16, "{holdings:?}");
    cluster.reach(2, 1);
    assert_eq!(cluster.world.answer(patient), Some(Ok(())));
}

#[test]
fn a_timeout_fails_only_the_partitions_that_have_not_committed() {
    // The late partition is this shard's, or that of a shard that never answers.
    for (late, wait_ms) in [(own().index.0 + 2, 0), (own().index.0 + 1, 1_000)] {
        let mut cluster = Cluster::new(&[1, 2], &[1, 2]);
        let ticket =
            cluster.world.ask(Request::Produce(vec![append(late, 10), batch(Acks::All, 10)]));
        cluster.reach(2, 1);
        assert!(cluster.reply(ticket).is_none());
        cluster.world.step(Event::Expire(ticket));
        cluster.world.pass(wait_ms);
        let Some(Reply::Produce(results)) = cluster.reply(ticket) else { panic!("no reply") };
        assert!(matches!(results[..], [Err(AppendError::TimedOut), Ok(_)]), "{results:?}");
        cluster.world.pass(1_000);
        let holdings = cluster.world.shard.holdings();
        assert_eq!((holdings.requests, holdings.calls, holdings.owed), (0, 0, 0));
        assert!(cluster.reply(ticket).is_none());
    }
}
