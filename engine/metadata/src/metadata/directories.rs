//! Which directory a partition gets: the one with the fewest, as Kafka's `LogManager.nextLogDirs`.

use crate::id::TopicPartition;
use crate::metadata::command::Cordoned;
use crate::metadata::holds;
use crate::metadata::image::Image;
use crate::metadata::record::{DirectoryId, PartitionChange, Record};

/// Directories that take partitions, with how many they have.
pub(super) struct Directories(Vec<Candidate>);

struct Candidate {
    id: DirectoryId,
    partitions: u64,
    /// A full directory is chosen only when all candidates are full.
    is_full: bool,
}

impl Directories {
    pub(super) fn new(usable: &[DirectoryId], full: &[DirectoryId], image: &Image) -> Directories {
        let count = |id: &DirectoryId| image.directories().get(id).copied().unwrap_or(0);
        let candidate = |id: &DirectoryId| Candidate {
            id: *id,
            partitions: count(id),
            is_full: full.contains(id),
        };
        Directories(usable.iter().map(candidate).collect())
    }

    pub(super) fn avoid(&mut self, cordoned: &Cordoned) {
        self.0.retain(|one| matches!(cordoned, Cordoned::Only(ids) if !ids.contains(&one.id)));
    }

    fn choose(&mut self) -> Option<DirectoryId> {
        let chosen = self.0.iter_mut().min_by_key(|one| (one.is_full, one.partitions))?;
        chosen.partitions += 1;
        Some(chosen.id)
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
            let mut change = PartitionChange { directories, ..PartitionChange::of(topic, index) };
            // Without a target the partition has lost its directory, and starts empty.
            if to.is_none() {
                holds::mark(image, &mut change);
            }
            Record::PartitionChange(change)
        });
        records.collect()
    }
}
