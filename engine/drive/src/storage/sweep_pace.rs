//! Paces the sweep thread by its backlog. One large deletion is freed gently at first; deletions
//! that keep arriving faster than they are freed enlarge the steps, and at last end the rests.

use std::time::Duration;

/// Steps double whenever the oldest file has waited so long.
const DOUBLE_AFTER: Duration = Duration::from_secs(10);
/// They also double whenever the backlog has grown by so many bytes.
const DOUBLE_BYTES: u64 = 128 << 20;
/// Removals within this time of the first count as one deletion, and not as growth.
const BURST: Duration = Duration::from_secs(1);

/// The doublings from the smallest step to the largest, and those after which rests end.
const TO_LARGEST: u64 = 7;
const TO_FULL: u64 = 12;

/// How fast space is freed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Pace {
    /// Bytes of a step.
    pub(super) step: u64,
    /// The rest behind a step is so many times as long as that took.
    pub(super) rest: u32,
}

impl Pace {
    /// Its discards take about as long as a journal write.
    pub(super) const GENTLE: Pace = Pace { step: 128 << 10, rest: 3 };
    pub(super) const FULL: Pace = Pace { step: Pace::GENTLE.step << TO_LARGEST, rest: 0 };
}

/// The removed files of a directory that still take space.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Backlog {
    bytes: u64,
    /// The part of `bytes` that arrived while earlier files waited.
    grown: u64,
    /// Of the oldest file.
    age: Duration,
}

impl Backlog {
    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Bytes were removed, `busy` after the backlog was last empty.
    pub(super) fn add(&mut self, bytes: u64, busy: Duration) {
        self.bytes = self.bytes.saturating_add(bytes);
        if busy > BURST {
            self.grown = self.grown.saturating_add(bytes);
        }
    }

    pub(super) fn freed(&mut self, bytes: u64) {
        self.bytes = self.bytes.saturating_sub(bytes);
        self.grown = self.grown.min(self.bytes);
    }

    pub(super) fn set_age(&mut self, age: Duration) {
        self.age = age;
    }

    pub(super) fn pace(&self, is_space_scarce: bool) -> Pace {
        match self.age.as_secs() / DOUBLE_AFTER.as_secs() + self.grown / DOUBLE_BYTES {
            _ if is_space_scarce => Pace::FULL,
            TO_FULL.. => Pace::FULL,
            TO_LARGEST.. => Pace { rest: 1, ..Pace::FULL },
            doublings => Pace { step: Pace::GENTLE.step << doublings, ..Pace::GENTLE },
        }
    }

    /// Whether the backlog has grown, and waits for a minute, in spite of the full pace.
    pub(super) fn is_behind(&self) -> bool {
        self.grown >= TO_FULL * DOUBLE_BYTES && self.age >= Duration::from_secs(60)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_are_small_until_the_backlog_ages_or_grows_or_space_runs_out() {
        for (seconds, grown_mib, is_scarce, expected, is_behind) in [
            (9, 127, false, Pace::GENTLE, false),
            (30, 0, false, Pace { step: 1 << 20, ..Pace::GENTLE }, false),
            (10, 256, false, Pace { step: 1 << 20, ..Pace::GENTLE }, false),
            (70, 0, false, Pace { rest: 1, ..Pace::FULL }, false),
            (u64::MAX, 0, false, Pace::FULL, false),
            (0, 1_536, false, Pace::FULL, false),
            (60, 1_536, false, Pace::FULL, true),
            (0, 0, true, Pace::FULL, false),
        ] {
            let mut backlog = Backlog::default();
            backlog.add(1 << 40, BURST);
            backlog.add(grown_mib << 20, 2 * BURST);
            backlog.set_age(Duration::from_secs(seconds));
            let got = (backlog.pace(is_scarce), backlog.is_behind());
            assert_eq!(got, (expected, is_behind), "{seconds} s, {grown_mib} MiB");
        }
    }

    #[test]
    fn the_backlog_is_bounded_at_any_rate_that_the_disk_can_free() {
        // A step takes 1 ms, and 1 ms more for each MiB. The rate is in bytes a microsecond.
        for (rate, most_mib) in [(30, 130), (200, 700), (900, 1_600)] {
            let (mut backlog, mut most) = (Backlog::default(), 0);
            for _ in 0..50_000 {
                let Pace { step, rest } = backlog.pace(false);
                backlog.freed(step);
                let us = (1_000 + step * 1_000 / (1 << 20)) * u64::from(1 + rest);
                backlog.add(rate * us, 2 * BURST);
                most = most.max(backlog.bytes() >> 20);
            }
            assert!(most <= most_mib, "{rate}: {most} MiB");
        }
    }
}
