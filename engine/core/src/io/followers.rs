//! Facts about the followers of a shard, for metrics.

/// The followers of one shard. Counters start with the process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FollowerFacts {
    /// Partitions that the shard follows.
    pub partitions: u64,
    /// Those that have had a fault, and no progress since.
    pub failed: u64,
    /// The most offsets by which a follower is below its leader's high watermark.
    pub max_lag: u64,
    /// Leaders to which the last request has failed.
    pub unreachable_leaders: u64,
    /// Fetch requests sent.
    pub requests: u64,
    /// Bytes of batches received.
    pub fetched_bytes: u64,
    /// Logs truncated, or restarted at the leader's log start offset.
    pub truncations: u64,
}
