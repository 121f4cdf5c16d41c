//! The memory that transactional ids take, and its limit.

use crate::metadata::name::TRANSACTION_STATE;
use crate::transaction::coordinator::{Held, TransactionCoordinator};
use crate::transaction::state::{PartitionName, Transaction, TransactionalId};

/// Bytes that a shared string takes beside its text: reference counts and the allocator's header.
const STRING_OVERHEAD: usize = 32;

/// An estimate of the bytes that an id takes. The nodes of a B-tree may be half empty.
pub(super) fn weight(id: &TransactionalId, transaction: &Transaction) -> u64 {
    let entry = |size: usize, text: &str| 2 * size + STRING_OVERHEAD + text.len();
    let partitions = transaction.partitions.iter();
    let partitions = partitions.map(|(topic, _)| entry(size_of::<PartitionName>(), topic));
    (entry(size_of::<(TransactionalId, Held)>(), &id.0) + partitions.sum::<usize>()) as u64
}

impl TransactionCoordinator {
    /// Charges an id for the state that is about to replace its present one; `None` removes it.
    pub(super) fn charge(&mut self, id: &TransactionalId, to: Option<&Transaction>) {
        self.charged += to.map_or(0, |to| weight(id, to));
        self.charged -= self.held.get(id).map_or(0, |held| weight(id, &held.transaction));
    }

    /// The bytes from which this coordinator refuses new ids. Ids are hashed to the partitions of
    /// `__transaction_state`, so each gets an equal share. Known ids are never refused.
    pub(super) fn memory_share(&self) -> u64 {
        let partitions = self.image.topic(TRANSACTION_STATE).map_or(1, |topic| topic.partitions);
        self.settings.memory_bytes / u64::from(partitions.max(1))
    }
}
