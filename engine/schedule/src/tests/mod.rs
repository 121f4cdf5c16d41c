//! A timetable against a log in memory.

mod model;

use proptest::prelude::*;

use crate::progress::{Cursor, Key, Progress};
use crate::ranges::{MAX_RANGES, Range, Ranges};
use crate::timetable::MAX_CURSORS;
use crate::{Checkpoint, History, Source, Unreadable};
use model::{Action, World};

const DAY_MS: i64 = 86_400_000;

fn action() -> impl Strategy<Value = Action> {
    let delay = prop_oneof![-50..200_i64, Just(0), Just(DAY_MS)];
    let delays = prop::collection::vec(prop::option::weighted(0.9, delay), 1..8);
    prop_oneof![
        6 => delays.prop_map(Action::Append),
        8 => (1..4_i64).prop_map(Action::ReadTail),
        3 => Just(Action::AskReread),
        3 => (1..6_i64).prop_map(Action::Reread),
        4 => (0..6_usize, prop::bool::weighted(0.9)).prop_map(|(most, ok)| Action::Send(most, ok)),
        3 => prop_oneof![4 => 0..60_i64, 1 => -300..0_i64].prop_map(Action::Clock),
        1 => prop_oneof![
            (1..20_usize).prop_map(Action::Budget),
            (0..4_i64).prop_map(Action::Delete),
            (0..6_usize).prop_map(Action::LoseEnd),
            Just(Action::Trim),
            Just(Action::FailOver),
        ],
    ]
}

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: proptest::test_runner::RngSeed::Fixed(101),
        failure_persistence: None,
        ..ProptestConfig::with_cases(300)
    })]

    #[test]
    fn every_record_is_sent_once_and_never_early(
        budget in 1..20_usize,
        actions in prop::collection::vec(action(), 0..600),
    ) {
        let mut world = World::new(budget);
        actions.into_iter().for_each(|action| world.apply(action));
        world.finish();
    }
}

/// Spreads the numbers below `count` evenly and without order.
fn scattered(index: i64, count: i64) -> i64 {
    index * 7919 % count
}

#[test]
fn the_log_is_read_a_few_times_at_most() {
    const COUNT: i64 = 20_000;
    type Delay = fn(i64) -> i64;
    // The delay of each record, the records that memory holds, and the reads of each record.
    let cases: [(&str, Delay, usize, u64); 5] = [
        ("all at once", |_| 1000, 100, 3),
        ("in order", |index| index * 100, 100, 8),
        ("in reverse order", |index| (COUNT - index) * 100, 100, 8),
        ("one waits for long", |index| if index == 0 { 30 * DAY_MS } else { index }, 100, 8),
        ("scattered", |index| scattered(index, COUNT) * 100, 5000, 10),
    ];
    for (name, delay, budget, reads) in cases {
        let mut world = World::new(budget);
        world.apply(Action::Append((0..COUNT).map(|index| Some(delay(index))).collect()));
        world.settle();
        world.run_to_end();
        assert!(world.is_in_order(), "{name}");
        assert!(world.read <= reads * COUNT.unsigned_abs(), "{name}: {} reads", world.read);
    }
}

#[test]
fn a_restart_reads_only_what_is_due_soon() {
    const COUNT: i64 = 20_000;
    let mut world = World::new(100);
    let delay = |index| Some(DAY_MS + scattered(index, COUNT) * 3_600_000);
    world.apply(Action::Append((0..COUNT).map(delay).collect()));
    world.settle();
    world.apply(Action::Send(0, false));
    world.read = 0;
    world.apply(Action::Clock(DAY_MS));
    world.settle();
    assert_eq!(world.sent(), 1);
    assert!(world.read < COUNT.unsigned_abs() / 4, "{} reads", world.read);
}

