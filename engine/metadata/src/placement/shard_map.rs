//! The core and the data directory of each shard, fixed for one start.

use std::sync::Arc;

use crate::id::{DirectoryIndex, ShardId};

/// The core and the directory of each shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShardMap {
    /// By shard id.
    shards: Vec<(u16, DirectoryIndex)>,
    /// By directory index; each list is ascending.
    by_directory: Vec<Arc<[ShardId]>>,
    dedicated: Option<DirectoryIndex>,
}

impl ShardMap {
    /// The map with these pairs of CPU number and directory, in the order of the shard ids.
    ///
    /// # Panics
    /// Unless shard 0 is in the metadata directory and each of the `directories` has a shard.
    #[must_use]
    pub fn new(shards: Vec<(u16, DirectoryIndex)>, directories: usize) -> ShardMap {
        let first = shards.first().map(|(_, directory)| *directory);
        assert_eq!(first, Some(DirectoryIndex::METADATA), "the directory of shard 0");
        let mut lists = vec![Vec::new(); directories];
        for (id, (_, directory)) in shards.iter().enumerate() {
            lists[usize::from(directory.0)].push(ShardId(id as u16));
        }
        assert!(lists.iter().all(|list| !list.is_empty()), "a directory has no shard: {lists:?}");
        ShardMap {
            shards,
            by_directory: lists.into_iter().map(Arc::from).collect(),
            dedicated: None,
        }
    }

    /// The same with a directory that is only for the metadata.
    #[must_use]
    pub fn with_dedicated(self, dedicated: Option<DirectoryIndex>) -> ShardMap {
        ShardMap { dedicated, ..self }
    }

    pub(super) fn dedicated(&self) -> Option<DirectoryIndex> {
        self.dedicated
    }

    /// Shard n is on core n, and the shards go round the directories.
    ///
    /// # Panics
    /// Unless there is a directory, and a shard for each.
    #[must_use]
    pub fn round_robin(shards: u16, directories: usize) -> ShardMap {
        assert!((1..=usize::from(shards)).contains(&directories), "{shards} shards");
        let pairs = (0..shards).map(|id| (id, DirectoryIndex(id % directories as u16)));
        ShardMap::new(pairs.collect(), directories)
    }

    /// The number of shards.
    #[must_use]
    pub fn shards(&self) -> u16 {
        self.shards.len() as u16
    }

    /// The number of directories.
    #[must_use]
    pub fn directories(&self) -> usize {
        self.by_directory.len()
    }

    /// The CPU number of a shard. Several shards may share one.
    #[must_use]
    pub fn core_of(&self, shard: ShardId) -> u16 {
        self.shards[usize::from(shard.0)].0
    }

    /// The directory of a shard's journal and partitions.
    #[must_use]
    pub fn directory_of(&self, shard: ShardId) -> DirectoryIndex {
        self.shards[usize::from(shard.0)].1
    }

    /// The shards of a directory: ascending, and at least one.
    #[must_use]
    pub fn shards_of(&self, directory: DirectoryIndex) -> &Arc<[ShardId]> {
        &self.by_directory[usize::from(directory.0)]
    }
}
