//! The CPU time that the growth of a tail may take. Beyond it the tail reuses its oldest slabs.
//!
//! A longer tail helps only consumers that lag, so it grows fast only after one has read a file.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// The time between two measures, a second apart, with and without lagging consumers.
const FAST: Duration = Duration::from_millis(50);
const SLOW: Duration = Duration::from_millis(5);

/// Measures for which the growth stays fast after a read.
const FAST_MEASURES: u32 = 600;

/// Of all shards, since a response is sent by its connection's shard and not by the tail's.
static FILE_READS: AtomicU64 = AtomicU64::new(0);

/// Counts a response that is sent from a segment file.
pub(crate) fn count_file_read() {
    FILE_READS.fetch_add(1, Relaxed);
}

/// The pace of one shard.
#[derive(Debug, Default)]
pub(super) struct TailGrowth {
    file_reads: u64,
    fast_measures: u32,
}

impl TailGrowth {
    /// The CPU time until the next measure.
    pub(super) fn next_budget(&mut self) -> Duration {
        self.budget_after(FILE_READS.load(Relaxed))
    }

    fn budget_after(&mut self, file_reads: u64) -> Duration {
        self.fast_measures = match std::mem::replace(&mut self.file_reads, file_reads) {
            before if before == file_reads => self.fast_measures.saturating_sub(1),
            _ => FAST_MEASURES,
        };
        if self.fast_measures > 0 { FAST } else { SLOW }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tail_grows_fast_for_a_while_after_a_file_was_read() {
        let mut growth = TailGrowth::default();
        let rows = [(0, 3, SLOW), (2, 5, FAST), (3, FAST_MEASURES, FAST), (3, 2, SLOW)];
        for (reads, measures, expected) in rows {
            assert!((0..measures).all(|_| growth.budget_after(reads) == expected), "{reads}");
        }
    }
}
