//! Batches of unknown producers that must wait for a refused one, or be sent again.

use super::*;
use crate::producer::awaited;

#[test]
fn an_unknown_producer_does_not_overtake_what_it_is_to_send_again() {
    let mut producers = Producers::without_parking(1);
    for (epoch, first) in [(0, 3), (1, 25), (1, 20), (1, 30), (0, 3)] {
        producers.put_off(&within(batch(ID.0, epoch, first, 5, 0)), NOW);
    }
    assert_eq!(verdict(&producers, (1, 25), false), out_of_order(20, 25));
    assert_eq!(verdict(&producers, (1, 20), false), Verdict::Accept);
    assert_eq!(verdict(&producers, (2, 25), false), Verdict::Accept, "another epoch");
    // It comes, and is forgotten for another producer.
    append(&mut producers, &within(batch(ID.0, 1, 20, 5, 0)), None);
    producers.put_off(&within(batch(ID.0, 1, 20, 5, 0)), NOW);
    append(&mut producers, &marker(ID.0, 1, 5), Some(TransactionEnd::Committed));
    append(&mut producers, &batch(8, 0, 0, 1, 6), None);
    assert_eq!(verdict(&producers, (1, 25), false), Verdict::Accept);
}

#[test]
fn a_first_batch_is_not_overtaken_outside_of_transactions_either() {
    let mut producers = Producers::new(10);
    producers.put_off(&batch(ID.0, 0, 0, 5, 0), NOW);
    let verdict = |first| producers.check(&batch(ID.0, 0, first, 5, 0), Decision::default());
    assert_eq!([verdict(5), verdict(0)], [out_of_order(0, 5), Verdict::Accept]);
}

/// Whether a batch of `ID` must be retried, so many milliseconds after the start.
fn needs_retry(producers: &mut Producers, first: i32, leader: i32, ms: u64) -> bool {
    let now = Now { instant: Instant(0).plus_ms(ms), wall: Timestamp(NOW.0 + ms as i64) };
    producers.needs_retry(
        &batch(ID.0, 0, first, 5, 0),
        Decision::default(),
        LeaderEpoch(leader),
        now,
    )
}

#[test]
fn after_a_takeover_an_unknown_producer_retries_once() {
    const LATE: u64 = awaited::TAKEOVER_MS;
    // Sequence, leader epoch, time, and whether the batch must be retried.
    type Row<'a> = (&'a str, &'a [(i32, i32, u64, bool)]);
    let table: [Row<'_>; 7] = [
        ("a new producer", &[(5, 1, 0, true), (10, 1, 0, true), (0, 1, 0, false)]),
        ("a forgotten one", &[(5, 1, 0, true), (10, 1, 0, true), (5, 1, 0, false)]),
        ("an earlier batch", &[(10, 1, 0, true), (5, 1, 0, true), (10, 1, 0, true)]),
        (
            "a deposed leader has acknowledged the first",
            &[
                (5, 1, 0, true),
                (15, 1, 0, true),
                (10, 1, 0, true),
                (15, 1, 0, true),
                (10, 1, 0, true),
                (10, 1, 5_000, false),
            ],
        ),
        ("another leader in between", &[(5, 1, 0, true), (5, 3, LATE, true), (5, 3, LATE, false)]),
        ("long after the takeover", &[(0, 1, 0, false), (5, 1, LATE, false)]),
        ("across the end of that time", &[(5, 1, 0, true), (10, 1, LATE, true)]),
    ];
    for (name, arrivals) in table {
        let mut producers = Producers::new(10);
        for (first, leader, ms, expected) in arrivals {
            assert_eq!(needs_retry(&mut producers, *first, *leader, *ms), *expected, "{name}");
        }
    }
    let mut moved = Producers::new(10);
    assert!(needs_retry(&mut moved, 5, 1, 0));
    moved.take_over();
    assert!(needs_retry(&mut moved, 5, 1, 0), "sequence 0 may have been refused during the move");
    assert!(!needs_retry(&mut after(&[(0, 0, 5)]), 5, 1, 0), "a known producer");
}

