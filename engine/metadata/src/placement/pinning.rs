//! The owner of a partition while topics are pinned to cores (docs/design/placement.md).

use crate::id::{DirectoryIndex, ShardId, TopicPartition};
use crate::metadata::image::CoreSet;
use crate::placement::{Placement, turn};

impl Placement {
    /// The shard that owns a partition when it is in this directory.
    #[must_use]
    pub fn owner_in(&self, directory: DirectoryIndex, partition: TopicPartition) -> ShardId {
        let (default, pins) = (self.default_owner_in(directory, partition), self.image.pins());
        if pins.is_empty() || partition == TopicPartition::METADATA {
            return default;
        }
        let pinned = pins.of(partition.topic).and_then(|cores| {
            let count = self.shards_on(directory, cores).count();
            self.shards_on(directory, cores).nth(spread(partition, count, self.map.spread())?)
        });
        if let Some(shard) = pinned {
            return shard;
        }
        let is_free = |shard: &ShardId| !pins.reserved().contains(self.core_of(*shard));
        if is_free(&default) {
            return default;
        }
        // Rendezvous hashing: a further pin moves only the partitions on its own cores.
        let turn = turn(partition);
        let free = self.map.shards_of(directory).iter().copied().filter(is_free);
        free.max_by_key(|shard| weight(turn, *shard)).unwrap_or(default)
    }

    /// The shards of a directory that run on one of these cores.
    pub fn shards_on(
        &self,
        directory: DirectoryIndex,
        cores: &CoreSet,
    ) -> impl Iterator<Item = ShardId> {
        let shards = self.map.shards_of(directory).iter().copied();
        shards.filter(move |shard| cores.contains(self.core_of(*shard)))
    }
}

/// The position of a partition among `shards` shards; `None` if there is none. The result is even
/// both for all partitions of a topic, which an operator may move to one directory, and for one in
/// every `directories`, which a directory gets by default.
fn spread(partition: TopicPartition, shards: usize, directories: usize) -> Option<usize> {
    // The least common multiple: after it, the default partitions would repeat their shards.
    let period = (1..=directories).map(|n| n * shards).find(|n| n.is_multiple_of(directories))?;
    let shift = (partition.index.0 as usize).checked_div(period)? % (shards * directories / period);
    Some((turn(partition) as usize + shift) % shards)
}

/// A hash of a partition and a shard, by the finaliser of SplitMix64.
fn weight(turn: u32, shard: ShardId) -> u64 {
    let key = (u64::from(turn) << 16) | u64::from(shard.0);
    let key = (key ^ (key >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let key = (key ^ (key >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    key ^ (key >> 31)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::id::{PartitionIndex, TopicId};
    use crate::metadata::image::PINNED_CORES;
    use crate::metadata::record::{BrokerId, ConfigRecord, ConfigResource, DirectoryId};
    use crate::metadata::{Image, Record};

    const PARTITIONS: u32 = 600;

    /// Shard n is on core n. Topic 1 has the first pin, and so on.
    fn placement(shards: u16, directories: u8, pins: &[&str]) -> Placement {
        let mut image = Image::default();
        for (number, cores) in (1u8..).zip(pins) {
            let name = format!("t{number}");
            let topic = Record::Topic { name: name.as_str().into(), id: TopicId([number; 16]) };
            let config = Record::Config(ConfigRecord {
                resource: ConfigResource::Topic,
                resource_name: name,
                name: PINNED_CORES.to_owned(),
                value: Some((*cores).to_owned()),
            });
            [topic, config].iter().for_each(|record| image.replay(record).expect("a pin"));
        }
        let ids = (0..directories).map(|id| DirectoryId([id; 16])).collect();
        Placement::new(BrokerId(1), shards, ids, image.into())
    }

    /// The owners of a topic's partitions, if they are all in the first directory.
    fn owners(placement: &Placement, topic: u8) -> Vec<u16> {
        let topic = TopicId([topic; 16]);
        let all =
            (0..PARTITIONS).map(|index| TopicPartition { topic, index: PartitionIndex(index) });
        all.map(|partition| placement.owner_in(DirectoryIndex(0), partition).0).collect()
    }

    #[test]
    fn a_pinned_topic_has_its_cores_to_itself() {
        // Directories and the pin of topic 1; its shards, and those of an unpinned topic.
        let rows: [(u8, &str, &[u16], &[u16]); 7] = [
            (1, "", &[0, 1, 2, 3], &[0, 1, 2, 3]),
            (1, "0", &[0], &[1, 2, 3]),
            (1, "1,3,9", &[1, 3], &[0, 2]),
            (1, "9", &[0, 1, 2, 3], &[0, 1, 2, 3]),
            (1, "0-3", &[0, 1, 2, 3], &[0, 1, 2, 3]),
            (2, "1-2", &[2], &[0]),
            (2, "1", &[0, 2], &[0, 2]),
        ];
        for (directories, cores, pinned, unpinned) in rows {
            let placement = placement(4, directories, &[cores]);
            for (topic, shards) in [(1, pinned), (9, unpinned)] {
                let owners = owners(&placement, topic);
                let count = |shard: &u16| owners.iter().filter(|one| *one == shard).count();
                let even = owners.len() / shards.len();
                assert_eq!(shards.iter().map(count).sum::<usize>(), owners.len(), "{cores}");
                assert!(shards.iter().all(|one| count(one).abs_diff(even) < even / 5), "{cores}");
            }
            assert_eq!(placement.owner(TopicPartition::METADATA), ShardId(0), "{cores}");
        }
    }

    #[test]
    fn a_topic_uses_all_its_cores_whichever_partitions_the_directory_has() {
        for (directories, cores) in [(1, 3), (2, 2), (2, 3), (4, 2), (4, 4), (4, 6)] {
            let shards = u16::from(directories) * cores;
            let owners = owners(&placement(shards, directories, &["0-99"]), 1);
            let (step, cores) = (usize::from(directories), usize::from(cores));
            for (first, step) in [(0, 1), (0, step), (step - 1, step)] {
                let used = BTreeSet::from_iter(owners.iter().skip(first).step_by(step).take(cores));
                assert_eq!(used.len(), cores, "{directories} directories, step {step}");
            }
        }
    }

    #[test]
    fn a_pin_moves_only_the_partitions_on_its_cores() {
        let pins = ["2", "5", "0"];
        for (count, core) in [(1, 2), (2, 5), (3, 0)] {
            let [before, after] =
                [count - 1, count].map(|n| owners(&placement(8, 1, &pins[..n]), 9));
            assert!(before.iter().zip(after).all(|(old, new)| (*old == core) == (*old != new)));
        }
    }
}
