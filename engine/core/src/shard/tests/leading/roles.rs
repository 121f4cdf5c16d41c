//! Roles follow the metadata.

use super::*;
use crate::io::request::{Delete, DeletedRange, Deletion};
use crate::manifest::record::{Record as ManifestRecord, append_at, decode_body};
use crate::replica::{ReplicaCounts, Role};
use crate::storage::Share;

fn leads(epoch: i32) -> Role {
    Role::Leader { epoch: LeaderEpoch(epoch) }
}

#[test]
fn a_lost_leadership_answers_everything_that_waits() {
    let follows = Role::Follower { leader: BrokerId(2), epoch: LeaderEpoch(1) };
    type Step = fn(&mut Cluster);
    let rows: [(&str, Step, Role); 4] = [
        ("another leader", |cluster| cluster.assign((2, 1), &[1, 2], &[1, 2]), follows),
        ("no leader", |cluster| cluster.assign((-1, 1), &[1, 2], &[1]), Role::None),
        ("reassigned", |cluster| cluster.assign((2, 1), &[2, 3], &[2, 3]), Role::None),
        ("another process has the id", |cluster| cluster.register(1, 9), Role::None),
    ];
    for (name, step, role) in rows {
        let mut cluster = Cluster::new(&[1, 2], &[1, 2]);
        let produce = cluster.produce(batch(Acks::All, 10));
        let consumer = cluster.poll(Reader::Consumer, Cluster::part(0), 500);
        step(&mut cluster);
        assert_eq!(cluster.world.shard.role(own()), role, "{name}");
        assert_eq!(cluster.world.answer(produce), Some(Err(AppendError::NotLeader)), "{name}");
        assert_eq!(
            cluster.polled(consumer).and_then(Result::err),
            Some(ReadError::NotLeader),
            "{name}"
        );
        let refused = cluster.world.produce(batch(Acks::Leader, 10));
        assert_eq!(refused, Some(Err(AppendError::NotLeader)), "{name}");
        let holdings = cluster.world.shard.holdings();
        assert_eq!((holdings.owed, holdings.watchers, holdings.waiters), (0, 0, 0), "{name}");
    }
}

#[test]
fn all_replicas_follow_the_brokers_registration() {
    let mut cluster = Cluster::new(&[1, 2], &[1, 2]);
    let leaders = |cluster: &Cluster| {
        (0..16).filter(|index| cluster.world.shard.role(partition(*index)) == leads(0)).count()
    };
    assert_eq!(leaders(&cluster), 8);
    cluster.register(1, 9);
    assert_eq!(leaders(&cluster), 0);
    cluster.tell(Message::Registered(BrokerEpoch(9)));
    assert_eq!(leaders(&cluster), 8);
}

#[test]
fn a_new_epoch_of_the_same_leader_forgets_the_followers_progress() {
    let mut cluster = Cluster::new(&[1, 2, 3], &[1, 2, 3]);
    let produce = cluster.produce(batch(Acks::All, 10));
    let poll = cluster.poll(
        follower(2),
        FetchPart { epoch: Some(LeaderEpoch(0)), ..Cluster::part(1) },
        500,
    );
    cluster.assign((1, 1), &[1, 2, 3], &[1, 2, 3]);
    assert_eq!(cluster.polled(poll).and_then(Result::err), Some(ReadError::FencedEpoch));
    cluster.reach(3, 1);
    assert_eq!(cluster.world.answer(produce), None);
    cluster.reach(2, 1);
    assert_eq!(cluster.world.answer(produce), Some(Ok(())));
}

