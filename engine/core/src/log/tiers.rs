//! The two starts of a tiered log. The watermarks have the *local start*. The *tiered start* is
//! the log start offset that clients and followers see; only the store has the records between.
//! A new start counts once the manifest has it.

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

    /// The durable tiered start; `None` if the log was never tiered, or has lost that start.
    #[must_use]
    pub fn tiered_start(&self) -> Option<Offset> {
        self.tiered_start
    }

    /// The tiered start once the pending changes are recorded.
    #[must_use]
    pub fn pending_tiered_start(&self) -> Option<Offset> {
        self.tiered_start.max(self.next_start.tiered)
    }

    /// The first offset on this broker's disk.
    #[must_use]
    pub fn local_start(&self) -> Offset {
        self.watermarks.log_start()
    }

    /// The log start offset; `None` while only the store or the leader can tell it.
    #[must_use]
    pub fn known_start(&self) -> Option<Offset> {
        let local = self.local_start();
        let is_whole = local == Offset::ZERO || !self.config.tiering.is_enabled;
        self.tiered_start.or(is_whole.then_some(local))
    }

    /// The log start offset for responses: 0 while it is unknown.
    #[must_use]
    pub fn log_start(&self) -> Offset {
        self.known_start().unwrap_or(Offset::ZERO)
    }

    /// The log start offset for the leader. An unknown start will never be below the store's.
    #[must_use]
    pub fn reported_start(&self) -> Offset {
        self.known_start().unwrap_or(self.next_start.of_store.min(self.local_start()))
    }

    /// The highest deletion that an unknown start has ignored.
    #[must_use]
    pub fn asked_start(&self) -> Offset {
        self.next_start.of_leader
    }

    /// Whether the log may have records below its local start.
    #[must_use]
    pub fn has_remote(&self) -> bool {
        self.log_start() < self.local_start()
    }

    /// Why an offset outside the local log is not read from it.
    pub(super) fn refusal(&self, offset: Offset) -> ReadError {
        match self.known_start() {
            _ if !(self.log_start()..self.local_start()).contains(&offset) => self.out_of_range(),
            Some(_) => ReadError::Remote,
            None => ReadError::OffsetNotAvailable,
        }
    }

    /// The offset back to which the log keeps its leader epochs.
    pub(super) fn epochs_from(&self) -> Offset {
        let local = self.local_start();
        self.tiered_start.or(self.next_start.tiered).map_or(local, |start| start.min(local))
    }

    /// The log without a record, from an offset that is at most its leader's log start. The store
    /// may never hear of that start, if this replica is the next leader.
    #[must_use]
    pub fn dropped(&self, start: Offset) -> LogImage {
        let is_tiered = self.config.tiering.is_enabled && start > Offset::ZERO;
        LogImage { tiered_start: is_tiered.then_some(start), ..self.starting_at(start) }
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

    /// Takes the log start offset and the earlier epochs from the store. A known start only rises.
    pub fn set_tiered_start(&mut self, start: Offset, epochs: &[(LeaderEpoch, Offset)]) {
        let (local, pending) = (self.watermarks.log_start(), self.pending_start());
        // A deletion from before the log was tiered has no copy in the store.
        let known = self.pending_tiered_start().or((pending > local).then_some(pending));
        let start = known.map_or(start, |known| known.max(start));
        self.next_start.tiered = Some(start);
        self.delete_before(start);
        if start < local && self.epochs.at(start).is_none() {
            self.epochs.prepend(epochs, local);
            self.epochs.trim_before(start);
            self.next_start.has_earlier_epochs |= self.epochs.at(start).is_some();
        }
    }

    /// Deletes the records below an offset from both tiers. An unknown start stays unknown unless
    /// the offset reaches the local start.
    pub fn raise_start(&mut self, offset: Offset) {
        let is_learned = self.config.tiering.is_enabled && offset >= self.pending_start();
        let known = self.pending_tiered_start();
        if known.is_some() || is_learned {
            self.next_start.tiered = known.max(Some(offset));
        } else if self.config.tiering.is_enabled {
            self.next_start.of_leader = self.next_start.of_leader.max(offset);
        }
        self.delete_before(offset);
    }

    /// Notes the start of a store that does not reach the local start yet.
    pub fn note_stored_start(&mut self, start: Offset) {
        self.next_start.of_store = start;
    }

    /// Deletes the local copy of the records below an offset, if the log has a tiered start.
    pub fn delete_local(&mut self, offset: Offset) {
        if self.pending_tiered_start().is_some() {
            self.delete_before(offset);
        }
    }
}
