//! The items of requests between transaction coordinators and leaders.

use crate::id::{ProducerEpoch, ProducerId};
use crate::record::TransactionEnd;
use crate::transaction::state::{PartitionName, TransactionalId};

/// The marker of a transaction, for the partitions that one broker leads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemoteMarker {
    /// The producer.
    pub producer: ProducerId,
    /// The epoch in the marker.
    pub epoch: ProducerEpoch,
    /// Commit or abort.
    pub end: TransactionEnd,
    /// The leader epoch of the coordinator's partition.
    pub coordinator_epoch: i32,
    /// The transaction's `transaction.version`.
    pub transaction_version: i8,
    /// The partitions.
    pub partitions: Vec<PartitionName>,
}

/// Partitions that a leader verifies in a transaction, or adds to it. A request names a
/// transactional id at most once.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemoteAdd {
    /// The transactional id.
    pub id: TransactionalId,
    /// The producer.
    pub producer: ProducerId,
    /// Its epoch.
    pub epoch: ProducerEpoch,
    /// Whether the coordinator only verifies.
    pub verifies_only: bool,
    /// The partitions.
    pub partitions: Vec<PartitionName>,
}