#[test]
fn abandoned_batches_of_other_producers_do_not_starve_a_retry() {
    let mut producers = Producers::new(10);
    for other in 1..=awaited::MOST as i64 {
        producers.put_off(&batch(ID.0 + other, 1, 0, 5, 0), NOW);
    }
    assert_eq!([(); 2].map(|()| needs_retry(&mut producers, 5, 1, 0)), [true, false]);
}

#[test]
fn a_refused_batch_is_not_overtaken_after_its_refusal_is_forgotten() {
    let (mut producers, later) = (Producers::new(10), awaited::TAKEOVER_MS);
    assert!(!needs_retry(&mut producers, 0, 1, 0));
    assert!(!needs_retry(&mut producers, 5, 1, later), "the takeover is long ago");
    for other in 0..=awaited::MOST as i64 {
        producers.put_off(&batch(ID.0 + other, 1, 0, 5, 0), NOW);
    }
    assert!(needs_retry(&mut producers, 5, 1, later));
}

/// A topic was recreated under more producers than a partition waits for, and they retry in turn.
#[test]
fn unknown_producers_do_not_evict_each_other_before_their_retries() {
    let mut producers = Producers::new(10_000);
    let mut waiting: Vec<i64> = (0..2 * awaited::MOST as i64).collect();
    for second in 0..4 {
        let now = Now { instant: Instant(second * 1_000), wall: NOW };
        waiting.retain(|id| {
            let header = batch(*id, 0, 5, 5, second as i64 * 100_000 + id * 5);
            let is_refused =
                producers.needs_retry(&header, Decision::default(), LeaderEpoch(1), now);
            if !is_refused {
                producers.append(&header, None, Position::default());
            }
            is_refused
        });
    }
    assert_eq!(waiting.len(), 0);
}

#[test]
fn producers_that_never_retry_make_room_after_a_while() {
    let mut producers = Producers::new(10);
    let mut needs_retry = |id: i64, ms: i64| {
        let now = Now { instant: Instant(0), wall: Timestamp(NOW.0 + ms) };
        producers.needs_retry(&batch(id, 0, 5, 5, 0), Decision::default(), LeaderEpoch(1), now)
    };
    assert!((1..=awaited::MOST as i64).all(|id| needs_retry(id, 0)));
    assert_eq!([(); 2].map(|()| needs_retry(0, 60_000)), [true, false]);
}

#[test]
fn what_is_waited_for_may_be_where_sequences_wrap() {
    let mut producers = Producers::new(10);
    for first in [i32::MAX - 3, 1] {
        producers.put_off(&batch(ID.0, 1, first, 5, 0), NOW);
    }
    assert_eq!(verdict(&producers, (1, 1), false), out_of_order(i32::MAX - 3, 1));
    assert_eq!(verdict(&producers, (1, i32::MAX - 3), false), Verdict::Accept);
}

#[test]
fn producers_are_not_waited_for_without_a_bound() {
    let mut producers = Producers::new(10);
    producers.put_off(&within(batch(ID.0, 1, 0, 5, 0)), NOW);
    assert!(!producers.is_empty(), "or its log never looks for what has expired");
    let mut later = producers.clone();
    later.expire(Timestamp(NOW.0 + 9), 10);
    assert_eq!(verdict(&later, (1, 5), false), out_of_order(0, 5));
    later.expire(Timestamp(NOW.0 + 10), 10);
    assert_eq!(verdict(&later, (1, 5), false), Verdict::Accept);
    for other in 1..=awaited::MOST as i64 {
        producers.put_off(&within(batch(ID.0 + other, 1, 0, 5, 0)), NOW);
    }
    assert_eq!(verdict(&producers, (1, 5), false), Verdict::Accept);
}