#[test]
fn a_sole_replica_gains_a_follower_and_loses_it() {
    let mut cluster = Cluster::new(&[1], &[1]);
    assert_eq!(cluster.world.produce(batch(Acks::All, 10)), Some(Ok(())));
    assert_eq!(cluster.fetch(follower(2), 0), Err(ReadError::UnknownEpoch));
    cluster.assign((1, 0), &[1, 2], &[1]);
    assert_eq!(cluster.high(), 1);
    cluster.reach(2, 1);
    assert_eq!(cluster.world.shard.maximal_isr(own()), Some(ids(&[1, 2])));
    let produce = cluster.produce(batch(Acks::All, 10));
    assert_eq!(cluster.world.answer(produce), None);
    let ticket = cluster.world.ask(Request::Survey(0));
    let Some(Reply::Survey(logs, None)) = cluster.reply(ticket) else { panic!("no survey") };
    let log = logs.iter().find(|log| log.partition == own()).expect("it is surveyed");
    let counts = ReplicaCounts { replicas: 2, adding: 0, isr: 1, min_isr: 1, max_lag: 1 };
    assert_eq!((log.role, log.replicas, log.end.0, log.log_end.0), (leads(0), counts, 1, 2));
    cluster.assign((1, 1), &[1], &[1]);
    assert_eq!(cluster.world.answer(produce), Some(Ok(())));
}

#[test]
fn an_unset_minimum_is_two_for_three_replicas_that_are_not_being_added() {
    // The replicas, those being added, the cluster's minimum, and whether one in sync suffices.
    type Row<'a> = (&'a [i32], &'a [i32], Option<&'a str>, bool);
    let rows: [Row<'_>; 5] = [
        (&[1, 2], &[], None, true),
        (&[1, 2, 3], &[], None, false),
        (&[1, 2, 3], &[3], None, true),
        (&[1, 2, 3], &[], Some("1"), true),
        (&[1, 2], &[], Some("2"), false),
    ];
    for row @ (replicas, adding, minimum, suffices) in rows {
        let mut plan = plan();
        Arc::make_mut(&mut plan.defaults).min_isr = None;
        let mut cluster = Cluster::with(plan, replicas, &[1]);
        let state = state(own(), 1, replicas, &[1]);
        let state = PartitionRecord { adding: ids(adding), partition_epoch: 1, ..state };
        cluster.publish(&[Record::Partition(state)]);
        if let Some(value) = minimum {
            cluster.configure(ConfigResource::Broker, "min.insync.replicas", value);
        }
        let is_stored = cluster.world.produce(batch(Acks::All, 10)).map(|result| result.is_ok());
        assert_eq!(is_stored, Some(suffices), "{row:?}");
    }
}

#[test]
fn a_former_leader_keeps_only_the_truncated_batches_that_it_has_acknowledged() {
    for (acks, is_kept) in [(Acks::Leader, true), (Acks::All, false)] {
        let mut cluster = Cluster::new(&[1, 2], &[1, 2]);
        cluster.reach(2, 0);
        cluster.produce(batch(acks, 10));
        cluster.world.settle();
        cluster.assign((2, 1), &[1, 2], &[2]);
        let parts = vec![Deletion { partition: own(), range: DeletedRange::From(Offset(0)) }];
        let deadline = cluster.world.now.instant.plus_ms(60_000);
        let ticket = cluster.world.ask(Request::Delete(Delete { parts, deadline }));
        cluster.world.pass(5_000);
        assert!(
            matches!(cluster.reply(ticket), Some(Reply::Delete(it)) if it == [Some(Ok(Offset(0)))])
        );
        assert_eq!(cluster.world.kept.len(), usize::from(is_kept), "{acks:?}");
    }
}

