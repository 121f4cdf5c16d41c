//! How far each reader reads.

use super::*;
use crate::io::message::Spent;
use crate::log::EpochEnd;
use crate::metadata::image::{LastMove, Reason};

#[test]
fn a_consumer_reads_exactly_up_to_the_high_watermark() {
    // From memory, and from a segment whose index lacks most batches.
    for tail_bytes in [1 << 20, 0] {
        let mut plan = plan();
        plan.limits.tail_bytes = tail_bytes;
        let mut cluster = Cluster::with(plan, &[1, 2], &[1, 2]);
        (0..40).for_each(|_| _ = cluster.produce(batch(Acks::Leader, 5_000)));
        cluster.world.pass(20_000);
        for high in [0, 1, 2, 17, 39, 40] {
            assert_eq!(cluster.fetch(follower(2), high), Ok((high..40).collect()));
            let mut read = Vec::new();
            while let Ok(some) = cluster.fetch(Reader::Consumer, read.len() as i64)
                && !some.is_empty()
            {
                read.extend(some);
            }
            assert_eq!(read, Vec::from_iter(0..high), "{tail_bytes}");
        }
    }
}

#[test]
fn a_diverging_fetch_reports_no_progress() {
    let mut cluster = Cluster::new(&[1, 2], &[1, 2]);
    cluster.assign((2, 3), &[1, 2], &[1, 2]);
    (0..2).for_each(|offset| _ = cluster.produce(fetched_batch(offset, 3)));
    cluster.assign((1, 5), &[1, 2], &[1, 2]);
    (0..2).for_each(|_| _ = cluster.produce(batch(Acks::Leader, 10)));
    let out_of_range = || Err(ReadError::OutOfRange { start: Offset(0), end: Offset(0) });
    // The follower's leader epoch, offset and last epoch; where it diverges; the high watermark.
    let rows = [
        ((4, 2, 3), Err(ReadError::FencedEpoch), 0),
        ((6, 2, 3), Err(ReadError::UnknownEpoch), 0),
        ((5, 3, 3), Ok(Some((3, 2))), 0),
        ((5, 2, 4), Ok(Some((3, 2))), 0),
        ((5, 1, 0), Ok(Some((0, 0))), 0),
        ((5, 9, -1), out_of_range(), 0),
        ((5, 2, 6), out_of_range(), 0),
        // An empty log that has led an epoch before the leader's first.
        ((5, 0, 0), Ok(None), 0),
        ((5, 0, -1), Ok(None), 0),
        ((5, 2, 3), Ok(None), 2),
    ];
    for ((epoch, offset, last), expected, high) in rows {
        let (epoch, last_epoch) = (Some(LeaderEpoch(epoch)), Some(LeaderEpoch(last)));
        let read =
            cluster.read(follower(2), FetchPart { epoch, last_epoch, ..Cluster::part(offset) });
        let diverging =
            read.map(|read| read.diverging.map(|EpochEnd { epoch, end }| (epoch.0, end.0)));
        assert_eq!((diverging, cluster.high()), (expected, high), "{epoch:?} {offset} {last}");
    }
}

#[test]
fn a_new_leader_names_no_latest_offset_below_its_epoch() {
    use LookupReader::{Consumer, Debugging, Follower};
    let (not_yet, not_leader) = (Err(ReadError::OffsetNotAvailable), Err(ReadError::NotLeader));
    let mut cluster = Cluster::new(&[1, 2], &[1, 2]);
    (0..3).for_each(|_| _ = cluster.produce(batch(Acks::Leader, 10)));
    cluster.reach(2, 1);
    // While it leads epoch 0, leads epoch 1, and follows.
    let rows = [
        (Consumer, Target::Latest, [Ok(Some(1)), not_yet, not_leader]),
        (Consumer, Target::Earliest, [Ok(Some(0)), Ok(Some(0)), not_leader]),
        (Consumer, Target::At(Timestamp(i64::MAX)), [Ok(None), not_yet, not_leader]),
        (Consumer, Target::EpochEnd(LeaderEpoch(0)), [Ok(Some(3)), Ok(Some(3)), not_leader]),
        (Follower, Target::Latest, [Ok(Some(3)), Ok(Some(3)), not_leader]),
        (Debugging, Target::Latest, [Ok(Some(3)); 3]),
    ];
    for (epoch, leader) in [1, 1, 2].into_iter().enumerate() {
        cluster.assign((leader, epoch as i32), &[1, 2], &[1, 2]);
        for (reader, target, expected) in rows {
            let found = cluster.look_up(reader, target, Isolation::ReadCommitted);
            assert_eq!(found, expected[epoch], "epoch {epoch}: {reader:?} {target:?}");
        }
    }
}

