//! Whether a recovery passes over damage, and which logs that damage affects.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::boot::BootRefusal;
use crate::id::{ShardId, TopicPartition};
use crate::observer::refetch::FetchedMetadata;

/// What a recovery does about damage outside the segments of topics.
#[derive(Clone, Debug)]
pub enum Salvage {
    /// It refuses damage that may have cost records: no controller has the metadata.
    Never,
    /// It refuses all damage, so that the driver fetches the metadata.
    Possible,
    /// It keeps what is intact.
    Now {
        /// They replace the local metadata log.
        metadata: Arc<FetchedMetadata>,
        /// Whether some files of the directory are known to be older copies.
        is_stale: bool,
    },
}

impl Salvage {
    pub(super) fn is_now(&self) -> bool {
        matches!(self, Salvage::Now { .. })
    }
}

/// The damage that a salvage has passed over in one directory.
#[derive(Debug, Default)]
pub(super) struct Harm {
    pub(super) found: Vec<BootRefusal>,
    /// The shards whose journals lack commits.
    pub(super) shards: BTreeSet<ShardId>,
    /// The partitions that may have had entries in those commits, or in a damaged rescue file.
    pub(super) partitions: BTreeSet<TopicPartition>,
    /// Whether any journal may lack commits, and any manifest may be outdated.
    pub(super) is_general: bool,
}

impl Harm {
    /// Whether entries of a partition may be missing. `is_listed`: a manifest has its log.
    pub(super) fn affects(&self, partition: TopicPartition, is_listed: bool) -> bool {
        self.is_general
            || self.partitions.contains(&partition)
            || (!is_listed && !self.shards.is_empty())
    }
}
