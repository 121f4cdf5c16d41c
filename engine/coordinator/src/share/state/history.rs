//! Where the leader epochs of a log end.
//!
//! A log that loses its end continues in a new leader epoch. So a state keeps the epoch of the log
//! that its offsets refer to, and a leader's Read tells where that epoch ends now.

use crate::id::{LeaderEpoch, Offset};

/// The last leader epochs of a leader's log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogHistory {
    /// The first offset of each epoch, in ascending order.
    pub starts: Vec<(LeaderEpoch, Offset)>,
    /// The log end offset.
    pub end: Offset,
}

impl LogHistory {
    /// The most epochs of a history. An older epoch is taken to end where the history begins.
    pub const EPOCHS: usize = 128;

    /// The history of a log with these epochs.
    #[must_use]
    pub fn new(starts: &[(LeaderEpoch, Offset)], end: Offset) -> LogHistory {
        let last = &starts[starts.len().saturating_sub(LogHistory::EPOCHS)..];
        LogHistory { starts: last.to_vec(), end }
    }

    /// The offset from which the log has no record that a state of the epoch `known` can have
    /// seen. There is none in the leader's own epoch, in which the log only grows.
    pub(super) fn end_of(&self, known: Option<LeaderEpoch>, own: LeaderEpoch) -> Option<Offset> {
        let next = known.and_then(|known| self.starts.iter().find(|(epoch, _)| *epoch > known));
        (known < Some(own)).then(|| next.map_or(self.end, |(_, start)| *start).max(Offset::ZERO))
    }
}
