//! Where the leader epochs of a log end.
//!
//! A log that loses its end continues in a new leader epoch. So a state keeps the epoch of the log
//! that its offsets refer to, and a leader's Read tells where that epoch ends now.

use crate::id::{LeaderEpoch, Offset};

/// The leader epochs of a leader's log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogHistory {
    /// The first offset of each epoch, in ascending order. Merged epochs have the number of the
    /// last and the offset of the first.
    pub starts: Vec<(LeaderEpoch, Offset)>,
    /// The log end offset.
    pub end: Offset,
}

impl LogHistory {
    /// The most entries of a history.
    pub const EPOCHS: usize = 256;

    /// The history of a log with these epochs. If they are too many, the older ones are merged. An
    /// epoch then seems to end early, never late, so records are repeated rather than skipped.
    #[must_use]
    pub fn new(starts: &[(LeaderEpoch, Offset)], end: Offset) -> LogHistory {
        let half = LogHistory::EPOCHS / 2;
        let (older, last) = starts.split_at(starts.len().saturating_sub(half));
        let runs = older.chunks(older.len().div_ceil(half).max(1));
        let merged = runs.map(|run| (run[run.len() - 1].0, run[0].1));
        LogHistory { starts: merged.chain(last.iter().copied()).collect(), end }
    }

    /// The offset from which the log has no record that a state of the epoch `known` can have
    /// seen. There is none in the leader's own epoch, in which the log only grows.
    pub(super) fn end_of(&self, known: Option<LeaderEpoch>, own: LeaderEpoch) -> Option<Offset> {
        let next = known.and_then(|known| self.starts.iter().find(|(epoch, _)| *epoch > known));
        (known < Some(own)).then(|| next.map_or(self.end, |(_, start)| *start).max(Offset::ZERO))
    }
}
