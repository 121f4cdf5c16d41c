//! Sizes segment writes by the latency of commits.
//!
//! A commit waits for the segment writes in front of it. Smaller writes shorten that wait but cost
//! CPU time, so they are used only while commits are slow.

use crate::limits::{SEGMENT_WRITE_BYTES, SMALLEST_SEGMENT_WRITE_BYTES};

/// A commit that takes longer halves the size.
const SLOW_COMMIT_US: u64 = 4_000;

/// So many fast commits in a row double it: fewer than one in a hundred is slow then.
const FAST_COMMITS: u32 = 256;

/// The size of a shard's segment writes while nothing presses.
#[derive(Debug)]
pub(super) struct Pace {
    write_bytes: u64,
    fast_commits: u32,
}

impl Pace {
    pub(super) fn new() -> Pace {
        Pace { write_bytes: SEGMENT_WRITE_BYTES, fast_commits: 0 }
    }

    /// A log with so many durable bytes gets a write of this size.
    pub(super) fn write_bytes(&self) -> u64 {
        self.write_bytes
    }

    /// A commit has become durable, so many microseconds after it was submitted.
    pub(super) fn committed(&mut self, us: u64) {
        self.fast_commits += 1;
        let bytes = match self.fast_commits {
            _ if us > SLOW_COMMIT_US => self.write_bytes / 2,
            FAST_COMMITS => self.write_bytes * 2,
            _ => return,
        };
        self.write_bytes = bytes.clamp(SMALLEST_SEGMENT_WRITE_BYTES, SEGMENT_WRITE_BYTES);
        self.fast_commits = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_commits_shrink_the_writes_and_a_run_of_fast_ones_restores_them() {
        let (fast, slow, mut pace) = (SLOW_COMMIT_US, SLOW_COMMIT_US + 1, Pace::new());
        // The commits, their latency, and the KiB of a write after them.
        let rows = [
            (1_000, fast, 1_024),
            (1, slow, 512),
            (255, fast, 512),
            (1, slow, 256),
            (9, slow, 256),
            (255, fast, 256),
            (1, fast, 512),
            (256, fast, 1_024),
        ];
        for (commits, us, kib) in rows {
            (0..commits).for_each(|_| pace.committed(us));
            assert_eq!(pace.write_bytes(), kib << 10, "{commits} of {us} µs");
        }
    }
}
