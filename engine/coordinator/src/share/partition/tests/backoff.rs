//! Records that wait for their next delivery, and the window around them.

use super::model::Store;
use super::*;
use crate::share::partition::window::MAX_WEIGHT;

const SECOND: u64 = 1_000_000;

/// A queue whose pauses double from 1 s to 4 s.
fn queue(batches: &[(i64, i64)]) -> Queue {
    let mut queue = Queue::new(batches);
    queue.config.backoff = Some(Backoff { first_ms: 1_000, max_ms: 4_000 });
    queue.config.delivery_limit = 25;
    queue
}

impl Queue {
    /// Moves the time to the end of the next pause, and returns the microseconds that have passed.
    fn await_pause(&mut self) -> u64 {
        let end = self.state.next_pause_end().expect("a record waits");
        assert_eq!(self.state.resume(Instant(end.0 - 1)), 0);
        assert!(self.state.resume(end) > 0);
        end.0 - std::mem::replace(&mut self.now, end).0
    }
}

#[test]
fn each_end_of_a_delivery_begins_a_pause_that_doubles_up_to_the_maximum() {
    type End = fn(&mut Queue);
    let release: End = |queue| assert_eq!(queue.ack("a", &[(0, 2, &[Release])]), Ok(true));
    let expire: End = |queue| {
        queue.now = queue.now.plus_ms(1);
        assert_eq!(queue.state.expire(queue.now, &queue.config), 3);
    };
    let leave: End = |queue| queue.state.release_all("a", queue.now, &queue.config);
    for end in [release, expire, leave] {
        let mut queue = queue(&[(0, 3)]);
        for (count, seconds) in (1..).zip([1, 2, 4, 4]) {
            assert_eq!(queue.exactly("a", 9), [(0, 2, count)]);
            end(&mut queue);
            assert_eq!(queue.write().2, [stored(0, 2, Available, count)]);
            assert_eq!(queue.exactly("a", 9), []);
            let least = seconds * SECOND;
            assert!((least..least + least / 5).contains(&queue.await_pause()));
        }
    }
}

#[test]
fn jitter_spreads_batches_but_keeps_the_records_of_one_together() {
    let backoff = Backoff { first_ms: 1_000, max_ms: 1_000 };
    let end = |ms, origin| backoff.end(Instant(0).plus_ms(ms), Offset(origin), 1).0;
    let mut tenths = Vec::from_iter((0..200).map(|origin| (end(0, origin) - SECOND) / 20_000));
    tenths.sort_unstable();
    tenths.dedup();
    assert_eq!(tenths, Vec::from_iter(0..10));
    let mut ends = Vec::from_iter((0..200).map(|ms| end(ms, 7)));
    ends.dedup();
    assert!(ends.len() <= 2, "{ends:?}");
}

#[test]
fn an_undone_acquisition_and_a_failed_release_begin_no_pause() {
    let mut queue = queue(&[(0, 1)]);
    let undo = |queue: &mut Queue, delivery_count| {
        let (first, last) = (Offset(0), Offset(0));
        queue.state.undo("a", &[AcquiredRange { first, last, delivery_count }]);
    };
    for count in [1, 2] {
        assert_eq!(queue.exactly("a", 1), [(0, 0, count)]);
        undo(&mut queue, count);
        assert_eq!(queue.exactly("a", 1), [(0, 0, count)]);
        assert_eq!(queue.ack("a", &[(0, 0, &[Release])]), Ok(true));
        queue.state.begin_write();
        queue.state.roll_back_write();
        assert_eq!(queue.state.next_pause_end(), None);
        queue.settle("a", &[(0, 0, &[Release])]);
        queue.await_pause();
    }
}

#[test]
fn a_load_begins_the_pauses_again_and_joins_finished_ranges() {
    let mut queue = queue(&[(0, 6)]);
    let batches =
        [stored(0, 0, Available, 2), stored(2, 2, Acknowledged, 3), stored(3, 4, Archived, 1)];
    (queue.state, queue.now) = (SharePartition::load(Offset(0), &batches), Instant(9 * SECOND));
    queue.state.begin_backoff(queue.now, &queue.config);
    assert!(queue.state.is_at_rest() && queue.state.has_pauses(&queue.config));
    assert_eq!(queue.exactly("a", 9), [(1, 1, 1), (5, 5, 1)]);
    assert!(queue.await_pause() >= 2 * SECOND);
    assert!(queue.state.has_pauses(&queue.config), "another load would delay the record again");
    let written = [stored(2, 4, Acknowledged, 3), stored(5, 5, Acknowledged, 1)];
    assert_eq!(queue.settle("a", &[(5, 5, &[Accept])]), (0, 4, written.to_vec()));
    assert!(!queue.state.has_changes(), "joined ranges cause no write of their own");
}

#[test]
fn a_changed_config_applies_to_running_pauses() {
    for first_ms in [None, Some(10), Some(60_000)] {
        let mut queue = queue(&[(0, 1)]);
        queue.exactly("a", 1);
        queue.settle("a", &[(0, 0, &[Release])]);
        queue.config.backoff = first_ms.map(|first_ms| Backoff { first_ms, max_ms: first_ms });
        queue.state.adapt_pauses(&queue.config);
        if let Some(ms) = first_ms.map(u64::from) {
            assert!((ms * 1_000..ms * 1_200).contains(&queue.await_pause()));
        }
        assert_eq!(queue.exactly("a", 1), [(0, 0, 2)]);
    }
}

