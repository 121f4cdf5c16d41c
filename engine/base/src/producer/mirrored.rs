//! The open transactions that a mirror has copied. No coordinator of this cluster knows them.

use bytes::Bytes;

use super::Producers;
use crate::id::{Offset, ProducerId, Timestamp};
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

    /// Forgets the mirrored transactions whose records are all below the log start offset. A
    /// replica that has restarted there does not know them, so as the leader it aborts none.
    pub fn forget_deleted_mirrored(&mut self, log_start: Offset) {
        let early = self.transactions.all_open().take_while(|(first, _)| *first < log_start);
        let deleted = early.filter(|(_, id)| {
            let newest = self.entries[id].newest();
            id.is_mirrored() && newest.is_some_and(|newest| newest.last_offset < log_start)
        });
        for (first, id) in Vec::from_iter(deleted) {
            self.transactions.end(first);
            self.forget(id);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::{ProducerEpoch, TopicPartition};
    use crate::position::Position;
    use crate::record::batch::Attributes;

    #[test]
    fn a_mirrored_transaction_is_forgotten_with_its_last_record() {
        let (local, mirrored) = (ProducerId(1), ProducerId(1).mirrored());
        // The transaction has records at 2 and 5.
        for (id, log_start, stays) in
            [(mirrored, 2, true), (mirrored, 5, true), (mirrored, 6, false), (local, 6, true)]
        {
            let (mut live, mut recovered) = (Producers::new(9), Producers::new(9));
            let marker = Marker { end: TransactionEnd::Aborted, coordinator_epoch: 0 };
            let (header, _) = marker.batch(id, ProducerEpoch(0), Timestamp(1));
            let attributes = Attributes(0).transactional();
            for base_offset in [Offset(2), Offset(5)] {
                let header = BatchHeader { base_offset, attributes, ..header };
                live.append(&header, None, Position::default());
            }
            recovered.apply(&live.take_dirty(Offset(6))).expect("a snapshot");
            live.forget_deleted_mirrored(Offset(log_start));
            recovered.apply(&live.take_dirty(Offset(6))).expect("a snapshot");
            for producers in [live, recovered] {
                producers.check_all(TopicPartition::default(), Offset(6));
                assert_eq!(producers.oldest_open().is_some(), stays, "{id:?} from {log_start}");
            }
        }
    }
}
