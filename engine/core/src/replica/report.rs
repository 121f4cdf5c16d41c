//! Reports ISR changes to the operator, at a bounded rate.

use crate::id::Instant;
use crate::io::notice::replica::ReplicaNotice;

/// Notices that a shard reports one by one in a window. The others are counted.
const DETAILED: u64 = if cfg!(test) { 2 } else { 50 };

/// Milliseconds of a window, from its first notice.
const WINDOW_MS: u64 = 5_000;

/// The notices of the current window.
#[derive(Debug, Default)]
pub(crate) struct IsrReport {
    window_end: Instant,
    notices: u64,
    shrinks: u64,
    expansions: u64,
    failures: u64,
}

impl IsrReport {
    /// When a summary is due.
    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        (self.notices > DETAILED).then_some(self.window_end)
    }

    /// Counts a notice, and returns it unless the window is full.
    pub(crate) fn add(&mut self, notice: ReplicaNotice, now: Instant) -> Option<ReplicaNotice> {
        if self.window_end <= now && self.notices <= DETAILED {
            (self.window_end, self.notices) = (now.plus_ms(WINDOW_MS), 0);
        }
        self.notices += 1;
        match notice {
            _ if self.notices <= DETAILED => return Some(notice),
            ReplicaNotice::IsrShrunk { .. } => self.shrinks += 1,
            ReplicaNotice::IsrExpanded { .. } => self.expansions += 1,
            ReplicaNotice::IsrChangeFailed { .. } => self.failures += 1,
            ReplicaNotice::MoreIsrChanges { .. } => unreachable!("only this report sums up"),
        }
        None
    }

    /// Returns the summary of a full window that is over.
    pub(crate) fn end_window(&mut self, now: Instant) -> Option<ReplicaNotice> {
        self.next_deadline().filter(|end| *end <= now)?;
        let IsrReport { shrinks, expansions, failures, .. } = std::mem::take(self);
        Some(ReplicaNotice::MoreIsrChanges { shrinks, expansions, failures })
    }
}
