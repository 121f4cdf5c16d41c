//! The permission for a batch to open a transaction on a partition (KIP-890).
//!
//! The leader takes a [`Guard`] from the log, and then asks the transaction's coordinator. If the
//! producer has got a marker since, or the leader epoch has changed, the response may be about a
//! transaction that has ended here, and the batch would open one that nobody ends.

use super::Producers;
use crate::id::{LeaderEpoch, Offset, ProducerEpoch, ProducerId};

/// The state of a log before the coordinator was asked (Kafka's `VerificationGuard`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Guard {
    /// The leader epoch.
    pub epoch: LeaderEpoch,
    /// The log end offset.
    pub end: Offset,
}

/// The result of asking the coordinator whether a partition is in a transaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Verification {
    /// It was not asked: the batch can only continue an open transaction.
    #[default]
    Unasked,
    /// The partition was in the transaction after this guard was taken.
    Passed(Guard),
    /// It could not be asked: the batch is refused, and its producer retries.
    PutOff,
    /// It has refused.
    Failed(Unverified),
}

/// Why a coordinator refuses a write to a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unverified {
    /// The partition was not added to the transaction.
    NotAdded,
    /// The producer has a later epoch.
    Fenced,
    /// The transactional id has another producer, or none.
    UnknownProducer,
    /// The previous transaction is still ending.
    Concurrent,
    /// Any other error.
    Unknown,
}

/// The transaction protocol's part in the decision about a batch or a marker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Decision {
    /// Set by the leader.
    pub verification: Verification,
    /// Whether each transaction has an epoch of its own (KIP-890): its records begin with sequence
    /// 0 and add their partitions, and its marker has a later epoch than they have.
    pub raises_epoch: bool,
    /// Of a marker: whether a later coordinator may exist, which fences it. Only a single node's
    /// own coordinator has none.
    pub is_foreign: bool,
}

impl Decision {
    /// Lets a batch open a transaction without a coordinator. For tests.
    #[must_use]
    pub fn trusted() -> Decision {
        let guard = Guard { epoch: LeaderEpoch(i32::MAX), end: Offset(i64::MAX) };
        Decision { verification: Verification::Passed(guard), ..Decision::default() }
    }
}

impl Producers {
    /// Whether the producer has an open transaction in this epoch, and so needs no guard.
    #[must_use]
    pub fn is_in_transaction(&self, id: ProducerId, epoch: ProducerEpoch) -> bool {
        self.entries.get(&id).is_some_and(|entry| entry.open().is_some() && entry.epoch() == epoch)
    }

    /// Whether the guard still holds in leader epoch `leader`: the producer has got no marker, and
    /// written nothing, since it was taken.
    #[must_use]
    pub fn honours(&self, guard: Guard, id: ProducerId, leader: LeaderEpoch) -> bool {
        let is_unchanged = self.entry(id).is_none_or(|one| one.latest().offset < guard.end);
        is_unchanged && leader <= guard.epoch
    }
}
