//! Where a partition is. Its directory is in the metadata. Each shard belongs to one directory, and
//! which of those owns the partition is [state](Owners) that every start makes anew: layout on disk
//! does not depend on it.

pub mod affinity;
mod anchors;
mod assignment;
pub mod connections;
pub mod even;
pub mod load;
pub mod meter;
mod owners;
mod pinning;
pub mod planner;
mod shard_map;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use crate::id::{BrokerEpoch, DirectoryIndex, PartitionIndex, ShardId, TopicPartition};
use crate::metadata::record::{BrokerId, DirectoryId};
use crate::metadata::{Image, Topic};

pub use crate::metadata::recorded::{Anchors, recorded_directory};
pub use assignment::{Slot, assign};
pub use owners::{DefaultOwners, Owners};
pub use shard_map::ShardMap;

/// Kafka's reserved id for a replica that is older than directory assignments.
pub const MIGRATING: DirectoryId = DirectoryId(0u128.to_be_bytes());

/// Kafka's reserved id for a new replica whose broker has yet to choose a directory.
pub const UNASSIGNED: DirectoryId = DirectoryId(1u128.to_be_bytes());

/// The ids of a replica that has no directory yet.
const NO_DIRECTORY: [DirectoryId; 2] = [MIGRATING, UNASSIGNED];

/// The id that a broker reports for an offline replica in this directory, and the reverse. The
/// controller treats any unregistered id like Kafka's `LOST`; this one still locates the files.
#[must_use]
pub fn offline_id(directory: DirectoryId) -> DirectoryId {
    DirectoryId(directory.0.map(|byte| !byte))
}

/// Where this broker's replica of a partition is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Location {
    /// In a directory that is in use.
    Hosted(DirectoryIndex),
    /// In a directory that is not in use.
    Offline(DirectoryId),
    /// This broker has no replica of it.
    NotHosted,
}

/// The shards and directories of a start, and the partitions at one point of the metadata.
#[derive(Clone, Debug)]
pub struct Placement {
    broker: BrokerId,
    map: Arc<ShardMap>,
    directories: Arc<[DirectoryId]>,
    image: Arc<Image>,
    owners: Owners,
    is_clustered: bool,
}

impl Placement {
    /// Shards go round the directories, of which the first has the metadata.
    ///
    /// # Panics
    /// Unless there is a directory, and a shard for each.
    #[must_use]
    pub fn new(
        broker: BrokerId,
        shards: u16,
        directories: Arc<[DirectoryId]>,
        image: Arc<Image>,
    ) -> Placement {
        let map = Arc::new(ShardMap::round_robin(shards, directories.len()));
        Placement {
            broker,
            map,
            directories,
            image,
            owners: Owners::default(),
            is_clustered: false,
        }
    }

    /// The same with the shards on the cores and in the directories of `map`, if there is one.
    ///
    /// # Panics
    /// If the map has another number of shards or directories.
    #[must_use]
    pub fn mapped(self, map: Option<Arc<ShardMap>>) -> Placement {
        let Some(map) = map else { return self };
        let size = |map: &ShardMap| (map.shards(), map.directories());
        assert_eq!(size(&map), size(&self.map), "shards and directories of the map");
        Placement { map, ..self }
    }

    /// The core and the directory of each shard.
    #[must_use]
    pub fn shard_map(&self) -> &Arc<ShardMap> {
        &self.map
    }

    /// The CPU number of a shard.
    #[must_use]
    pub fn core_of(&self, shard: ShardId) -> u16 {
        self.map.core_of(shard)
    }

    /// The same for a broker in a cluster, or for a single node.
    #[must_use]
    pub fn in_cluster(self, is_clustered: bool) -> Placement {
        Placement { is_clustered, ..self }
    }

    /// Whether the controllers are other processes.
    #[must_use]
    pub fn is_clustered(&self) -> bool {
        self.is_clustered
    }

    /// The same at another point of the metadata.
    #[must_use]
    pub fn with(&self, image: Arc<Image>) -> Placement {
        Placement { image, ..self.clone() }
    }

