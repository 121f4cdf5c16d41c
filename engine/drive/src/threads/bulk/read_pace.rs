//! Lets a bulk thread's long reads yield to the commits of its directory.
//!
//! A commit is a chain of device requests, and each waits for the reads in front of it. So beside
//! commits only one read is in flight, and the next read waits for the commits that have begun
//! meanwhile. That wait lasts no longer than the last read, so readers keep half of their rate.

use corelog_core::id::Instant;

/// Reads in flight that keep a disk busy.
const MAX_READING: usize = 3;

/// Milliseconds after the last commit, for which reads still yield.
const QUIET_MS: u64 = 100;

/// Microseconds between two looks at the commits, which wake no bulk thread.
const LOOK_US: u64 = 100;

/// Microseconds of the longest wait, since a read may have hung.
const MAX_WAIT_US: u64 = 10_000;

/// What else the disk is doing.
#[derive(Clone, Copy, Debug)]
pub(super) struct DiskLoad {
    /// The directory's journal writes that have begun, and those that have ended.
    pub(super) commits: (u64, u64),
    /// Whether the shard is writing segments. Then no read waits: a reader must outrun the log.
    pub(super) writes_segments: bool,
}

#[derive(Clone, Copy, Debug, Default)]
enum Phase {
    #[default]
    Free,
    Reading {
        since: Instant,
    },
    Yielding {
        commits: u64,
        until: Instant,
    },
}

/// The pace of one bulk thread.
#[derive(Debug, Default)]
pub(super) struct ReadPace {
    phase: Phase,
    begun: u64,
    quiet_at: Instant,
}

impl ReadPace {
    /// How many of the `waiting` reads begin now.
    pub(super) fn admit(
        &mut self,
        (waiting, in_flight): (usize, usize),
        DiskLoad { commits: (begun, ended), writes_segments }: DiskLoad,
        now: Instant,
    ) -> usize {
        if std::mem::replace(&mut self.begun, begun) != begun {
            self.quiet_at = now.plus_ms(QUIET_MS);
        }
        if let (Phase::Reading { since }, 0) = (self.phase, in_flight) {
            let until = Instant(now.0 + (now.0 - since.0).min(MAX_WAIT_US));
            self.phase = Phase::Yielding { commits: begun, until };
        }
        let limit: usize = match self.phase {
            _ if writes_segments => 1,
            Phase::Yielding { commits, until } if ended < commits && now < until => 0,
            _ if now < self.quiet_at => 1,
            _ => MAX_READING,
        };
        let admitted = limit.saturating_sub(in_flight).min(waiting);
        if admitted > 0 {
            self.phase = Phase::Reading { since: now };
        }
        admitted
    }

    /// When waiting reads should ask again, unless a completion comes first.
    pub(super) fn next_look(&self, now: Instant) -> Option<Instant> {
        let Phase::Yielding { until, .. } = self.phase else { return None };
        Some(until.min(Instant(now.0 + LOOK_US)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_yield_to_commits_for_at_most_their_own_time() {
        let mut pace = ReadPace::default();
        for (name, us, in_flight, commits, writes_segments, admitted, look) in [
            ("a quiet disk", 0, 0, (0, 0), false, 3, None),
            ("a commit", 500, 2, (1, 0), false, 0, None),
            ("the reads have ended", 1_000, 0, (1, 0), false, 0, Some(1_100)),
            ("a later commit is not awaited", 1_100, 0, (2, 1), false, 1, None),
            ("a read of 150 µs has ended", 1_250, 0, (2, 1), false, 0, Some(1_350)),
            ("the commit is slow", 1_350, 0, (2, 1), false, 0, Some(1_400)),
            ("the wait is over", 1_400, 0, (2, 1), false, 1, None),
            ("the shard writes in bulk", 2_000, 0, (3, 2), true, 1, None),
            ("a read has hung", 80_000, 0, (3, 2), false, 0, Some(80_100)),
            ("the longest wait is over", 90_000, 0, (3, 2), false, 1, None),
            ("between commits", 91_000, 0, (3, 3), false, 1, None),
            ("the commits have stopped", 102_000, 1, (3, 3), false, 2, None),
        ] {
            let (load, now) = (DiskLoad { commits, writes_segments }, Instant(us));
            let got = (pace.admit((9, in_flight), load, now), pace.next_look(now));
            assert_eq!(got, (admitted, look.map(Instant)), "{name}");
        }
    }
}
