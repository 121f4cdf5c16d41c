//! The disk space that a directory reserves for records that are not in a segment yet.

use std::path::Path;

use corelog_core::id::DirectoryIndex;

use crate::settings::{Settings, ShardSettings};

/// The dirty memory of a directory's shards together.
pub(crate) fn dirty_bytes(shards: &[ShardSettings], directory: DirectoryIndex) -> u64 {
    let own = shards.iter().filter(|shard| shard.directory == directory);
    own.map(|shard| shard.memory.dirty_bytes).sum()
}

impl Settings {
    /// The same before recovery, assuming that all directories are usable. A directory that is not
    /// among them has no shard.
    pub(super) fn dirty_bytes_at(&self, path: &Path) -> u64 {
        let index = self.data_dirs.iter().position(|directory| directory == path);
        index.map_or(0, |at| dirty_bytes(&self.shards(&self.data_dirs), DirectoryIndex(at as u16)))
    }
}
