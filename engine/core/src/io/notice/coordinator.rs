//! Notices about groups and transactions across brokers.

use crate::id::TopicPartition;
use crate::io::peer::PeerFailure;
use crate::metadata::record::BrokerId;

/// A notice about groups and transactions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CoordinatorNotice {
    /// A request to a broker has failed, and the one before it had not.
    PeerFailed(BrokerId, PeerTask, PeerFailure),
    /// A coordinator's write has not reached all in-sync replicas in so many milliseconds.
    WriteTimedOut(TopicPartition, u64),
}

/// The purpose of a request to another broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PeerTask {
    /// Transaction markers for a leader.
    Markers,
    /// Dead letters for the leader of their partition.
    DeadLetters,
    /// Verification with a transaction coordinator.
    Verification,
    /// Requests to a share coordinator.
    ShareState,
}
