//! The shards that pins of topics to cores leave to a partition (docs/design/placement.md).

use crate::id::{DirectoryIndex, ShardId, TopicPartition};
use crate::metadata::image::CoreSet;
use crate::placement::{Location, Placement};

/// Partitions that one search for unmet pins looks at, which bounds its time.
const SEARCHED: usize = 20_000;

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

    /// The cores of a directory's shards.
    #[must_use]
    pub fn cores_of(&self, directory: DirectoryIndex) -> CoreSet {
        self.shards_of(directory).map(|shard| self.core_of(shard)).collect()
    }

    /// One partition in this directory of each topic that is pinned to none of its cores.
    #[must_use]
    pub fn unmet_pins(&self, directory: DirectoryIndex) -> Vec<TopicPartition> {
        let pins = self.image.pins().topics().take(SEARCHED);
        let own = self.cores_of(directory);
        let unmet = pins.filter(|(_, cores)| !cores.meets(&own));
        let mut budget = 0..SEARCHED;
        let first_here = |(topic, _)| {
            let topic = self.image.topic_by_id(topic)?;
            let mut searched = topic.partitions_from(0).take_while(|_| budget.next().is_some());
            searched.find(|one| self.location_in(topic, one.index) == Location::Hosted(directory))
        };
        unmet.filter_map(first_here).collect()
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
    use crate::metadata::record::{Broker, BrokerId, ConfigRecord, ConfigResource, DirectoryId};
    use crate::metadata::{Image, Record, first_state};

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
    fn a_pin_is_unmet_only_in_a_directory_that_has_a_replica() {
        // The pin, and each partition's directory; the reported partition of each directory.
        type Row = (&'static str, &'static [u8], [Option<u32>; 2]);
        let rows: [Row; 5] = [
            ("9", &[0, 0, 1], [Some(0), Some(2)]),
            ("2", &[0, 0, 1], [None, Some(2)]),
            ("2", &[0, 0], [None, None]),
            ("1-2,9", &[0, 1], [None, None]),
            ("", &[0, 1], [None, None]),
        ];
        for (cores, directories, expected) in rows {
            let placement = placement(4, 2, &[cores]);
            let mut image = (**placement.image()).clone();
            for (index, directory) in (0..).zip(directories) {
                let broker = Broker { id: BrokerId(1), directory: DirectoryId([*directory; 16]) };
                let state = first_state(broker, TopicId([1; 16]), PartitionIndex(index));
                image.replay(&Record::Partition(state)).expect("the next partition");
            }
            let placement = placement.with(image.into());
            let unmet = |at| placement.unmet_pins(DirectoryIndex(at)).pop().map(|it| it.index.0);
            assert_eq!([0, 1].map(unmet), expected, "{cores} {directories:?}");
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
