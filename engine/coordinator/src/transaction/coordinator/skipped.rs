//! Producers whose later epochs may have been in damaged records that the operator has dropped.
//! The epoch after the stored one may have been given out already, and partitions would fence it.
//! So the next client of such a transactional id gets a new producer id.

use crate::id::ProducerId;
use crate::transaction::coordinator::TransactionCoordinator;

/// A bound stands for the producers, since a new producer id harms no other transactional id.
#[derive(Debug, Default)]
pub(super) struct StaleProducers {
    highest_read: Option<ProducerId>,
    highest_stale: Option<ProducerId>,
}

impl StaleProducers {
    pub(super) fn note_read(&mut self, producer: ProducerId) {
        self.highest_read = self.highest_read.max(Some(producer));
    }

    pub(super) fn may_have(&self, producer: ProducerId) -> bool {
        Some(producer) <= self.highest_stale
    }
}

impl TransactionCoordinator {
    /// The load passes damaged offsets that the operator has dropped.
    pub fn skipped(&mut self) {
        self.stale.highest_stale = self.stale.highest_read;
    }
}