    /// The same at a later point, with its [default owners](Self::defaults_for).
    #[must_use]
    pub fn following(&self, image: Arc<Image>, defaults: Arc<DefaultOwners>) -> Placement {
        let mut next = self.with(image);
        next.owners.defaults = defaults;
        next
    }

    /// The same with other owners.
    #[must_use]
    pub fn with_owners(&self, owners: Owners) -> Placement {
        Placement { owners, ..self.clone() }
    }

    /// The owners that it goes by.
    #[must_use]
    pub fn owners(&self) -> &Owners {
        &self.owners
    }

    /// The metadata that it goes by.
    #[must_use]
    pub fn image(&self) -> &Arc<Image> {
        &self.image
    }

    /// This broker.
    #[must_use]
    pub fn broker(&self) -> BrokerId {
        self.broker
    }

    /// The epoch of the registration that the metadata have for this broker's id.
    #[must_use]
    pub fn broker_epoch(&self) -> BrokerEpoch {
        BrokerEpoch(self.image.broker_epoch(self.broker))
    }

    /// The directories in use, by their indexes.
    #[must_use]
    pub fn directories(&self) -> &[DirectoryId] {
        &self.directories
    }

    /// The directory in use that is only for the metadata.
    pub fn dedicated_directory(&self) -> Option<DirectoryId> {
        self.map.dedicated().map(|index| self.directories[usize::from(index.0)])
    }

    /// The directories that `cordoned.log.dirs` names, given their `paths`. The broker's dynamic
    /// config in `image` replaces the static one, which names those in `fixed`.
    pub fn cordoned(
        &self,
        image: &Image,
        paths: &[String],
        fixed: &[DirectoryId],
    ) -> Vec<DirectoryId> {
        let configs = image.broker_configs(Some(self.broker));
        let Some(list) = configs.get("cordoned.log.dirs") else { return fixed.to_vec() };
        let is_named = |path: &str| {
            list.split(',')
                .map(str::trim)
                .any(|one| one == "*" || Path::new(one) == Path::new(path))
        };
        let (all, dedicated) = (self.directories.iter().zip(paths), self.dedicated_directory());
        all.filter(|(id, path)| is_named(path) || Some(**id) == dedicated)
            .map(|(id, _)| *id)
            .collect()
    }

    /// All shards.
    pub fn shards(&self) -> impl ExactSizeIterator<Item = ShardId> + use<> {
        (0..self.map.shards()).map(ShardId)
    }

    /// The shards of a directory.
    pub fn shards_of(&self, of: DirectoryIndex) -> impl ExactSizeIterator<Item = ShardId> + use<> {
        let shards = self.map.shards_of(of).clone();
        (0..shards.len()).map(move |at| shards[at])
    }

    /// Where a shard has its journal and its partitions.
    #[must_use]
    pub fn directory_of(&self, shard: ShardId) -> DirectoryIndex {
        self.map.directory_of(shard)
    }

    /// Where this broker's replica of a partition is. One whose directory the metadata do not name
    /// is in the metadata directory, and so is a partition that they do not have.
    #[must_use]
    pub fn location(&self, partition: TopicPartition) -> Location {
        let topic = self.image.topic_by_id(partition.topic);
        let Some(topic) = topic.filter(|topic| partition.index.0 < topic.partitions) else {
            return Location::Hosted(DirectoryIndex::METADATA);
        };
        self.location_in(topic, partition.index)
    }

    /// The same for a partition that exists in a topic of any image.
    pub fn location_in(&self, topic: &Topic, index: PartitionIndex) -> Location {
        let recorded = self.recorded_location_in(topic, index);
        match self.anchors().get(&TopicPartition { topic: topic.id, index }) {
            Some(id) if recorded != Location::NotHosted => {
                self.index_of(*id).map_or(Location::Offline(*id), Location::Hosted)
            }
            _ => recorded,
        }
    }

