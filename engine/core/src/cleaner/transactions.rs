//! Transactions in a log that is cleaned. Records of aborted ones go, and are the latest of no key;
//! a marker goes once no batch of its transaction is left, and after as long as a tombstone
//! (Kafka's `CleanedTransactionMetadata`).

use std::collections::{BTreeMap, BTreeSet};

use crate::id::{Offset, ProducerId};
use crate::record::BatchHeader;

/// Aborted transactions by producer and marker, with their first records.
pub type AbortedTransactions = BTreeMap<(ProducerId, Offset), Offset>;

/// What a cleaning has left of transactions, as far as it is.
#[derive(Clone, Debug, Default)]
pub struct Left {
    /// Producers of whose transactions batches are left, up to their markers.
    with_records: BTreeSet<ProducerId>,
    /// The markers that are gone.
    pub markers_gone: Vec<Offset>,
    /// The offset after the last expired tombstone or marker that is gone.
    pub purged: Offset,
    /// Whether an expired one was kept for another replica.
    pub has_kept_expired: bool,
}

/// Whether a batch is of an aborted transaction.
pub(super) fn is_aborted(aborted: &AbortedTransactions, batch: &BatchHeader) -> bool {
    if batch.is_control() || !batch.is_transactional() {
        return false;
    }
    let next = aborted.range((batch.producer_id, batch.base_offset)..).next();
    next.is_some_and(|((producer, _), first)| {
        *producer == batch.producer_id && *first <= batch.base_offset
    })
}

impl Left {
    /// The same for the next file.
    #[must_use]
    pub fn carried_on(self) -> Left {
        Left { markers_gone: Vec::new(), ..self }
    }

    /// Something is left of a batch.
    pub(super) fn note(&mut self, batch: &BatchHeader) {
        if batch.is_transactional() && !batch.is_control() {
            self.with_records.insert(batch.producer_id);
        }
    }

    /// A transaction has ended; whether something is left of it.
    pub(super) fn end(&mut self, producer: ProducerId) -> bool {
        self.with_records.remove(&producer)
    }
}
