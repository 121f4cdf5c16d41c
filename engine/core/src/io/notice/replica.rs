//! Notices about leaders.

use crate::id::TopicPartition;
use crate::io::peer::PeerError;
use crate::metadata::record::BrokerId;

/// A notice about leaders.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReplicaNotice {
    /// The controller has removed lagging followers from an ISR, at the leader's request.
    IsrShrunk {
        /// The partition.
        partition: TopicPartition,
        /// The followers.
        removed: Vec<BrokerId>,
        /// The new ISR.
        isr: Vec<BrokerId>,
        /// The partition's effective `min.insync.replicas`.
        min_isr: u16,
    },
    /// The controller has added a follower to an ISR.
    IsrExpanded {
        /// The partition.
        partition: TopicPartition,
        /// The follower.
        added: BrokerId,
        /// The new ISR.
        isr: Vec<BrokerId>,
    },
    /// The controller has refused a change of an ISR.
    IsrChangeFailed {
        /// The partition.
        partition: TopicPartition,
        /// Its error.
        error: PeerError,
    },
    /// The numbers of the three notices above that were left out to bound their rate.
    MoreIsrChanges {
        /// Of `IsrShrunk`.
        shrinks: u64,
        /// Of `IsrExpanded`.
        expansions: u64,
        /// Of `IsrChangeFailed`.
        failures: u64,
    },
}
