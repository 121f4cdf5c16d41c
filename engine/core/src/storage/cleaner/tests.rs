//! The cleaner's pauses and retries.

use super::*;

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
