//! Where a partition is. Its directory is in the metadata. Each shard belongs to one directory, and
//! which of those owns the partition is computed anew at every start: layout on disk does not
//! depend on it.

use std::sync::Arc;

use crate::id::{DirectoryIndex, ShardId, TopicPartition};
use crate::metadata::Image;
use crate::metadata::record::DirectoryId;

/// The shards and directories of a start, and the partitions at one point of the metadata.
#[derive(Clone, Debug)]
pub struct Placement {
    shards: u16,
    directories: Arc<[DirectoryId]>,
    image: Arc<Image>,
}

impl Placement {
    /// Shards go round the directories, of which the first has the metadata.
    ///
    /// # Panics
    /// Unless there is a directory, and a shard for each.
    #[must_use]
    pub fn new(shards: u16, directories: Arc<[DirectoryId]>, image: Arc<Image>) -> Placement {
        assert!((1..=usize::from(shards)).contains(&directories.len()), "{shards} shards");
        Placement { shards, directories, image }
    }

    /// The same at another point of the metadata.
    #[must_use]
    pub fn with(&self, image: Arc<Image>) -> Placement {
        Placement { image, ..self.clone() }
    }

    /// The metadata that it goes by.
    #[must_use]
    pub fn image(&self) -> &Arc<Image> {
        &self.image
    }

    /// The directories in use, by their indexes.
    #[must_use]
    pub fn directories(&self) -> &[DirectoryId] {
        &self.directories
    }

    /// All shards.
    pub fn shards(&self) -> impl ExactSizeIterator<Item = ShardId> + use<> {
        (0..self.shards).map(ShardId)
    }

    /// The shards of a directory.
    pub fn shards_of(&self, of: DirectoryIndex) -> impl ExactSizeIterator<Item = ShardId> + use<> {
        (of.0..self.shards).step_by(self.directories.len()).map(ShardId)
    }

    /// Where a shard has its journal and its partitions.
    #[must_use]
    pub fn directory_of(&self, shard: ShardId) -> DirectoryIndex {
        DirectoryIndex(shard.0 % self.directories.len() as u16)
    }

    /// Where a partition is; `None` if that directory is not in use. Where the metadata name none,
    /// it is their own.
    #[must_use]
    pub fn directory(&self, partition: TopicPartition) -> Option<DirectoryIndex> {
        let Some(id) = self.image.directory(partition) else {
            return Some(DirectoryIndex::METADATA);
        };
        self.directories.iter().position(|other| *other == id).map(|at| DirectoryIndex(at as u16))
    }

    /// Who is asked about a partition. Shard 0 answers for those that are in no directory, since
    /// nobody has newer metadata.
    #[must_use]
    pub fn owner(&self, partition: TopicPartition) -> ShardId {
        if self.directories.len() == 1 {
            return owner(partition, self.shards);
        }
        match self.directory(partition) {
            Some(directory) if self.image.has(partition) => self.owner_in(directory, partition),
            _ => ShardId(0),
        }
    }

    /// Who owns a partition when it is in this directory.
    #[must_use]
    pub fn owner_in(&self, directory: DirectoryIndex, partition: TopicPartition) -> ShardId {
        // Of a topic's partitions a directory has about one in so many.
        let step = self.directories.len() as u16;
        let nth = turn(partition) / u32::from(step) % self.shards_of(directory).len() as u32;
        ShardId(directory.0 + step * nth as u16)
    }
}

/// The owner of a partition among `shards` shards that have one directory.
#[must_use]
pub fn owner(partition: TopicPartition, shards: u16) -> ShardId {
    ShardId((turn(partition) % u32::from(shards.max(1))) as u16)
}

/// A topic's partitions go round the shards, from one that its id chooses; the metadata is the
/// first one's.
fn turn(partition: TopicPartition) -> u32 {
    match partition == TopicPartition::METADATA {
        true => 0,
        false => crc32c::crc32c(&partition.topic.0).wrapping_add(partition.index.0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::{PartitionIndex, TopicId};

    #[test]
    fn partitions_of_a_directory_spread_over_its_shards() {
        for (shards, directories, expected) in [
            (2, 2, &[60, 60][..]),
            (4, 2, &[30, 30, 30, 30]),
            (5, 2, &[20, 30, 20, 30, 20]),
            (4, 3, &[20, 40, 40, 20]),
        ] {
            let ids = (0..directories).map(|id| DirectoryId([id as u8; 16])).collect();
            let placement = Placement::new(shards, ids, Arc::default());
            let mut counts = vec![0; usize::from(shards)];
            for index in (0..120).map(PartitionIndex) {
                let directory = DirectoryIndex(index.0 as u16 % directories);
                let partition = TopicPartition { topic: TopicId([9; 16]), index };
                let owner = placement.owner_in(directory, partition);
                assert_eq!(placement.directory_of(owner), directory);
                counts[usize::from(owner.0)] += 1;
            }
            assert_eq!(counts, expected);
        }
    }

    #[test]
    fn partitions_of_a_topic_spread_evenly() {
        for shards in 1..5 {
            let mut counts = vec![0; usize::from(shards)];
            for index in (0..60).map(PartitionIndex) {
                let partition = TopicPartition { topic: TopicId([9; 16]), index };
                counts[usize::from(owner(partition, shards).0)] += 1;
            }
            assert!(counts.iter().all(|count| *count == 60 / usize::from(shards)), "{counts:?}");
        }
        assert_eq!(owner(TopicPartition::METADATA, 7), ShardId(0));
    }
}
