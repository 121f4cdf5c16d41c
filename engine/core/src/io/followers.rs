//! Facts about the followers of a shard, for metrics.

use crate::finding::Findings;
use crate::id::{DirectoryIndex, Offset};
use crate::io::disk::Intake;
use crate::io::report::AutopilotFacts;
use crate::io::share::ShareCounts;
use crate::metadata::image::Address;

/// The part of one shard in a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterFacts {
    /// The findings of the shard, also on a single node.
    pub findings: Findings,
    /// Its disk, also on a single node.
    pub disk: DiskFacts,
    /// Its followers.
    pub followers: FollowerFacts,
    /// Its share-partitions, also on a single node.
    pub shares: ShareCounts,
    /// Dead letters that it has written since the start.
    pub dead_letters: u64,
    /// The active controller, if it is known. Only shard 0 of a cluster's broker knows it.
    pub controller: Option<Address>,
    /// The offset of the last metadata record that every shard has applied; likewise.
    pub metadata_offset: Option<Offset>,
    /// Only from shard 0, also on a single node.
    pub autopilot: Option<AutopilotFacts>,
}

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

/// What a shard knows of the space in its data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskFacts {
    /// The shard's directory.
    pub directory: DirectoryIndex,
    /// Whether producers are refused.
    pub intake: Intake,
    /// Producers are refused while fewer bytes than these are free.
    pub reserved_bytes: u64,
}