#[test]
fn an_epoch_starts_after_the_truncation_of_the_previous_role() {
    let mut cluster = Cluster::new(&[1, 2], &[1, 2]);
    let truncate = |cluster: &mut Cluster| {
        let parts = vec![Deletion { partition: own(), range: DeletedRange::From(Offset(1)) }];
        let deadline = cluster.world.now.instant.plus_ms(60_000);
        cluster.world.ask(Request::Delete(Delete { parts, deadline }))
    };
    (0..3).for_each(|_| _ = cluster.produce(batch(Acks::Leader, 10)));
    cluster.reach(2, 3);
    assert_eq!(cluster.world.produce(fetched_batch(3, 0)), Some(Err(AppendError::NotLeader)));
    let ticket = truncate(&mut cluster);
    let refused = cluster.reply(ticket);
    let Some(Reply::Delete(parts)) = refused else { panic!("{refused:?}") };
    assert_eq!(parts, [Some(Err(ReadError::NotLeader))]);
    cluster.assign((2, 1), &[1, 2], &[2]);
    cluster.world.disk = Disk::Hangs;
    truncate(&mut cluster);
    cluster.assign((1, 2), &[1, 2], &[1, 2]);
    cluster.world.pass(100);
    assert_eq!(cluster.world.shard.role(own()), Role::None);
    cluster.world.disk = Disk::Works;
    cluster.world.pass(5_000);
    assert_eq!((cluster.world.shard.role(own()), cluster.high()), (leads(2), 1));
    cluster.reach(2, 1);
    assert_eq!(cluster.world.produce(batch(Acks::Leader, 10)), Some(Ok(())));
    let end = cluster.look_up(
        LookupReader::Consumer,
        Target::EpochEnd(LeaderEpoch(0)),
        Isolation::default(),
    );
    assert_eq!((end, cluster.high()), (Ok(Some(1)), 1));
}

#[test]
fn clearing_the_eligible_leaders_raises_the_epoch_of_the_next_proposal() {
    let mut cluster = Cluster::new(&[1, 2], &[1]);
    let eligible_leaders = Some(ids(&[2]));
    cluster.publish(&[Record::Partition(PartitionRecord {
        eligible_leaders,
        ..state(own(), 1, &[1, 2], &[1])
    })]);
    let clear = AnyRecord::decode(&[1, 28, 0, 1, 0]).expect("a record for all topics");
    cluster.publish(&[Record::Other(clear)]);
    cluster.reach(2, 0);
    assert_eq!(cluster.proposals()[0].partition_epoch, 1);
}

#[test]
fn a_replica_that_returns_in_another_directory_starts_empty() {
    let mut plan = plan();
    plan.directories = [DirectoryId([9; 16]), directory(1)].into();
    let mut cluster = Cluster::with(plan, &[1], &[1]);
    for (id, end) in [(DirectoryId([9; 16]), None), (directory(1), Some(Offset(0)))] {
        cluster.produce(batch(Acks::All, 10));
        let directories = vec![id];
        cluster.publish(&[Record::Partition(PartitionRecord {
            directories,
            ..state(own(), 1, &[1], &[1])
        })]);
        assert_eq!(cluster.world.shard.high_watermark(own()), end);
    }
}

#[test]
fn a_log_takes_no_role_once_its_replica_is_in_another_directory() {
    let mut plan = plan();
    plan.directories = [DirectoryId([9; 16]), directory(1)].into();
    let mut cluster = Cluster::with(plan, &[1, 2], &[1, 2]);
    for id in [DirectoryId([8; 16]), DirectoryId([9; 16])] {
        let directories = vec![id, directory(2)];
        cluster.publish(&[Record::Partition(PartitionRecord {
            directories,
            ..state(own(), 1, &[1, 2], &[1, 2])
        })]);
        // All roles are checked again.
        cluster.register(3, id.0[0].into());
        assert_eq!(cluster.world.shard.role(own()), Role::None, "{id:?}");
    }
}

#[test]
fn the_manifest_stores_the_high_watermark_of_an_idle_log() {
    let stored = |cluster: &Cluster| -> Vec<i64> {
        let appends = cluster.world.manifest.iter().filter_map(|bytes| append_at(bytes, 0));
        let records = appends.flat_map(|(body, _)| decode_body(body).expect("records"));
        let offsets = records.filter_map(|record| match record {
            ManifestRecord::Committed(_, committed) => Some(committed.high_watermark.0),
            _ => None,
        });
        offsets.collect()
    };
    // The follower has the record before the leader has flushed it, or afterwards.
    for delay_ms in [0, LAG_MS / 2] {
        let mut cluster = Cluster::new(&[1, 2], &[1, 2]);
        cluster.produce(batch(Acks::All, 10));
        cluster.world.pass(delay_ms);
        assert_eq!(cluster.world.stored.is_empty(), delay_ms == 0);
        for _ in 0..3 {
            cluster.reach(2, 1);
            cluster.world.pass(LAG_MS / 2);
            assert_eq!(stored(&cluster), [1], "after {delay_ms} ms");
        }
    }
}

