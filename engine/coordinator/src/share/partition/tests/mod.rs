//! Scenarios of one share-partition, Kafka's fixed bugs among them.

mod backoff;
mod model;

use super::AcknowledgeType::{Accept, Gap, Reject, Release, Renew};
use super::*;
use crate::share::DeliveryState::{Acknowledged, Archived, Archiving, Available};
use crate::share::StateBatch;
use crate::share::settings::{Backoff, DeadLetterConfig, ShareGroupConfig};

/// Batches of ten bytes with these offsets, as `first..end`.
fn log(batches: &[(i64, i64)]) -> Vec<Extent> {
    let extent = |(at, &(first, end)): (u64, &(i64, i64))| Extent {
        first: Offset(first),
        end: Offset(end),
        bytes: 10 * at..10 * at + 10,
        is_aborted: false,
    };
    (0..).zip(batches).map(extent).collect()
}

fn demand(records: u32, is_exact: bool) -> Demand {
    Demand { records, bytes: u64::MAX, is_empty: true, batch_size: records, is_exact }
}

fn stored(first: i64, last: i64, state: DeliveryState, delivery_count: i16) -> StateBatch {
    StateBatch { first: Offset(first), last: Offset(last), state, delivery_count }
}

fn dead_letters() -> Option<DeadLetterConfig> {
    let topic = "dlq.q".into();
    Some(DeadLetterConfig { topic, copies_record: true, prefix: "".into(), creates_topic: false })
}