    /// The same by the controller's record alone, without the [`Anchors`].
    pub fn recorded_location_in(&self, topic: &Topic, index: PartitionIndex) -> Location {
        let replicas = || topic.replicas(index);
        let Some((_, id)) = replicas().find(|(broker, _)| *broker == self.broker) else {
            // A directory belongs to one broker, so a replica in one of ours is ours, also after an
            // operator has changed `node.id` in `meta.properties`. In a cluster it is a copy's.
            let renumbered = replicas().find_map(|(_, id)| self.index_of(id?));
            let renumbered = renumbered.filter(|_| !self.is_clustered);
            return renumbered.map_or(Location::NotHosted, Location::Hosted);
        };
        if self.is_clustered && id == Some(UNASSIGNED) {
            // It gets a log when the controller has recorded its directory.
            return Location::NotHosted;
        }
        match id.filter(|id| !NO_DIRECTORY.contains(id)) {
            Some(id) => {
                let index = self.index_of(id).or_else(|| self.index_of(offline_id(id)));
                index.map_or(Location::Offline(id), Location::Hosted)
            }
            None => Location::Hosted(DirectoryIndex::METADATA),
        }
    }

    /// Whether the controller has recorded this broker's replica as offline.
    pub fn is_recorded_offline(&self, partition: TopicPartition) -> bool {
        let topic = self.image().topic_by_id(partition.topic);
        let mut replicas = topic.into_iter().flat_map(|topic| topic.replicas(partition.index));
        let recorded = replicas.find(|(broker, _)| *broker == self.broker()).and_then(|(_, id)| id);
        recorded.is_some_and(|id| self.index_of(offline_id(id)).is_some())
    }

    /// The directory of a partition; `None` if it is not in use, or the partition is not hosted.
    #[must_use]
    pub fn directory(&self, partition: TopicPartition) -> Option<DirectoryIndex> {
        match self.location(partition) {
            Location::Hosted(directory) => Some(directory),
            Location::Offline(_) | Location::NotHosted => None,
        }
    }

    /// This broker's directories that are not in use, with their numbers of replicas.
    #[must_use]
    pub fn offline_directories(&self) -> BTreeMap<DirectoryId, u64> {
        let mut counts = BTreeMap::new();
        for partition in self.image.topics().flat_map(|topic| topic.partitions_from(0)) {
            if let Location::Offline(id) = self.location(partition) {
                *counts.entry(id).or_default() += 1;
            }
        }
        counts
    }

    fn index_of(&self, id: DirectoryId) -> Option<DirectoryIndex> {
        self.directories.iter().position(|other| *other == id).map(|at| DirectoryIndex(at as u16))
    }

    /// Who is asked about a partition. Shard 0 answers for those that are in no directory, since
    /// nobody has newer metadata.
    #[must_use]
    pub fn owner(&self, partition: TopicPartition) -> ShardId {
        self.owners.claimant(partition).unwrap_or_else(|| self.default_owner(partition))
    }

    /// The owner of a partition when it is in this directory.
    #[must_use]
    pub fn owner_in(&self, directory: DirectoryIndex, partition: TopicPartition) -> ShardId {
        let claimant = self.owners.claimant(partition);
        let claimant = claimant.filter(|shard| self.directory_of(*shard) == directory);
        claimant.unwrap_or_else(|| self.default_owner_in(directory, partition))
    }

    /// The shard that creates a partition's log, and has it until a pin or an order moves it.
    #[must_use]
    pub fn default_owner(&self, partition: TopicPartition) -> ShardId {
        let directory = self.routed_directory(partition);
        directory.map_or(ShardId(0), |one| self.default_owner_in(one, partition))
    }

    /// The directory whose shards answer for a partition.
    fn routed_directory(&self, partition: TopicPartition) -> Option<DirectoryIndex> {
        match self.directories.len() {
            1 => Some(DirectoryIndex::METADATA),
            _ => self.directory(partition).filter(|_| self.image.has(partition)),
        }
    }

    /// The default owner of a partition when it is in this directory.
    #[must_use]
    pub fn default_owner_in(
        &self,
        directory: DirectoryIndex,
        partition: TopicPartition,
    ) -> ShardId {
        match self.owners.defaults.seat(partition) {
            Some(seat) if self.directory_of(seat.shard) == directory => seat.shard,
            // A move sends its copy here before the metadata name the directory.
            _ => {
                let shards = self.map.shards_of(directory);
                shards[self.turn(partition) as usize % shards.len()]
            }
        }
    }