#[test]
fn many_pauses_are_adapted_in_steps_and_none_ends_early_meanwhile() {
    let mut queue = queue(&[(0, 5_000)]);
    let waiting = Vec::from_iter((0..2_500).map(|at| stored(2 * at, 2 * at, Available, 1)));
    queue.state = SharePartition::load(Offset(0), &waiting);
    queue.state.begin_backoff(queue.now, &queue.config);
    queue.config.backoff = Some(Backoff { first_ms: 60_000, max_ms: 60_000 });
    queue.state.adapt_pauses(&queue.config);
    for count in [1_024, 452] {
        assert_eq!(queue.state.next_pause_end(), Some(Instant(0)));
        assert_eq!(queue.state.resume(Instant(2 * SECOND)), 0);
        assert_eq!(queue.state.adapt_more(&queue.config), count);
        queue.state.check();
    }
    assert_eq!(queue.state.adapt_more(&queue.config), 0);
    assert!(queue.await_pause() >= 60 * SECOND);
}

#[test]
fn a_deleted_record_does_not_wait() {
    for letters in [None, dead_letters()] {
        let mut queue = queue(&[(0, 4)]);
        queue.config.dead_letters = letters;
        queue.exactly("a", 3);
        queue.settle("a", &[(0, 2, &[Release])]);
        queue.state.pass_deleted(Offset(2), &queue.config);
        assert_eq!((queue.write().0, queue.exactly("a", 9)), (2, vec![(3, 3, 1)]));
        queue.await_pause();
        assert_eq!(queue.exactly("a", 9), [(2, 2, 2)]);
    }
}

#[test]
fn one_fetch_takes_old_and_fresh_records_from_several_reads_and_no_batch_twice() {
    let mut queue = queue(&[(0, 10), (10, 20), (20, 30), (30, 40)]);
    queue.exactly("a", 35);
    let failed = [3, 15, 25, 31].map(|at| (at, at, &[Release][..]));
    queue.settle("a", &failed);
    queue.state.resume(Instant(2 * SECOND));
    let sources = [(3, 0..1), (25, 2..4), (35, 3..4)];
    let sources = sources.map(|(from, at)| Source { from: Offset(from), extents: &queue.log[at] });
    let lock = Lock { member: "b".into(), since: Instant(0), until: Instant(100) };
    let taken = queue.state.acquire(&sources, &mut demand(99, true), &lock, &queue.config);
    let ranges = taken.ranges.iter().map(|one| (one.first.0, one.last.0, one.delivery_count));
    assert_eq!(Vec::from_iter(ranges), [(3, 3, 2), (25, 25, 2), (31, 31, 2), (35, 39, 1)]);
    assert_eq!(taken.bytes, [(0, 0..10), (1, 20..40)]);
    assert_eq!(Vec::from_iter(queue.state.due_from(Offset(0))), [(Offset(15), Offset(16))]);
}

#[test]
fn neither_a_slow_record_nor_waiting_ones_stop_the_queue_or_grow_its_state() {
    let mut queue = queue(&Vec::from_iter((0..60).map(|at| (100 * at, 100 * at + 100))));
    queue.config.max_record_locks = 200;
    let mut store = Store::default();
    assert_eq!(queue.exactly("slow", 1), [(0, 0, 1)]);
    for round in 0..50 {
        let (mut fresh, mut acks) = (0, Vec::new());
        for (first, last, count) in queue.exactly("a", 100) {
            for at in first..=last {
                let kind: &[_] = if count == 1 && at % 100 == 50 { &[Release] } else { &[Accept] };
                fresh += i32::from(count == 1);
                acks.push((at, at, kind));
            }
        }
        assert!(fresh >= 97, "round {round} has {fresh} fresh records");
        let (start, delivery_complete_count, batches) = queue.settle("a", &acks);
        store.apply(&Changes { start: Offset(start), delivery_complete_count, batches });
        assert!(start == 0 && store.batches() <= 25, "round {round}: {}", store.batches());
        queue.now = queue.now.plus_ms(250);
        queue.state.resume(queue.now);
    }
}

#[test]
fn locks_are_bounded_by_the_groups_limit() {
    let mut queue = queue(&[(0, 1_000)]);
    queue.config.max_record_locks = 100;
    assert_eq!([queue.exactly("a", 500), queue.exactly("b", 500)], [vec![(0, 99, 1)], vec![]]);
    queue.settle("a", &[(90, 99, &[Release])]);
    assert_eq!(queue.exactly("b", 500), [(100, 109, 1)]);
}

#[test]
fn failures_stop_first_deliveries_before_the_coordinator_would_refuse_the_state() {
    for pattern in [[Release, Release], [Release, Accept]] {
        let mut queue = queue(&[(0, 10_000_000)]);
        let mut end = 0;
        while let [(first, last, 1)] = queue.fetch("a", demand(500, false))[..] {
            let types = Vec::from_iter((first..=last).map(|at| pattern[at as usize % 2]));
            queue.settle("a", &[(first, last, &types[..])]);
            end = last + 1;
        }
        assert!((MAX_WEIGHT - 1..=MAX_WEIGHT).contains(&end), "{end}");
        while queue.state.resume(Instant(2 * SECOND)) > 0 {}
        assert_eq!(queue.exactly("a", 1), [(0, 0, 2)]);
    }
}

#[test]
fn a_loaded_state_beyond_the_bound_still_delivers_its_oldest_record() {
    let odd = |at| stored(2 * at + 1, 2 * at + 1, Acknowledged, 1);
    let state = SharePartition::load(Offset(0), &Vec::from_iter((0..MAX_WEIGHT).map(odd)));
    let mut queue = Queue { state, ..queue(&[(0, 10_000_000)]) };
    assert_eq!(queue.exactly("a", 9), [(0, 0, 1)]);
    assert_eq!(queue.settle("a", &[(0, 0, &[Accept])]).0, 2);
}
