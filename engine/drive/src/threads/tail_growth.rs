//! How fast a tail may grow. Beyond that the tail reuses its oldest slabs.
//!
//! A tail grows freely into the reserve that idle cores have prefaulted. Further growth takes CPU
//! time from clients and helps only consumers that lag, so it is fast only after a file read.
//! For the same reason the reserve does not grow for records that consumers have read already.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use corelog_mem::{Reserve, prefaulted_within};
use corelog_os::cpu::run_only_when_idle;

/// The time between two measures, a second apart, with and without lagging consumers.
const FAST: Duration = Duration::from_millis(50);
const SLOW: Duration = Duration::from_millis(5);

/// Measures for which the growth stays fast after a read.
const FAST_MEASURES: u32 = 600;

/// Measures without a demand for slabs, after which the reserve grows, and after which it is freed.
const PAUSE_MEASURES: u32 = 15;
const QUIET_MEASURES: u32 = 600;

/// Of all shards, since a response is sent by its connection's shard and not by the tail's.
static FILE_READS: AtomicU64 = AtomicU64::new(0);

/// Counts a response that is sent from a segment file.
pub(crate) fn count_file_read() {
    FILE_READS.fetch_add(1, Relaxed);
}

/// What a shard says of its tail at a measure.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TailUse {
    /// Bytes of its slabs.
    pub(crate) slabs: u64,
    /// Bytes that consumers have read from it since the start.
    pub(crate) consumed: u64,
}

/// The pace of one shard.
#[derive(Debug, Default)]
pub(super) struct TailGrowth {
    file_reads: u64,
    fast_measures: u32,
    consumed: u64,
    /// Bytes of the unread slabs taken since the reserve was last freed, up to the longest tail.
    demand: u64,
    /// The most of them in one measure.
    peak: u64,
    /// Bytes of the slabs that stay prefaulted, in use or free.
    total: u64,
    quiet_measures: u32,
    has_reserve: bool,
}

impl TailGrowth {
    /// Bytes by which a tail may grow until the next measure. The machine can
    /// `spare` so many more, or wants them back.
    pub(super) fn measure(
        &mut self,
        reserve: &Reserve,
        tail: TailUse,
        limit: u64,
        spare: i64,
    ) -> i64 {
        let paced = prefaulted_within(self.budget_after(FILE_READS.load(Relaxed)));
        let (ready, total) = (reserve.ready(), self.total_after(reserve.take_demand(), tail));
        let unused = limit.saturating_sub(tail.slabs);
        // The reserve may never be used, so it leaves as much memory free as it takes.
        let most_free = if spare < 0 { 0 } else { (ready + spare.unsigned_abs()) / 2 };
        self.has_reserve = reserve.resize(total, unused.min(most_free), || {
            if let Err(error) = run_only_when_idle() {
                tracing::debug!(%error, "memory is prefaulted at the usual priority");
            }
        });
        // The pool's thread replaces its few slabs at the usual priority.
        let reserved = ready.saturating_sub(Reserve::USUAL_BYTES);
        spare.min(i64::try_from(paced).unwrap_or(i64::MAX)).saturating_add_unsigned(reserved)
    }

    /// Whether time or a lack of memory could free a reserve.
    pub(super) fn has_reserve(&self) -> bool {
        self.has_reserve
    }

    /// Bytes of slabs to keep prefaulted. Clearing a huge page delays every wake-up on its core, so
    /// under load the reserve only stays ahead. In a pause it grows enough to repeat the load.
    fn total_after(&mut self, demand: u64, tail: TailUse) -> u64 {
        self.quiet_measures = if demand == 0 { self.quiet_measures.saturating_add(1) } else { 0 };
        let read = tail.consumed - std::mem::replace(&mut self.consumed, tail.consumed);
        // A file read shows that some consumer lags, however much the others read.
        let unread = if self.fast_measures > 0 { demand } else { demand.saturating_sub(read) };
        self.demand = tail.slabs.clamp(self.demand, self.demand + unread);
        self.peak = self.peak.max(unread);
        match self.quiet_measures {
            0 => self.total = self.total.max(self.demand + 2 * self.peak),
            1..PAUSE_MEASURES => {}
            PAUSE_MEASURES..QUIET_MEASURES => self.total = 2 * (self.demand + self.peak),
            QUIET_MEASURES.. => (self.demand, self.peak, self.total) = (0, 0, 0),
        }
        self.total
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
    fn the_reserve_grows_with_the_load_and_ends_after_a_quiet_time() {
        let mut growth = TailGrowth::default();
        for (demand, measures, expected) in [
            (0, 9, 0),
            (10, 1, 30),
            (5, 2, 40),
            (0, PAUSE_MEASURES - 1, 40),
            (0, 1, 60),
            (5, 9, 60),
            (0, QUIET_MEASURES - 1, 60),
            (0, 1, 0),
            (1, 1, 3),
        ] {
            let tail = TailUse { slabs: 20, consumed: 0 };
            let total = (0..measures).fold(0, |_, _| growth.total_after(demand, tail));
            assert_eq!(total, expected, "{demand} for {measures} measures");
        }
    }

    #[test]
    fn the_reserve_grows_only_for_records_that_consumers_have_yet_to_read() {
        // Each of three measures takes 10 bytes of slabs.
        for (read, file_reads, expected) in
            [(0, 0, 50), (6, 0, 20), (10, 0, 0), (40, 0, 0), (40, 1, 50)]
        {
            let mut growth = TailGrowth::default();
            growth.budget_after(file_reads);
            let tail = |measure: u64| TailUse { slabs: 10 * measure, consumed: read * measure };
            let total = (1..=3).fold(0, |_, measure| growth.total_after(10, tail(measure)));
            assert_eq!(total, expected, "{read} read, {file_reads} file reads");
        }
    }

    #[test]
    fn a_tail_grows_fast_for_a_while_after_a_file_was_read() {
        let mut growth = TailGrowth::default();
        let rows = [(0, 3, SLOW), (2, 5, FAST), (3, FAST_MEASURES, FAST), (3, 2, SLOW)];
        for (reads, measures, expected) in rows {
            assert!((0..measures).all(|_| growth.budget_after(reads) == expected), "{reads}");
        }
    }
}