    /// A number by which this broker's replicas of a topic go round any list of shards.
    fn turn(&self, partition: TopicPartition) -> u32 {
        match self.owners.defaults.seat(partition) {
            Some(seat) => crc32c::crc32c(&partition.topic.0).wrapping_add_signed(seat.rank.into()),
            None => turn(partition),
        }
    }
}

/// The default owner of a partition of a single node's first topic, among `shards` shards that have
/// one directory.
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
    use crate::id::TopicId;
    use crate::metadata::record::{Broker, PartitionRecord};
    use crate::metadata::{Record, first_state};

    #[test]
    fn a_broker_finds_its_own_replica() {
        let (topic, index) = (TopicId([9; 16]), PartitionIndex(0));
        let id = |number: u128| DirectoryId(number.to_be_bytes());
        let hosted = |index| Location::Hosted(DirectoryIndex(index));
        // Broker 2 uses the directories 20 and 21.
        let rows: &[(&str, &[i32], &[u128], Location)] = &[
            ("first replica", &[2, 1], &[21, 10], hosted(1)),
            ("last replica", &[1, 3, 2], &[10, 30, 21], hosted(1)),
            ("other directory", &[1, 2], &[10, 20], hosted(0)),
            ("directory not in use", &[1, 2], &[10, 22], Location::Offline(id(22))),
            ("no replica", &[1, 3], &[10, 30], Location::NotHosted),
            ("no directories", &[1, 2], &[], hosted(0)),
            ("no replica, no directories", &[1, 3], &[], Location::NotHosted),
            ("migrating", &[1, 2], &[10, 0], hosted(0)),
            ("unassigned", &[1, 2], &[10, 1], hosted(0)),
            ("former node.id", &[7], &[21], hosted(1)),
            ("reported offline", &[1, 2], &[10, !21], hosted(1)),
        ];
        for (name, replicas, directories, expected) in rows {
            let state = PartitionRecord {
                replicas: replicas.iter().copied().map(BrokerId).collect(),
                directories: directories.iter().copied().map(id).collect(),
                ..first_state(Broker { id: BrokerId(1), directory: id(10) }, topic, index)
            };
            let mut image = Image::default();
            image.replay(&Record::Topic { name: "t".into(), id: topic }).expect("a new topic");
            image.replay(&Record::Partition(state)).expect("its first partition");
            let placement = Placement::new(BrokerId(2), 2, [id(20), id(21)].into(), image.into());
            assert_eq!(placement.location(TopicPartition { topic, index }), *expected, "{name}");
            let offline = matches!(expected, Location::Offline(_)).then_some((id(22), 1));
            assert_eq!(placement.offline_directories(), BTreeMap::from_iter(offline), "{name}");
            let differs = ["unassigned", "former node.id"].contains(name);
            let expected = if differs { Location::NotHosted } else { *expected };
            let found = placement.in_cluster(true).location(TopicPartition { topic, index });
            assert_eq!(found, expected, "{name}, in a cluster");
        }
    }

    #[test]
    fn a_dedicated_metadata_directory_leaves_no_shard_without_a_partition() {
        let (metadata, data) = (DirectoryIndex::METADATA, DirectoryIndex(1));
        let shards = [(0, metadata)].into_iter().chain((0..4).map(|core| (core, data)));
        let map = ShardMap::new(shards.collect(), 2).with_dedicated(Some(metadata));
        let ids = [DirectoryId([1; 16]), DirectoryId([2; 16])].into();
        let all = Placement::new(BrokerId(1), 5, ids, Arc::default()).mapped(Some(map.into()));
        let at = |index| TopicPartition { topic: TopicId([9; 16]), index: PartitionIndex(index) };
        let mut owners = [0, 1, 2, 3].map(|index| all.owner_in(data, at(index)).0);
        owners.sort_unstable();
        assert_eq!(owners, [1, 2, 3, 4]);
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