#[test]
fn records_are_sent_on_time_after_the_clock_has_been_ahead() {
    let mut world = World::new(100);
    world.apply(Action::Append(vec![Some(30 * DAY_MS), Some(1000)]));
    world.apply(Action::Clock(DAY_MS));
    world.settle();
    world.apply(Action::Clock(-DAY_MS));
    world.apply(Action::Append(vec![Some(2000), Some(1000)]));
    for (step, sent) in [(999, 1), (1, 2), (999, 2), (1, 3)] {
        world.apply(Action::Clock(step));
        world.settle();
        assert_eq!(world.sent(), sent);
    }
}

#[test]
fn a_distant_record_keeps_no_earlier_one_from_deletion() {
    let mut world = World::new(8);
    world.apply(Action::Append(vec![Some(0), None, Some(DAY_MS), Some(0)]));
    world.settle();
    assert_eq!((world.sent(), world.low()), (2, 2));
}

#[test]
fn progress_settles_after_one_to_two_grace_periods() {
    let (mut history, mut progress) = (History::default(), Progress::default());
    // The time, the progress, and what may be deleted. The clock goes back once.
    let steps = [(0, 5, 0), (99, 7, 0), (100, 9, 5), (50, 9, 5), (149, 9, 5), (150, 9, 9)];
    for (now_ms, low, deletable) in steps {
        progress.raise_low(low);
        history.age(&progress, now_ms, 100);
        assert_eq!(history.deletable(), deletable, "at {now_ms}");
    }
    let idle = history.clone();
    history.age(&progress, 1000, 100);
    assert_eq!(history, idle);
}

#[test]
fn the_first_format_stays_readable() {
    let text =
        "1;7 8 9 120 5000;10 100 6000 0 120 5500 104;10 50 4000 0;3; 10 5 2 7000 85 20 1 5500";
    let checkpoint: Checkpoint = text.parse().unwrap();
    assert_eq!(checkpoint.source, Source { topic: 7, origin: 8, leader_epoch: 9 });
    assert_eq!((checkpoint.history.deletable(), checkpoint.ranges.waiting()), (3, 3));
    let sent = |due_ms, offset| checkpoint.progress.is_sent(Key { due_ms, offset });
    assert!(sent(9000, 9) && sent(5999, 99) && sent(5500, 103));
    assert!(!sent(6000, 99) && !sent(5500, 104) && !sent(0, 120));
    assert_eq!(checkpoint.to_string(), text);
}

#[test]
fn other_text_is_refused() {
    let cases = [
        "",
        "2;7 8 9 120 5000;0;0;0;",
        "1;7 8 9 120;0;0;0;",
        "1;7 8 9 120 5000;0 1;0;0;",
        "1;7 8 9 120 5000;;0;0;",
        "1;7 8 9 120 5000;0;0;0; 100 21 1 0",
        "1;7 8 9 120 5000;0;0;0; -1 2 1 0",
        "1;7 8 9 120 5000;0;0;0; 1 2 x 0",
    ];
    for text in cases {
        assert_eq!(text.parse::<Checkpoint>(), Err(Unreadable), "{text}");
    }
}

#[test]
fn the_largest_checkpoint_fits_into_the_metadata_of_an_offset() {
    const OFFSET: i64 = 100_000_000_000_000;
    let mut progress = Progress::default();
    progress.raise_low(OFFSET);
    for index in 1..=MAX_CURSORS as i64 + 1 {
        let before = Key { due_ms: i64::MAX - index, offset: OFFSET };
        progress.add(Cursor { end: OFFSET + index, before });
    }
    let mut history = History::default();
    history.age(&progress, 0, 0);
    history.age(&progress, 0, 0);
    let range = |index| Range {
        start: index * OFFSET / 50,
        end: index * OFFSET / 50 + OFFSET / 100,
        waiting: OFFSET.unsigned_abs() / 100,
        unread: Some(Key::LAST),
    };
    let source = Source { topic: u128::MAX, origin: u64::MAX, leader_epoch: i32::MAX };
    let ranges = Ranges((0..MAX_RANGES as i64).map(range).collect());
    let text = Checkpoint { source, progress, history, end: OFFSET, ranges }.to_string();
    assert!(text.len() <= 4096, "{}", text.len());
}