type Acks<'a> = &'a [(i64, i64, &'a [AcknowledgeType])];

struct Queue {
    state: SharePartition,
    config: ShareGroupConfig,
    log: Vec<Extent>,
    now: Instant,
}

impl Queue {
    fn new(batches: &[(i64, i64)]) -> Queue {
        let state = SharePartition::load(Offset(0), &[]);
        Queue { state, config: ShareGroupConfig::default(), log: log(batches), now: Instant(0) }
    }

    fn fetch(&mut self, member: &str, mut demand: Demand) -> Vec<(i64, i64, i16)> {
        let lock = Lock { member: member.into(), since: Instant(0), until: Instant(100) };
        let source = Source { from: Offset(0), extents: &self.log };
        let taken = self.state.acquire(&[source], &mut demand, &lock, &self.config);
        self.state.check();
        taken.ranges.iter().map(|one| (one.first.0, one.last.0, one.delivery_count)).collect()
    }

    fn exactly(&mut self, member: &str, records: u32) -> Vec<(i64, i64, i16)> {
        self.fetch(member, demand(records, true))
    }

    fn ack(&mut self, member: &str, acks: Acks<'_>) -> Result<bool, AcknowledgeError> {
        let batches = acks.iter().map(|&(first, last, types)| AcknowledgementBatch {
            first: Offset(first),
            last: Offset(last),
            types: types.to_vec(),
        });
        let batches: Vec<_> = batches.collect();
        let result =
            self.state.acknowledge(member, &batches, (self.now, Instant(200)), &self.config);
        self.state.check();
        result
    }

    fn write(&mut self) -> (i64, i32, Vec<StateBatch>) {
        let changes = self.state.begin_write().expect("something has changed");
        self.state.commit_write(&self.config);
        self.state.check();
        (changes.start.0, changes.delivery_complete_count, changes.batches)
    }

    fn settle(&mut self, member: &str, acks: Acks<'_>) -> (i64, i32, Vec<StateBatch>) {
        assert_eq!(self.ack(member, acks), Ok(true));
        self.write()
    }
}

#[test]
fn a_fetch_is_bounded_by_its_mode_its_batch_size_and_its_bytes() {
    let (whole, exact) = (demand(15, false), demand(15, true));
    for (demand, ranges) in [
        (whole, &[(0, 19, 1)][..]),
        (exact, &[(0, 14, 1)]),
        (Demand { batch_size: 5, ..whole }, &[(0, 9, 1), (10, 19, 1)]),
        (Demand { batch_size: 5, ..exact }, &[(0, 14, 1)]),
        (Demand { bytes: 19, ..whole }, &[(0, 9, 1)]),
        (Demand { bytes: 0, ..whole }, &[(0, 9, 1)]),
        (Demand { bytes: 9, is_empty: false, ..whole }, &[]),
        (demand(100, true), &[(0, 29, 1)]),
    ] {
        let mut queue = Queue::new(&[(0, 10), (10, 20), (20, 30)]);
        assert_eq!(queue.fetch("a", demand), ranges, "{demand:?}");
    }
}

#[test]
fn refused_acknowledgements_change_nothing() {
    let cases: [(Acks<'_>, bool); 8] = [
        (&[(0, 2, &[Accept]), (5, 5, &[Accept])], true),
        (&[(0, 2, &[Accept]), (8, 8, &[Accept])], true),
        (&[(0, 0, &[Accept]), (1, 1, &[Renew])], true),
        (&[(0, 2, &[Accept]), (9, 10, &[Accept])], false),
        (&[(0, i64::MAX, &[Accept])], false),
        (&[(0, 2, &[Accept]), (2, 3, &[Accept])], false),
        (&[(0, 2, &[Accept, Accept])], false),
        (&[(0, 0, &[])], false),
    ];
    for (acks, is_about_state) in cases {
        let mut queue = Queue::new(&[(0, 10)]);
        queue.config.allows_renew = false;
        assert_eq!([queue.exactly("a", 5), queue.exactly("b", 2)], [[(0, 4, 1)], [(5, 6, 1)]]);
        let error = queue.ack("a", acks).unwrap_err();
        assert_eq!(matches!(error, AcknowledgeError::InvalidRecordState(_)), is_about_state);
        assert!(!queue.state.has_changes(), "{acks:?}");
    }
}

#[test]
fn acknowledgements_share_a_write_and_are_frozen_until_it_ends() {
    let mut queue = Queue::new(&[(0, 6)]);
    queue.exactly("a", 3);
    queue.exactly("b", 3);
    assert_eq!(queue.ack("a", &[(0, 2, &[Accept, Release, Reject])]), Ok(true));
    assert_eq!(queue.ack("b", &[(3, 5, &[Gap, Accept, Renew])]), Ok(true));
    assert_eq!(queue.exactly("c", 9), []);
    assert!(queue.ack("a", &[(1, 1, &[Accept])]).is_err());
    let batches =
        vec![stored(1, 1, Available, 1), stored(2, 3, Archived, 1), stored(4, 4, Acknowledged, 1)];
    assert_eq!(queue.write(), (1, 3, batches));
    assert_eq!(queue.state.expire(Instant(199), &queue.config), 0);
    assert_eq!(queue.exactly("c", 9), [(1, 1, 2)]);
}

#[test]
fn a_failed_write_returns_records_to_their_holder() {
    let mut queue = Queue::new(&[(0, 4)]);
    queue.exactly("a", 4);
    assert_eq!(queue.ack("a", &[(0, 3, &[Accept])]), Ok(true));
    queue.state.begin_write();
    queue.state.roll_back_write();
    assert_eq!((queue.state.start(), queue.exactly("b", 4)), (Offset(0), vec![]));
    assert_eq!(queue.settle("a", &[(0, 1, &[Accept])]).0, 2);
    assert_eq!(queue.state.expire(Instant(100), &queue.config), 2);
    assert_eq!(queue.exactly("b", 4), [(2, 3, 2)]);
    assert_eq!(queue.write(), (2, 0, vec![stored(2, 3, Available, 1)]), "the expiry is stored");
}

#[test]
fn no_acknowledgement_is_confirmed_that_a_failed_write_could_overrule() {
    for (failed, next, is_admitted) in [
        (Accept, Release, false),
        (Accept, Reject, false),
        (Reject, Accept, false),
        (Reject, Release, false),
        (Accept, Accept, true),
        (Reject, Reject, true),
        (Reject, Renew, true),
        (Release, Accept, true),
    ] {
        let mut queue = Queue::new(&[(0, 2)]);
        queue.config.dead_letters = dead_letters();
        queue.exactly("a", 2);
        assert_eq!(queue.ack("a", &[(1, 1, &[failed])]), Ok(true));
        queue.state.begin_write();
        queue.state.roll_back_write();
        let result = queue.ack("a", &[(0, 1, &[Renew, next])]);
        assert_eq!(result.is_ok(), is_admitted, "{next:?} after {failed:?}");
        if !is_admitted {
            queue.state.expire(Instant(100), &queue.config);
            assert_eq!(queue.exactly("b", 2), [(0, 1, 2)]);
            assert_eq!(queue.ack("b", &[(1, 1, &[next])]), Ok(true));
        }
    }
}

#[test]
fn late_deliveries_are_halved_and_the_last_goes_alone() {
    let mut queue = Queue::new(&[(0, 8), (8, 16)]);
    for last in [7, 7, 7, 3, 0] {
        let ranges = queue.fetch("a", demand(8, false));
        assert_eq!((ranges.len(), ranges[0].0, ranges[0].1), (1, 0, last));
        queue.settle("a", &[(0, last, &[Release])]);
    }
    assert_eq!((queue.state.start(), queue.exactly("a", 8)), (Offset(1), vec![(1, 1, 5)]));
}

#[test]
fn a_chosen_start_is_stored_before_the_first_delivery() {
    let mut queue = Queue { state: SharePartition::new(Offset(3)), ..Queue::new(&[(0, 5)]) };
    assert_eq!(queue.exactly("a", 5), []);
    assert_eq!(queue.write(), (3, 0, vec![]));
    assert_eq!(queue.exactly("a", 5), [(3, 4, 1)]);
}

#[test]
fn an_acceptance_below_a_start_that_is_not_stored_waits_for_the_write() {
    let state = SharePartition::load(Offset(0), &[stored(0, 0, Available, 4)]);
    let mut queue = Queue { state, ..Queue::new(&[(0, 1)]) };
    assert_eq!(queue.exactly("a", 1), [(0, 0, 5)]);
    queue.state.expire(Instant(100), &queue.config);
    assert_eq!(queue.settle("a", &[(0, 0, &[Accept])]), (1, 0, vec![]));
    assert_eq!(queue.ack("a", &[(0, 0, &[Accept])]), Ok(false));
}

#[test]
fn holes_and_aborted_batches_are_archived() {
    let mut queue = Queue::new(&[(5, 7), (7, 9), (9, 10), (1 << 40, (1 << 40) + 1)]);
    queue.log[1].is_aborted = true;
    assert_eq!(queue.exactly("a", 9), [(5, 6, 1), (9, 9, 1)]);
    assert_eq!(queue.settle("a", &[(5, 6, &[Accept]), (9, 9, &[Gap])]).0, 1 << 40);
    assert_eq!(queue.exactly("a", 9), [(1 << 40, 1 << 40, 1)]);
}

#[test]
fn a_dead_letter_follows_its_stored_state_also_after_a_load() {
    let mut queue = Queue::new(&[(0, 3)]);
    queue.config.dead_letters = dead_letters();
    queue.exactly("a", 3);
    assert_eq!(queue.ack("a", &[(0, 2, &[Reject])]), Ok(true));
    assert_eq!(queue.state.next_dead(), None);
    let (start, _, batches) = queue.write();
    assert_eq!((start, &batches[..]), (0, &[stored(0, 2, Archiving, 1)][..]));
    queue.state = SharePartition::load(Offset(start), &batches);
    let dead = queue.state.dead(Offset(9), 2, &queue.config);
    let (first, last) = (Offset(0), Offset(1));
    assert_eq!(dead, [DeadRange { first, last, delivery_count: 1, is_rejected: true }]);
    queue.state.archive(&dead);
    assert_eq!((queue.write().0, queue.state.next_dead()), (2, Some(Offset(2))));
}

#[test]
fn a_letter_has_its_cause_whatever_the_delivery_limit_is_by_then() {
    let mut queue = Queue::new(&[(0, 3)]);
    (queue.config.dead_letters, queue.config.delivery_limit) = (dead_letters(), 1);
    queue.exactly("a", 3);
    queue.settle("a", &[(0, 1, &[Reject, Release])]);
    queue.state.expire(Instant(100), &queue.config);
    queue.write();
    for limit in [1, 5] {
        queue.config.delivery_limit = limit;
        let dead = queue.state.dead(Offset(9), 9, &queue.config);
        assert_eq!(Vec::from_iter(dead.iter().map(|one| one.is_rejected)), [true, false, false]);
    }
}

#[test]
fn a_deleted_record_gets_its_letter_and_is_not_delivered_again() {
    for is_loaded in [false, true] {
        let mut queue = Queue::new(&[(0, 10)]);
        queue.config.dead_letters = dead_letters();
        queue.exactly("a", 4);
        let (_, _, mut batches) = queue.settle("a", &[(0, 1, &[Release, Reject])]);
        queue.state.pass_deleted(Offset(8), &queue.config);
        let (start, _, later) = queue.settle("a", &[(2, 3, &[Release, Reject])]);
        if is_loaded {
            batches.extend(later);
            queue.state = SharePartition::load(Offset(start), &batches);
        }
        queue.state.pass_deleted(Offset(8), &queue.config);
        assert_eq!(queue.exactly("a", 9), [(8, 9, 1)]);
        let dead = queue.state.dead(Offset(9), 9, &queue.config);
        assert_eq!(Vec::from_iter(dead.iter().map(|it| (it.first.0, it.last.0))), [(1, 1), (3, 3)]);
        queue.state.archive(&dead);
        assert_eq!(queue.write().0, 8);
    }
}

#[test]
fn a_member_that_accepts_every_second_record_of_a_huge_batch_holds_a_bounded_window() {
    let mut queue = Queue::new(&[(0, 10_000_000)]);
    let last = i64::from(queue.config.max_record_locks) + window::OVERRUN - 1;
    assert_eq!(queue.fetch("a", demand(500, false)), [(0, last, 1)]);
    let acks: Vec<_> = (1..=last).step_by(2).map(|at| (at, at, &[Accept][..])).collect();
    queue.settle("a", &acks);
    assert_eq!(queue.fetch("a", demand(500, false)), []);
}

#[test]
fn kafka_19954_a_load_with_the_start_inside_a_batch_delivers_no_offset_twice() {
    let state = SharePartition::load(Offset(5), &[stored(8, 9, Acknowledged, 1)]);
    let mut queue = Queue { state, ..Queue::new(&[(0, 12), (12, 20)]) };
    assert_eq!(queue.exactly("a", 2), [(5, 6, 1)]);
    assert_eq!(queue.exactly("b", 4), [(7, 7, 1), (10, 12, 1)]);
    assert_eq!(queue.exactly("a", 99), [(13, 19, 1)]);
}

#[test]
fn kafka_19953_all_records_of_a_member_return_from_a_shared_batch() {
    let mut queue = Queue::new(&[(0, 9)]);
    for member in ["a", "b", "a"] {
        queue.exactly(member, 3);
    }
    queue.state.release_all("a", queue.now, &queue.config);
    assert_eq!(queue.exactly("c", 9), [(0, 2, 2), (6, 8, 2)]);
}

#[test]
fn kafka_19808_a_full_window_gives_only_the_released_records_that_were_read() {
    let mut queue = Queue::new(&[(0, 40), (40, 60), (60, 100), (100, 110)]);
    queue.config.max_record_locks = 100;
    assert_eq!(queue.fetch("a", demand(500, false)), [(0, 99, 1)]);
    queue.settle("a", &[(50, 79, &[Release])]);
    let whole = std::mem::replace(&mut queue.log, log(&[(40, 60)]));
    assert_eq!(queue.fetch("b", demand(500, false)), [(50, 59, 2)]);
    queue.log = whole;
    assert_eq!(queue.fetch("b", demand(500, false)), [(60, 79, 2)]);
}

#[test]
fn kafka_19859_acknowledgements_pass_a_log_start_that_has_moved() {
    for (log_start, start) in [(3, 10), (10, 10), (15, 15)] {
        let mut queue = Queue::new(&[(0, 10)]);
        queue.exactly("a", 10);
        queue.state.follow_log_start(Offset(log_start));
        assert_eq!(queue.settle("a", &[(0, 9, &[Accept])]), (start, 0, vec![]));
    }
}

#[test]
fn a_summary_is_explained_only_by_the_leaders_own_writes() {
    let mut queue = Queue::new(&[(0, 10)]);
    queue.exactly("a", 10);
    queue.settle("a", &[(0, 1, &[Accept]), (5, 5, &[Accept])]);
    let written = queue.state.stored();
    assert_eq!(queue.ack("a", &[(2, 3, &[Accept])]), Ok(true));
    queue.state.begin_write().expect("something has changed");
    queue.state.roll_back_write();
    let in_doubt = queue.state.stored();
    let mut state = SharePartition::load(Offset(2), &[stored(5, 5, Acknowledged, 1)]);
    let loaded = state.stored();
    state.note_summary(Offset(2), 1);
    let (summarized, chosen) = (state.stored(), SharePartition::new(Offset(7)).stored());
    let farthest = SharePartition::load(Offset(i64::MAX), &[]).stored();
    for (known, start, count, is_explained) in [
        (written, 2, 1, true),
        (written, 2, -1, true),
        (written, 2, 0, false),
        (written, 1, 1, false),
        (written, 4, 1, false),
        (written, -1, -1, false),
        (in_doubt, 2, 1, true),
        (in_doubt, 4, 1, true),
        (in_doubt, 5, 0, false),
        (loaded, 2, 0, true),
        (summarized, 2, 0, false),
        (chosen, -1, -1, true),
        (chosen, 7, 0, false),
        (farthest, i64::MAX, 0, true),
    ] {
        assert_eq!(known.explains(Offset(start), count), is_explained, "{known:?} {start} {count}");
    }
}

#[test]
fn every_record_without_an_acceptance_or_a_letter_is_reported_once() {
    use DiscardCause::{Deleted, Exhausted, Rejected};
    type Step = fn(&mut Queue);
    type Sums<'a> = &'a [(DiscardCause, u64, i64, i64)];
    let acknowledge: Step = |queue| {
        queue.settle("a", &[(0, 3, &[Reject, Gap, Release, Reject])]);
    };
    let repeat: Step = |queue| {
        assert_eq!(queue.ack("a", &[(0, 0, &[Reject])]), Ok(true));
        queue.state.begin_write();
        queue.state.roll_back_write();
        queue.settle("a", &[(0, 0, &[Reject])]);
    };
    let expire: Step = |queue| _ = queue.state.expire(Instant(100), &queue.config);
    let leave: Step = |queue| queue.state.release_all("a", queue.now, &queue.config);
    let delete: Step = |queue| {
        queue.settle("a", &[(1, 2, &[Accept])]);
        queue.state.pass_deleted(Offset(7), &queue.config);
    };
    let unset: Step = |queue| {
        queue.settle("a", &[(0, 1, &[Reject, Release])]);
        queue.state.discard_dead(&queue.config);
    };
    let cases: [(Step, bool, Sums<'_>); 9] = [
        (acknowledge, false, &[(Rejected, 2, 0, 3), (Exhausted, 1, 2, 2)]),
        (acknowledge, true, &[]),
        (repeat, false, &[(Rejected, 1, 0, 0)]),
        (expire, false, &[(Exhausted, 4, 0, 3)]),
        (expire, true, &[]),
        (leave, false, &[(Exhausted, 4, 0, 3)]),
        (delete, false, &[(Deleted, 5, 0, 6)]),
        (delete, true, &[(Deleted, 3, 4, 6)]),
        (unset, true, &[(Rejected, 1, 0, 0), (Exhausted, 1, 1, 1)]),
    ];
    for (row, (step, has_letters, expected)) in cases.into_iter().enumerate() {
        let mut queue = Queue::new(&[(0, 4), (4, 10)]);
        queue.config.delivery_limit = 1;
        queue.config.dead_letters = dead_letters().filter(|_| has_letters);
        assert_eq!(queue.exactly("a", 4), [(0, 3, 1)]);
        step(&mut queue);
        let sums = queue.state.take_discards().into_iter();
        let sums = Vec::from_iter(sums.map(|it| (it.cause, it.count, it.first.0, it.last.0)));
        assert_eq!(sums, expected, "row {row}");
        assert_eq!(queue.state.take_discards(), []);
    }
}
