//! The memory that transactional ids take, and its limit.

use crate::limits::Limit;
use crate::metadata::name::TRANSACTION_STATE;
use crate::transaction::coordinator::{Held, Then, TransactionCoordinator, Turn};
use crate::transaction::request::Asker;
use crate::transaction::state::{PartitionName, Transaction, TransactionError, TransactionalId};

/// Bytes that a shared string takes beside its text: reference counts and the allocator's header.
const STRING_OVERHEAD: usize = 32;

/// An estimate of the bytes that an id takes. The nodes of a B-tree may be half empty.
pub(super) fn weight(id: &TransactionalId, transaction: &Transaction) -> u64 {
    entry(size_of::<(TransactionalId, Held)>(), &id.0) + partition_weight(transaction)
}

/// The part of [`weight`] that ends with the transaction.
pub(super) fn partition_weight(transaction: &Transaction) -> u64 {
    transaction.partitions.iter().map(|(topic, _)| entry(size_of::<PartitionName>(), topic)).sum()
}

fn entry(size: usize, text: &str) -> u64 {
    (2 * size + STRING_OVERHEAD + text.len()) as u64
}

impl TransactionCoordinator {
    /// Charges an id for the state that is about to replace its present one; `None` removes it.
    pub(super) fn charge(&mut self, id: &TransactionalId, to: Option<&Transaction>) {
        self.charged += to.map_or(0, |to| weight(id, to));
        self.partition_bytes += to.map_or(0, partition_weight);
        if let Some(held) = self.held.get(id) {
            self.charged -= weight(id, &held.transaction);
            self.partition_bytes -= partition_weight(&held.transaction);
        }
    }

    /// Refuses more partitions for a transaction while those of the others take a share. Idle ids
    /// do not count, so the refusal lasts only until other transactions end or time out.
    pub(super) fn check_growth(
        &self,
        transaction: &Transaction,
        turn: &mut Turn,
    ) -> Result<(), TransactionError> {
        if self.partition_bytes - partition_weight(transaction) < self.memory_share() {
            return Ok(());
        }
        turn.output.limits.push(Limit::TransactionalIds(self.memory_share()));
        Err(TransactionError::NotAvailable)
    }

    /// Drops the requests up to this asker's that wait for a batch, or for a prepared end.
    pub fn drop_requests(&mut self, last: Asker) {
        for batch in &mut self.in_flight {
            batch.then.retain(|then| match then {
                Then::Answer(asker, ..) => *asker > last,
                Then::Mark(id) => {
                    let held = self.held.get_mut(id).expect("an ending transaction keeps its id");
                    held.ending.waiting.retain(|(asker, _)| *asker > last);
                    true
                }
            });
        }
    }

    /// The number of requests that wait behind batches. For tests.
    pub fn requests_behind_batches(&self) -> usize {
        let requests = |then: &Then| match then {
            Then::Answer(..) => 1,
            Then::Mark(id) => self.held[id].ending.waiting.len(),
        };
        self.in_flight.iter().flat_map(|batch| &batch.then).map(requests).sum()
    }

    /// The bytes from which this coordinator refuses new ids. Ids are hashed to the partitions of
    /// `__transaction_state`, so each gets an equal share.
    pub(super) fn memory_share(&self) -> u64 {
        let partitions = self.image.topic(TRANSACTION_STATE).map_or(1, |topic| topic.partitions);
        self.settings.memory_bytes / u64::from(partitions.max(1))
    }
}
