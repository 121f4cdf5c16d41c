//! Bounds how often a log line that clients can cause is written.

use std::cell::Cell;

use corelog_core::id::Instant;

/// Admits some lines per interval, and counts the others. The default is one line a minute.
#[derive(Debug)]
pub struct LogRate {
    lines: u32,
    interval_ms: u64,
    interval_end: Cell<Instant>,
    left: Cell<u32>,
    suppressed: Cell<u64>,
}

impl LogRate {
    /// At most so many lines in each interval.
    #[must_use]
    pub fn new(lines: u32, interval_ms: u64) -> LogRate {
        let (interval_end, left, suppressed) = Default::default();
        LogRate { lines, interval_ms, interval_end, left, suppressed }
    }

    /// If a line may be written now, the number of lines suppressed since the last one.
    pub fn admit(&self, now: Instant) -> Option<u64> {
        if now >= self.interval_end.get() {
            self.interval_end.set(now.plus_ms(self.interval_ms));
            self.left.set(self.lines);
        }
        let Some(left) = self.left.get().checked_sub(1) else {
            self.suppressed.update(|count| count + 1);
            return None;
        };
        self.left.set(left);
        Some(self.suppressed.take())
    }
}

impl Default for LogRate {
    fn default() -> LogRate {
        LogRate::new(1, 60_000)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_beyond_the_rate_are_counted_in_the_next_one() {
        let rate = LogRate::new(2, 10);
        for (ms, expected) in [
            (0, Some(0)),
            (1, Some(0)),
            (2, None),
            (9, None),
            (10, Some(2)),
            (11, Some(0)),
            (12, None),
            (500, Some(1)),
        ] {
            assert_eq!(rate.admit(Instant(0).plus_ms(ms)), expected, "at {ms} ms");
        }
    }
}