#[test]
fn a_follower_serves_consumers_up_to_its_high_watermark() {
    let mut cluster = Cluster::new(&[1, 2], &[1, 2]);
    cluster.assign((2, 1), &[1, 2], &[1, 2]);
    let poll = cluster.poll(ANY, Cluster::part(0), 500);
    cluster.world.disk = Disk::Hangs;
    (0..3).for_each(|offset| _ = cluster.produce(fetched_batch(offset, 1)));
    let slot = cluster.world.shard.partitions.slot(own()).expect("it is hosted");
    cluster.world.act(|shard, cx| shard.partitions.follow_high_watermark(slot, Offset(1), cx));
    assert_eq!(cluster.high(), 0, "nothing is durable");
    cluster.world.disk = Disk::Works;
    cluster.world.settle();
    assert!(cluster.polled(poll).is_some_and(|read| read.is_ok_and(|read| !read.is_empty())));
    let rows = [
        (ANY, 0, Ok(vec![0])),
        (ANY, 3, Ok(vec![])),
        (ANY, 4, Err(ReadError::OffsetNotAvailable)),
        (Reader::Consumer, 0, Err(ReadError::NotLeader)),
        (follower(2), 0, Err(ReadError::NotLeader)),
    ];
    for (reader, offset, expected) in rows {
        assert_eq!(cluster.fetch(reader.clone(), offset), expected, "{reader:?} at {offset}");
    }
    cluster.world.act(|shard, _| shard.partitions.follow_log_start(slot, Offset(3)));
    cluster.world.settle();
    assert_eq!(cluster.read(ANY, Cluster::part(1)).map(|read| read.log_start), Ok(Offset(1)));
}

#[test]
fn selecting_by_rack_redirects_consumers_and_hurries_the_high_watermark() {
    for selects_by_rack in [false, true] {
        let (mut plan, mut settings) = (plan(), ClusterSettings::new(Vec::new()));
        settings.replication.selects_by_rack = selects_by_rack;
        plan.limits.cluster = Some(settings.into());
        let mut cluster = Cluster::with(plan, &[1, 2, 3], &[1, 2, 3]);
        cluster.produce(batch(Acks::Leader, 10));
        for poll in [2, 3].map(|id| cluster.poll(follower(id), Cluster::part(1), 500)) {
            let high = cluster.polled(poll).map(|read| read.map(|read| read.high_watermark));
            assert_eq!(high, selects_by_rack.then_some(Ok(Offset(1))));
        }
        let again = cluster.poll(follower(2), Cluster::part(1), 500);
        assert!(cluster.polled(again).is_none(), "it knows the high watermark");
        let poll =
            cluster.poll(Reader::AnyReplica { rack: Some("3".into()) }, Cluster::part(0), 500);
        let read = cluster.polled(poll).expect("at once").expect("it leads");
        assert_eq!(read.preferred_replica, selects_by_rack.then_some(BrokerId(3)));
        assert_eq!(read.is_empty(), selects_by_rack);
    }
}

#[test]
fn a_follower_outside_the_isr_is_held_to_the_throttle() {
    const RATE: u64 = 20_000;
    let own_replica = format!("{}:1", own().index.0);
    // The throttled replicas, the ISR, and the bytes per second that another shard sends.
    // With `moved`, an operator's move has the rate, and no config is set.
    let rows: [(&str, &[i32], u64, Option<u64>); 7] = [
        ("moved", &[1], 0, Some(RATE)),
        ("moved", &[1, 2], 0, None),
        ("*", &[1], 0, Some(RATE)),
        (&own_replica, &[1], 0, Some(RATE)),
        ("*", &[1], RATE / 2, Some(RATE / 2)),
        ("0:2,1:2", &[1], 0, None),
        ("*", &[1, 2], 0, None),
    ];
    for (replicas, isr, elsewhere, expected) in rows {
        let mut cluster = Cluster::new(&[1, 2], isr);
        (0..150).for_each(|_| _ = cluster.produce(batch(Acks::Leader, 2_000)));
        if replicas == "moved" {
            let (reason, at) = (Reason::Operator, crate::id::Timestamp(1));
            let last = LastMove { reason, at, rate: Some(RATE), before: ids(&[1]) };
            let state = state(own(), 1, &[1, 2], isr);
            let state = PartitionRecord { adding: ids(&[2]), partition_epoch: 1, ..state };
            cluster.publish(&[last.record(own()), Record::Partition(state)]);
        } else {
            let [rate, list] =
                ["rate", "replicas"].map(|it| format!("leader.replication.throttled.{it}"));
            cluster.configure(ConfigResource::Broker, &rate, &RATE.to_string());
            cluster.configure(ConfigResource::Topic, &list, replicas);
        }
        let (mut bytes, size) = (0, batch(Acks::Leader, 2_000).batch.len() as u64);
        let mut poll = cluster.poll(follower(2), Cluster::part(0), 5_000);
        for _ in 0..100 {
            while let Some(read) = cluster.polled(poll) {
                bytes += read.expect("in range").len();
                poll = cluster.poll(follower(2), Cluster::part((bytes / size) as i64), 5_000);
            }
            cluster.tell(Message::LeaderThrottle(Spent::out_of_sync(elsewhere / 10)));
            cluster.world.pass(100);
        }
        let expected = expected.map_or(150 * size, |rate| 10 * rate);
        assert!(bytes.abs_diff(expected) <= expected / 10, "{replicas} {isr:?}: {bytes} bytes");
    }
}
