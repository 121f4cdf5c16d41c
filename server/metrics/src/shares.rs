//! What the request handlers and the engine count of share groups.

use std::sync::atomic::AtomicU64;

use corelog_core::io::followers::ClusterFacts;

/// Open share sessions, on all shards.
pub static SESSIONS: AtomicU64 = AtomicU64::new(0);

/// The partitions in those sessions.
pub static SESSION_PARTITIONS: AtomicU64 = AtomicU64::new(0);

/// The acknowledge types, in the order of Kafka's numbers.
pub(crate) const ACKNOWLEDGE_TYPES: [&str; 5] = ["gap", "accept", "release", "reject", "renew"];

/// Acknowledged records, indexed by acknowledge type.
pub type Acknowledged = [u64; ACKNOWLEDGE_TYPES.len()];

/// The records that one shard's connections have been sent, and have acknowledged.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ShareTotals {
    pub(crate) delivered: u64,
    pub(crate) redelivered: u64,
    pub(crate) acknowledged: Acknowledged,
}

/// The share-partitions that the broker leads.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct QueueTotals {
    pub(crate) loaded: u64,
    pub(crate) expired: u64,
    pub(crate) writes: u64,
    pub(crate) failed_writes: u64,
    pub(crate) dead_letters: u64,
    pub(crate) dropped_dead_letters: u64,
}

impl QueueTotals {
    /// Adds those of one shard.
    pub(crate) fn add(&mut self, facts: &ClusterFacts) {
        self.loaded += facts.shares.partitions;
        self.expired += facts.shares.expired;
        self.writes += facts.shares.writes;
        self.failed_writes += facts.shares.failed_writes;
        self.dead_letters += facts.dead_letters;
        self.dropped_dead_letters += facts.dropped_dead_letters;
    }
}
