//! Reports the deletions of retention to the operator, at a bounded rate.

use crate::id::Instant;
use crate::io::effect::Notice;
use crate::log::Expired;

/// Deletions that a shard reports one by one in a window. The others are summed up at its end.
const DETAILED: u64 = if cfg!(test) { 2 } else { 100 };

/// Milliseconds of a window, from its first deletion.
const WINDOW_MS: u64 = 10_000;

/// The deletions of the current window.
#[derive(Debug, Default)]
pub(super) struct RetentionReport {
    window_end: Option<Instant>,
    deletions: u64,
    /// Bytes of the deletions beyond [`DETAILED`].
    unreported_bytes: u64,
}

impl RetentionReport {
    /// When a summary is due.
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.window_end.filter(|_| self.deletions > DETAILED)
    }

    /// Counts a deletion, and returns its notice unless the window is full.
    pub(super) fn add(&mut self, expired: Expired, now: Instant) -> Option<Notice> {
        self.window_end.get_or_insert(now.plus_ms(WINDOW_MS));
        self.deletions += 1;
        if self.deletions > DETAILED {
            self.unreported_bytes += expired.bytes;
            return None;
        }
        Some(Notice::Expired(Box::new(expired)))
    }

    /// Ends a window that is over, and returns the summary of its unreported deletions.
    pub(super) fn end_window(&mut self, now: Instant) -> Option<Notice> {
        self.window_end.filter(|end| *end <= now)?;
        let RetentionReport { deletions, unreported_bytes: bytes, .. } = std::mem::take(self);
        let deletions = deletions.saturating_sub(DETAILED);
        (deletions > 0).then_some(Notice::MoreExpired { deletions, bytes })
    }
}
