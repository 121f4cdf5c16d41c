//! The shards that pins of topics to cores leave to a partition (docs/design/placement.md).

use crate::id::{DirectoryIndex, ShardId, TopicPartition};
use crate::metadata::image::CoreSet;
use crate::placement::Placement;

impl Placement {
    /// Whether an order may put a partition's log on this shard: it is in the partition's
    /// directory, and no pin forbids it.
    #[must_use]
    pub fn allows(&self, partition: TopicPartition, shard: ShardId) -> bool {
        let (directory, pins) = (self.directory_of(shard), self.image.pins());
        if !self.image.has(partition) || self.directory(partition) != Some(directory) {
            return false;
        }
        let is_met = |cores: &&CoreSet| self.shards_on(directory, cores).next().is_some();
        match pins.of(partition.topic).filter(is_met) {
            Some(cores) => cores.contains(self.core_of(shard)),
            None => self.is_free(shard) || !self.shards_of(directory).any(|one| self.is_free(one)),
        }
    }

    /// Whether no topic is pinned to a shard's core.
    fn is_free(&self, shard: ShardId) -> bool {
        !self.image.pins().reserved().contains(self.core_of(shard))
    }

    /// The shard of this directory where a log belongs by the pins, unless an order says otherwise.
    #[must_use]
    pub fn pinned_owner_in(&self, directory: DirectoryIndex, partition: TopicPartition) -> ShardId {
        let (default, pins) = (self.default_owner_in(directory, partition), self.image.pins());
        if pins.is_empty() || partition == TopicPartition::METADATA {
            return default;
        }
        let turn = self.turn(partition);
        let pinned = pins.of(partition.topic).and_then(|cores| {
            let count = self.shards_on(directory, cores).count();
            self.shards_on(directory, cores).nth((turn as usize).checked_rem(count)?)
        });
        if let Some(shard) = pinned {
            return shard;
        }
        if self.is_free(default) {
            return default;
        }
        // Rendezvous hashing: a further pin moves only the partitions on its own cores.
        let free = self.shards_of(directory).filter(|shard| self.is_free(*shard));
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

/// A hash of a partition and a shard, by the finaliser of SplitMix64.
fn weight(turn: u32, shard: ShardId) -> u64 {
    let key = (u64::from(turn) << 16) | u64::from(shard.0);
    let key = (key ^ (key >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let key = (key ^ (key >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    key ^ (key >> 31)
}

#[cfg(test)]
mod tests {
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
        all.map(|partition| placement.pinned_owner_in(DirectoryIndex(0), partition).0).collect()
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
    fn a_pin_moves_only_the_partitions_on_its_cores() {
        let pins = ["2", "5", "0"];
        for (count, core) in [(1, 2), (2, 5), (3, 0)] {
            let [before, after] =
                [count - 1, count].map(|n| owners(&placement(8, 1, &pins[..n]), 9));
            assert!(before.iter().zip(after).all(|(old, new)| (*old == core) == (*old != new)));
        }
    }
}
