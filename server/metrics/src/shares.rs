//! What the request handlers count of share groups.

use std::sync::atomic::AtomicU64;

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
