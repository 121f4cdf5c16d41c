//! The part of a heartbeat that tells Corelog's controllers which replicas should not lead, and
//! how many fit.

use std::collections::BTreeSet;

use crate::id::TopicPartition;
use crate::metadata::record::BrokerId;

/// One broker's report. Every heartbeat repeats it, so the controller stores none of it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Fitness {
    /// The partitions that the broker should lead only if no other replica can.
    pub declined: BTreeSet<TopicPartition>,
    /// Whether that holds for all its partitions, because they are too many to list.
    pub declines_all: bool,
    /// The brokers that fail its probes, or have failed them lately.
    pub unreachable: BTreeSet<BrokerId>,
    /// The unreachable brokers for which its followers are waiting now.
    pub stalled: BTreeSet<BrokerId>,
    /// Its `replica.memory.bytes`; `None` from Apache's brokers and earlier releases.
    pub replica_memory: Option<u64>,
}
