//! Refusals of the automatic placement of replicas.

use std::fmt;

use crate::metadata::record::BrokerId;

/// Why a cluster cannot place new partitions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PlacementFault {
    /// `INVALID_REPLICATION_FACTOR`: more replicas than brokers that can take one.
    TooFewBrokers {
        /// The replication factor.
        factor: u16,
        /// The registered brokers with an uncordoned directory.
        brokers: u16,
    },
    /// `INVALID_REPLICATION_FACTOR`: none of those brokers can lead.
    NoActiveBroker,
    /// `POLICY_VIOLATION`: one request places more replicas than this.
    TooManyReplicas(usize),
    /// `POLICY_VIOLATION`: a broker has no memory for its new replicas.
    NoMemory {
        /// The broker.
        broker: BrokerId,
        /// Bytes for its present and new replicas.
        needed: u64,
        /// Its `replica.memory.bytes`.
        limit: u64,
    },
}

impl fmt::Display for PlacementFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            PlacementFault::TooFewBrokers { factor, brokers } => write!(
                f,
                "replication factor {factor} exceeds the {brokers} registered broker(s) with an \
                 uncordoned directory; start more brokers, or lower the replication factor"
            ),
            PlacementFault::NoActiveBroker => {
                write!(f, "all brokers are fenced, shutting down or cordoned; start a broker")
            }
            PlacementFault::NoMemory { broker, needed, limit } => write!(
                f,
                "broker {} would need {} KiB for its replicas and their followers' fetch \
                 sessions, and has {} KiB; raise its replica.memory.bytes, whose default follows \
                 memory.per.core, add brokers, or delete topics",
                broker.0,
                needed >> 10,
                limit >> 10
            ),
            PlacementFault::TooManyReplicas(max) => {
                write!(f, "one request places at most {max} replicas; split it into several")
            }
        }
    }
}
