//! The throttle of an operator's move, and the pace of the autopilot's.

use std::sync::Arc;

use super::Pair;
use crate::id::Timestamp;
use crate::metadata::Record;
use crate::metadata::image::{LastMove, Reason};
use crate::metadata::record::{BrokerId, ConfigRecord, ConfigResource, PartitionRecord};

impl Pair {
    /// A fetch has room for one batch of 1,000 bytes.
    fn with_small_fetches(count: usize) -> Pair {
        Pair::unassigned(count, |limits| {
            let cluster = Arc::make_mut(limits.cluster.as_mut().expect("a cluster"));
            cluster.replication.fetch_partition_bytes = 1_100;
        })
    }

    fn record_move(&mut self, at: usize, reason: Reason, rate: Option<u64>) {
        let last = LastMove { reason, at: Timestamp(1), rate, before: vec![BrokerId(2)] };
        self.publish(&[last.record(self.own[at])]);
    }

    /// A move adds broker 1 to a partition with so many batches of 1,000 bytes.
    fn begin_move(&mut self, at: usize, batches: usize, reason: Reason, rate: Option<u64>) {
        self.produce(at, batches, 1_000);
        self.record_move(at, reason, rate);
        let state = self.state(at, 2, &[2, 1], &[2]);
        self.publish(&[Record::Partition(PartitionRecord { adding: vec![BrokerId(1)], ..state })]);
    }

    fn cap(&mut self, rate: Option<&str>) {
        self.publish(&[Record::Config(ConfigRecord {
            resource: ConfigResource::Broker,
            resource_name: String::new(),
            name: "autopilot.copy.rate".to_owned(),
            value: rate.map(str::to_owned),
        })]);
    }
}

#[test]
fn an_operators_rate_holds_until_it_is_lifted_and_does_not_delay_a_repair() {
    let mut pair = Pair::with_small_fetches(3);
    // A move that has ended, whose record stays.
    pair.record_move(2, Reason::Operator, Some(10));
    pair.begin_move(0, 50, Reason::Operator, Some(10));
    pair.begin_move(1, 50, Reason::Repair, None);
    pair.run(500);
    assert_eq!([pair.end(0), pair.end(1)], [1, 50]);
    pair.record_move(0, Reason::Operator, None);
    pair.run(300);
    assert_eq!(pair.end(0), 50);
}

#[test]
fn the_autopilots_copies_take_their_share_of_the_time() {
    // A fetch takes a millisecond, and brings one batch.
    for (reason, cap, expected) in [
        (Reason::Operator, None, 400),
        (Reason::Repair, None, 400),
        (Reason::Load, None, 100),
        (Reason::Repair, Some("55000"), 20),
    ] {
        let mut pair = Pair::with_small_fetches(1);
        pair.cap(cap);
        pair.begin_move(0, 500, reason, None);
        pair.run(400);
        let copied = pair.end(0);
        assert!(copied.abs_diff(expected) <= 2 + expected as u64 / 10, "{reason:?}: {copied}");
    }
}

#[test]
fn a_repair_gains_on_producers_that_write_faster_than_its_cap() {
    let mut pair = Pair::with_small_fetches(1);
    pair.cap(Some("20000"));
    pair.begin_move(0, 20, Reason::Repair, None);
    let mut lags = Vec::new();
    for _ in 0..200 {
        // Ten times the cap.
        pair.produce(0, 2, 1_000);
        pair.run(10);
        lags.push(pair.theirs(0).end.0 - pair.end(0));
    }
    assert!(lags[20] > 5 && lags.contains(&0), "{lags:?}");
}

#[test]
fn a_new_cap_ends_the_pause_of_the_old_one() {
    let mut pair = Pair::with_small_fetches(1);
    pair.cap(Some("1"));
    pair.begin_move(0, 20, Reason::Repair, None);
    pair.run(300);
    assert_eq!(pair.end(0), 1);
    pair.cap(None);
    pair.run(200);
    assert_eq!(pair.end(0), 20);
}
