//! Which directory a partition gets: the one with the fewest, as Kafka's `LogManager.nextLogDirs`.

use crate::id::TopicPartition;
use crate::metadata::command::Cordoned;
use crate::metadata::image::Image;
use crate::metadata::record::{DirectoryId, PartitionChange, Record};

/// Directories that take partitions, with how many they have.
pub(super) struct Directories(Vec<(DirectoryId, u64)>);

impl Directories {
    pub(super) fn new(usable: &[DirectoryId], image: &Image) -> Directories {
        let count = |id| image.directories().get(id).copied().unwrap_or(0);
        Directories(usable.iter().map(|id| (*id, count(id))).collect())
    }

    pub(super) fn avoid(&mut self, cordoned: &Cordoned) {
        self.0.retain(|(id, _)| matches!(cordoned, Cordoned::Only(ids) if !ids.contains(id)));
    }

    fn choose(&mut self) -> Option<DirectoryId> {
        let (id, count) = self.0.iter_mut().min_by_key(|(_, count)| *count)?;
        *count += 1;
        Some(*id)
    }

    /// Spreads the partitions that these records create.
    pub(super) fn spread(&mut self, records: &mut [Record]) {
        for record in records {
            if let Record::Partition(partition) = record
                && let Some(directory) = self.choose()
            {
                partition.directories.fill(directory);
            }
        }
    }

    /// The records that put partitions into other directories.
    pub(super) fn assign(
        &mut self,
        image: &Image,
        wanted: &[(TopicPartition, Option<DirectoryId>)],
    ) -> Vec<Record> {
        let existing = wanted.iter().filter(|(partition, _)| image.has(*partition));
        let records = existing.map(|&(TopicPartition { topic, index }, to)| {
            let directories = to.or_else(|| self.choose()).map(|directory| vec![directory]);
            Record::PartitionChange(PartitionChange {
                directories,
                ..PartitionChange::of(topic, index)
            })
        });
        records.collect()
    }
}
