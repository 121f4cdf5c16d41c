//! Which directory a partition gets: the one with the fewest of its topic, and among those the one
//! with the fewest in all.

use std::collections::BTreeMap;

use crate::id::{TopicId, TopicPartition};
use crate::metadata::command::Cordoned;
use crate::metadata::holds;
use crate::metadata::image::Image;
use crate::metadata::record::{DirectoryId, HoldReason, LeaderRecovery, PartitionChange, Record};

/// Directories that take partitions, with how many they have.
pub(super) struct Directories {
    candidates: Vec<Candidate>,
    /// For each topic that has got a directory, its partitions in each candidate.
    topics: BTreeMap<TopicId, Vec<u64>>,
}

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
        Directories { candidates: usable.iter().map(candidate).collect(), topics: BTreeMap::new() }
    }

    pub(super) fn avoid(&mut self, cordoned: &Cordoned) {
        self.candidates
            .retain(|one| matches!(cordoned, Cordoned::Only(ids) if !ids.contains(&one.id)));
    }

    fn choose(&mut self, topic: TopicId, image: &Image) -> Option<DirectoryId> {
        let counts = self.topics.entry(topic).or_insert_with(|| {
            let mut counts = vec![0; self.candidates.len()];
            let known = image.topic_by_id(topic).into_iter();
            for id in known.flat_map(|it| it.partitions_from(0).map(|one| it.directory(one.index)))
            {
                let at = self.candidates.iter().position(|one| Some(one.id) == id);
                at.into_iter().for_each(|at| counts[at] += 1);
            }
            counts
        });
        let all = self.candidates.iter_mut().zip(counts);
        let (chosen, count) =
            all.min_by_key(|(one, count)| (one.is_full, **count, one.partitions))?;
        *count += 1;
        chosen.partitions += 1;
        Some(chosen.id)
    }

    /// Spreads the partitions that these records create.
    pub(super) fn spread(&mut self, records: &mut [Record], image: &Image) {
        for record in records {
            if let Record::Partition(partition) = record
                && let Some(directory) = self.choose(partition.topic, image)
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
            let directories =
                to.or_else(|| self.choose(topic, image)).map(|directory| vec![directory]);
            let mut change = PartitionChange { directories, ..PartitionChange::of(topic, index) };
            // Without a target the partition has lost its directory, and starts empty.
            if to.is_none() {
                holds::mark(image, &mut change, LeaderRecovery::Held(HoldReason::LostFiles));
            }
            Record::PartitionChange(change)
        });
        records.collect()
    }
}
