//! The cleaner's pauses and retries.

use super::*;
use crate::id::{LeaderEpoch, TopicId, TopicPartition};
use crate::log::{Log, LogImage, ManifestEntry};
use crate::position::{Boundary, Position};

#[test]
fn a_step_is_followed_by_a_pause_that_keeps_the_rate() {
    // Bytes a second, and when the step after one of 10 ms and a megabyte is due.
    for (rate, due_ms) in [(1_000_000, 1_000), (50_000_000, 20), (1 << 40, 10)] {
        let mut cleaner = Cleaner::new(&ShardSetup::small([]));
        cleaner.rate = RateShare::new(rate);
        cleaner.pause(Instant(0), Instant(0).plus_ms(10), 1_000_000, false);
        assert_eq!(cleaner.next_deadline(), Some(Instant(0).plus_ms(due_ms)), "{rate}");
    }
}

#[test]
fn a_log_that_fails_again_waits_twice_as_long() {
    let mut cleaner = Cleaner::new(&ShardSetup::small([]));
    cleaner.limits.backoff_ms = 100;
    for ms in [100, 200, 400] {
        cleaner.ended(LogSlot(0), Err(Stopped::Failed("damaged".into())), Instant(0));
        let ready = [ms - 1, ms]
            .map(|ms| cleaner.runs(LogSlot(0)).is_ready(u64::MAX, Instant(0).plus_ms(ms)));
        assert_eq!(ready, [false, true], "{ms}");
    }
}

#[test]
fn the_room_that_a_log_lacked_ends_its_backoff() {
    let mut runs = Runs::default();
    runs.ended(Err(Stopped::NeedsRoom(4096)), 100, Instant(0));
    assert_eq!([4095, 4096].map(|room| runs.is_ready(room, Instant(0))), [false, true]);
}

#[test]
fn a_compacted_log_does_not_wait_for_the_time_of_a_trim() {
    let position = Position { segment: Offset::ZERO, at: 100 };
    let (end, empty) =
        (Boundary { offset: Offset(2), position }, LogImage::empty(Default::default()));
    let image = LogImage { end, synced: position, log_start: Offset(1), ..empty };
    let of = TopicPartition { topic: TopicId([7; 16]), ..TopicPartition::default() };
    let log = Log::new(of, image, Default::default(), LeaderEpoch(0), ManifestEntry::Present);
    for is_forgotten in [false, true] {
        let mut cleaner = Cleaner::new(&ShardSetup::small([]));
        cleaner.note_start((LogSlot(0), &log), Instant(0), None);
        assert!(cleaner.next_deadline() > Some(Instant(0)));
        if is_forgotten {
            cleaner.forget(LogSlot(0));
        }
        cleaner.wake();
        assert_eq!(cleaner.next_deadline(), Some(Instant(0)), "{is_forgotten}");
    }
}
