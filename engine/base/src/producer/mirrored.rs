//! The open transactions that a mirror has copied. No coordinator of this cluster knows them.

use bytes::Bytes;

use super::Producers;
use crate::id::{ProducerId, Timestamp};
use crate::record::{BatchHeader, Marker, TransactionEnd};

impl Producers {
    /// Whether the producer has an open transaction, in any epoch.
    #[must_use]
    pub fn has_open(&self, id: ProducerId) -> bool {
        self.entries.get(&id).is_some_and(|entry| entry.open().is_some())
    }

    /// Whether a mirrored producer has an open transaction.
    #[must_use]
    #[inline]
    pub fn has_mirrored_open(&self) -> bool {
        self.transactions.has_mirrored()
    }

    /// The markers that abort those transactions, the oldest first. Each has its producer's latest
    /// epochs, so no marker is fenced.
    pub fn mirrored_aborts(&self, now: Timestamp) -> impl Iterator<Item = (BatchHeader, Bytes)> {
        self.transactions.all_open().filter(|(_, id)| id.is_mirrored()).map(move |(_, id)| {
            let entry = &self.entries[&id];
            let coordinator_epoch = entry.coordinator_epoch().max(0);
            Marker { end: TransactionEnd::Aborted, coordinator_epoch }.batch(id, entry.epoch(), now)
        })
    }
}
