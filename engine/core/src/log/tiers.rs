//! The two starts of a log. The watermarks have the *local start*. Clients and followers see the
//! *log start*, and only the store has the records between. Both only rise until the log is
//! replaced, and a new start counts once the manifest has it.

use crate::id::{LeaderEpoch, Offset};
use crate::log::{Epochs, Log, LogImage, ReadError};
use crate::producer::Producers;

/// The state with which a log restarts at the end of an object.
#[derive(Clone, Debug)]
pub struct RestartState {
    /// The log start offset.
    pub start: Offset,
    /// The object's end: the new local start and log end offset.
    pub end: Offset,
    /// The first offset of each leader epoch. Epochs outside `start..end` are ignored.
    pub epochs: Vec<(LeaderEpoch, Offset)>,
    /// The producers at `end`. The positions of their open transactions are never used.
    pub producers: Producers,
    /// Whether the local records are kept aside even if their epochs are those of the store.
    pub keeps_records: bool,
}

impl Log {
    /// Whether tiering is on, or the store still has a part of the log.
    #[must_use]
    pub fn is_tiered(&self) -> bool {
        self.config.tiering.is_enabled
            || self.pending_tiered_start().is_some_and(|start| start < self.pending_start())
    }

    /// The log start offset.
    #[must_use]
    pub fn log_start(&self) -> Offset {
        self.tiered_start.unwrap_or(self.local_start())
    }

    /// The first offset on this broker's disk.
    #[must_use]
    pub fn local_start(&self) -> Offset {
        self.watermarks.log_start()
    }

    /// Whether the log has records below its local start.
    #[must_use]
    pub fn has_remote(&self) -> bool {
        self.log_start() < self.local_start()
    }

    /// Whether the leader epochs of those records have yet to come from the store, as after a
    /// rescan. The log start may then be too low, so they are not served.
    #[must_use]
    pub fn lacks_epochs(&self) -> bool {
        self.has_remote() && self.epochs.at(self.local_start().plus(-1)).is_none()
    }

    /// Why an offset outside the local log is not read from it.
    pub(super) fn refusal(&self, offset: Offset) -> ReadError {
        if !(self.log_start()..self.local_start()).contains(&offset) {
            self.out_of_range()
        } else if self.lacks_epochs() {
            ReadError::OffsetNotAvailable
        } else {
            ReadError::Remote
        }
    }

    /// The log after a restart, and whether its present records must be kept aside.
    #[must_use]
    pub fn restarted(&self, restart_state: &RestartState) -> (LogImage, bool) {
        let start = restart_state.start.max(self.log_start()).min(restart_state.end);
        let mut epochs = Epochs::default();
        epochs.prepend(&restart_state.epochs, restart_state.end);
        epochs.trim_before(start);
        epochs.end_at(restart_state.end);
        let end = self.watermarks.end().offset;
        let last = Offset(end.0 - 1);
        let differs =
            end > restart_state.end || end > start && epochs.at(last) != self.epochs.at(last);
        let (tiered_start, producers) = (Some(start), restart_state.producers.clone());
        let image =
            LogImage { tiered_start, epochs, producers, ..self.starting_at(restart_state.end) };
        (image, differs || restart_state.keeps_records)
    }

    /// Takes the epochs below the local start from the store, if the log lacks them.
    pub fn add_earlier_epochs(&mut self, start: Offset, epochs: &[(LeaderEpoch, Offset)]) {
        if let Some(((first, _), later)) = epochs.split_first().filter(|_| self.lacks_epochs()) {
            // The store's first batch may begin after its start.
            self.epochs.prepend(&[&[(*first, start)], later].concat(), self.local_start());
            self.epochs.trim_before(self.log_start());
            self.next_start.has_earlier_epochs = true;
        }
    }

    /// Deletes the local copy of the records below an offset.
    pub fn delete_local(&mut self, offset: Offset) {
        self.next_start.tiered = self.pending_tiered_start().or(Some(self.pending_start()));
        self.next_start.wanted = self.next_start.wanted.max(offset);
    }
}