#[test]
fn the_first_record_of_an_epoch_waits_until_the_isr_has_dropped_its_divergent_records() {
    use AppendError::{NotEnoughReplicas, NotLeader};
    type Step = fn(&mut Cluster);
    // The end of the wait, and the results of an `acks=all` batch and an `acks=1` batch behind it.
    let rows: [(&str, Step, _, _); 5] = [
        ("truncated", |it| it.reach(3, 1), None, Ok(())),
        ("out of the ISR", |it| it.assign((1, 1), &[1, 2, 3], &[1, 2]), None, Ok(())),
        ("sole", |it| it.assign((1, 2), &[1], &[1]), Some(Ok(())), Ok(())),
        (
            "eligible",
            |it| it.assign((1, 1), &[1, 2, 3], &[1]),
            Some(Err(NotEnoughReplicas)),
            Ok(()),
        ),
        ("deposed", |it| it.assign((3, 2), &[1, 2, 3], &[3]), Some(Err(NotLeader)), Err(NotLeader)),
    ];
    for (name, step, first, second) in rows {
        let mut cluster = Cluster::new(&[1, 2, 3], &[1, 2, 3]);
        cluster.configure(ConfigResource::Topic, "min.insync.replicas", "2");
        cluster.produce(batch(Acks::Leader, 10));
        cluster.assign((1, 1), &[1, 2, 3], &[1, 2, 3]);
        let tickets = [Acks::All, Acks::Leader].map(|acks| cluster.produce(batch(acks, 10)));
        cluster.reach(2, 1);
        let divergent = FetchPart { last_epoch: Some(LeaderEpoch(0)), ..Cluster::part(2) };
        cluster.read(follower(3), divergent).expect("a diverging epoch");
        cluster.world.pass(10);
        assert_eq!(cluster.fetch(follower(2), 1), Ok(vec![]), "{name}");
        step(&mut cluster);
        cluster.world.pass(10);
        if first.is_none() {
            assert_eq!(cluster.fetch(follower(2), 1), Ok(vec![1, 2]), "{name}");
        }
        assert_eq!(tickets.map(|one| cluster.world.answer(one)), [first, Some(second)], "{name}");
    }
}

#[test]
fn an_epochs_first_record_waits_whatever_its_acks_unless_the_isr_is_too_small() {
    for (min_isr, waits) in [("2", true), ("3", false)] {
        let mut cluster = Cluster::new(&[1, 2, 3], &[1, 2]);
        cluster.configure(ConfigResource::Topic, "min.insync.replicas", min_isr);
        cluster.assign((1, 1), &[1, 2, 3], &[1, 2]);
        let ticket = cluster.produce(batch(Acks::Leader, 10));
        cluster.world.pass(10);
        assert_eq!(cluster.fetch(follower(3), 0).map(|all| all.is_empty()), Ok(waits));
        cluster.reach(2, 0);
        cluster.world.pass(10);
        assert_eq!(cluster.world.answer(ticket), Some(Ok(())), "{min_isr}");
    }
}

/// Otherwise two new leaders that follow each other would each wait for the other's fetch.
#[test]
fn deferred_batches_leave_the_followers_their_guarantees() {
    let mut setup = plan();
    setup.limits.dirty_bytes = 160_000;
    let mut cluster = Cluster::with(setup, &[1, 2], &[1, 2]);
    cluster.assign((1, 1), &[1, 2], &[1, 2]);
    for _ in 0..11 {
        cluster.produce(batch(Acks::All, 10_000));
    }
    let storage = cluster.world.shard.partitions.storage();
    let rooms = [Share::InSync, Share::CatchUp].map(|share| storage.room_for(share));
    assert_eq!(rooms, [40_000, 20_000]);
}
