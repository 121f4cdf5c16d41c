//! What the metadata records so far add up to. A value: cloning it is cheap and shares almost
//! everything, replaying a record is the only way to change it.

mod acls;
mod brokers;
mod changes;
mod error;
mod kept;
mod moves;
mod other;
mod partitions;
mod pins;
mod quotas;
mod records;
mod replica_loads;
mod scram;
pub mod tiered;
mod tokens;
mod topic;
mod topics;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;

use crate::id::{Offset, ProducerId, TopicId, TopicPartition};
use crate::metadata::name;
use crate::metadata::record::{BrokerId, ConfigRecord, ConfigResource, DirectoryId, Record};
use crate::sorted::Sorted;

pub use acls::acl_record;
pub use brokers::{Address, Features, RegisteredBroker, RegisteredController};
pub use changes::{Kind, Page};
pub(super) use changes::{Pages, StoredPage};
pub use error::{LoadError, LoadFault, ReplayError};
use kept::Kept;
use moves::Moves;
pub use moves::{LastMove, Reason};
pub use pins::{CoreSet, PINNED_CORES, Pins};
pub use quotas::{ClientQuotas, Quotas};
pub(super) use records::History;
pub use replica_loads::ReplicaLoad;
use replica_loads::ReplicaLoads;
pub(in crate::metadata) use scram::SCRAM_MECHANISMS;
pub use scram::StoredCredential;
pub use tokens::{DelegationToken, HmacCache};
pub use topic::{Configs, PartitionEpochs, PartitionState, Topic};
pub use topics::{TopicPairs, Topics};

/// The feature that says which records the log may hold.
pub const METADATA_VERSION: &str = "metadata.version";
/// The feature that says which protocols groups may follow: from level 1 on that of KIP-848 too.
pub const GROUP_VERSION: &str = "group.version";
/// Levels of `group.version` that are known.
pub const GROUP_VERSIONS: RangeInclusive<i16> = 0..=1;
/// The feature that turns on share groups: level 1, and level 2 with dead-letter topics.
pub const SHARE_VERSION: &str = "share.version";
/// The levels of `share.version`.
pub const SHARE_VERSIONS: RangeInclusive<i16> = 0..=2;
/// The feature that turns on streams groups.
pub const STREAMS_VERSION: &str = "streams.version";
/// The levels of `streams.version`.
pub const STREAMS_VERSIONS: RangeInclusive<i16> = 0..=1;
/// The feature by which clients know how to talk of transactions (`TransactionVersion`).
pub const TRANSACTION_VERSION: &str = "transaction.version";
/// Its levels: from 2 on a producer's epoch rises with each transaction (KIP-890).
pub const TRANSACTION_VERSIONS: RangeInclusive<i16> = 0..=2;
/// The feature that the quorum keeps for itself; the metadata log has no say in it.
pub const KRAFT_VERSION: &str = "kraft.version";
/// Levels of `metadata.version` that can be read: Kafka 3.3 to 4.4.
pub const METADATA_VERSIONS: RangeInclusive<i16> = 7..=33;

/// The cluster's metadata at one point of the log.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Image {
    version: u64,
    /// The version of the last change to topics or their partitions.
    topics_version: u64,
    features: Arc<BTreeMap<String, i16>>,
    /// Features that were turned off.
    disabled: Arc<BTreeSet<String>>,
    by_id: Topics,
    /// By name.
    ids: Sorted<(Arc<str>, TopicId)>,
    /// The names that can collide, those that do beside each other.
    collidable: Sorted<Arc<str>>,
    /// Topics that were deleted, with the offsets of those records.
    removed: Sorted<(TopicId, u64)>,
    /// Groups that have configs, by name.
    groups: Sorted<(Arc<str>, Configs)>,
    /// Dynamic configs of brokers; `None` has those for all.
    brokers: Arc<BTreeMap<Option<BrokerId>, Configs>>,
    tiering: Configs,
    client_metrics: Arc<BTreeMap<String, Configs>>,
    quotas: ClientQuotas,
    pins: Pins,
    moves: Moves,
    changes: Pages,
    partitions: u64,
    directories: Arc<BTreeMap<DirectoryId, u64>>,
    loads: ReplicaLoads,
    next_producer_id: ProducerId,
    kept: Kept,
    before_transaction: Option<Arc<Image>>,
}

impl Image {
    /// The offset of the next record of the log.
    #[must_use]
    pub fn version(&self) -> u64 {
        self.version
    }

    /// The version in which topics or their partitions have changed last.
    #[must_use]
    pub fn topics_version(&self) -> u64 {
        self.topics_version
    }

    /// The finalized features with their levels, `metadata.version` among them.
    #[must_use]
    pub fn features(&self) -> &BTreeMap<String, i16> {
        &self.features
    }

    /// Whether a record has given this feature a level, be it 0.
    #[must_use]
    pub fn knows_feature(&self, name: &str) -> bool {
        self.features.contains_key(name) || self.disabled.contains(name)
    }

    /// The level of `metadata.version`; `None` before a directory's first records.
    #[must_use]
    pub fn metadata_version(&self) -> Option<i16> {
        self.features.get(METADATA_VERSION).copied()
    }

    /// The level of `share.version`; 0 if share groups are off.
    #[must_use]
    pub fn share_version(&self) -> i16 {
        self.features.get(SHARE_VERSION).copied().unwrap_or(0)
    }

    /// The level of `streams.version`; 0 if streams groups are off.
    #[must_use]
    pub fn streams_version(&self) -> i16 {
        self.features.get(STREAMS_VERSION).copied().unwrap_or(0)
    }

    /// The topic of this name.
    #[must_use]
    pub fn topic(&self, name: &str) -> Option<&Arc<Topic>> {
        let (_, id) = self.ids.get(|(other, _)| other.as_ref().cmp(name))?;
        self.topic_by_id(*id)
    }

    /// The topic of this id.
    #[must_use]
    pub fn topic_by_id(&self, id: TopicId) -> Option<&Arc<Topic>> {
        self.by_id.get(id)
    }

    /// Whether there was a topic of this id, which is among those deleted last.
    #[must_use]
    pub fn was_removed(&self, id: TopicId) -> bool {
        self.removed.get(|(other, _)| other.cmp(&id)).is_some()
    }

    /// All topics, by ascending name.
    pub fn topics(&self) -> impl Iterator<Item = &Arc<Topic>> {
        self.ids.iter().filter_map(|(_, id)| self.topic_by_id(*id))
    }

    /// All topics, by ascending id. Faster than [`Image::topics`], which looks each one up.
    pub fn topics_by_id(&self) -> impl Iterator<Item = &Topic> {
        self.by_id.iter()
    }

    /// The same, for a comparison with another image's.
    pub fn topic_set(&self) -> &Topics {
        &self.by_id
    }

    /// The topic with the next higher id, or with `None` the lowest.
    #[must_use]
    pub fn topic_after(&self, id: Option<TopicId>) -> Option<&Arc<Topic>> {
        self.by_id.after(id)
    }

    /// How many topics there are.
    #[must_use]
    pub fn topic_count(&self) -> usize {
        self.by_id.len()
    }

    /// The configs that a group was given; `None` if it has none, whether there is such a group or
    /// not.
    #[must_use]
    pub fn group_configs(&self, group: &str) -> Option<&Configs> {
        self.groups.get(|(name, _)| name.as_ref().cmp(group)).map(|(_, configs)| configs)
    }

    /// The groups that have configs of their own, by ascending name.
    pub fn configured_groups(&self) -> impl Iterator<Item = &Arc<str>> {
        self.groups.iter().map(|(name, _)| name)
    }

    /// How many groups have configs of their own.
    #[must_use]
    pub fn configured_group_count(&self) -> usize {
        self.groups.len()
    }

    /// The dynamic configs of one broker, or with `None` those for all brokers.
    #[must_use]
    pub fn broker_configs(&self, broker: Option<BrokerId>) -> Configs {
        self.brokers.get(&broker).cloned().unwrap_or_default()
    }

    /// The [reserved](tiered::is_reserved) cluster configs, which are no brokers' settings.
    #[must_use]
    pub fn tiering_configs(&self) -> &Configs {
        &self.tiering
    }

    /// Whether all dynamic configs of brokers are the same in `other`.
    pub(super) fn has_broker_configs_of(&self, other: &Image) -> bool {
        self.brokers == other.brokers
            && tiered::owner(self) == tiered::owner(other)
            && tiered::is_restoring(self) == tiered::is_restoring(other)
            && tiered::has_backup_objects(self) == tiered::has_backup_objects(other)
    }

    /// The subscriptions to metrics of clients, by name.
    #[must_use]
    pub fn client_metrics(&self) -> &Arc<BTreeMap<String, Configs>> {
        &self.client_metrics
    }

    /// The quotas of clients.
    #[must_use]
    pub fn quotas(&self) -> &ClientQuotas {
        &self.quotas
    }

    /// The topics that are pinned to cores.
    #[must_use]
    pub fn pins(&self) -> &Pins {
        &self.pins
    }

    /// How many partitions all topics have together.
    #[must_use]
    pub fn partition_count(&self) -> u64 {
        self.partitions
    }

    /// Whether there is such a partition.
    #[must_use]
    pub fn has(&self, partition: TopicPartition) -> bool {
        self.topic_by_id(partition.topic).is_some_and(|topic| partition.index.0 < topic.partitions)
    }

    /// As [`Topic::directory`].
    #[must_use]
    pub fn directory(&self, partition: TopicPartition) -> Option<DirectoryId> {
        self.topic_by_id(partition.topic)?.directory(partition.index)
    }

    /// The directories of first replicas, and how many each has. In a cluster most are those of
    /// other brokers: use [`Placement`](crate::placement::Placement) there.
    #[must_use]
    pub fn directories(&self) -> &BTreeMap<DirectoryId, u64> {
        &self.directories
    }

    /// The name of a topic that differs from `name` at most in `.` against `_`.
    #[must_use]
    pub fn colliding(&self, name: &str) -> Option<&Arc<str>> {
        self.collidable.get(|other| name::collision_order(other, name))
    }

    /// The first producer id that was not given away yet.
    #[must_use]
    pub fn next_producer_id(&self) -> ProducerId {
        self.next_producer_id
    }

    /// The leader and replicas of a partition.
    #[must_use]
    pub fn partition(&self, partition: TopicPartition) -> Option<PartitionState<'_>> {
        self.topic_by_id(partition.topic)?.partition(partition.index)
    }

    /// The image without a transaction that has not ended. Only Kafka's controller writes those.
    #[must_use]
    pub fn committed(&self) -> &Image {
        self.before_transaction.as_deref().unwrap_or(self)
    }

    /// Goes past a control record, which is the quorum's.
    pub(super) fn skip(&mut self, offset: Offset) -> Result<(), LoadError> {
        self.check_next(offset).map_err(|fault| LoadError { offset, fault })?;
        self.version += 1;
        Ok(())
    }

    fn check_next(&self, offset: Offset) -> Result<(), LoadFault> {
        let is_next = u64::try_from(offset.0) == Ok(self.version);
        is_next.then_some(()).ok_or(LoadFault::Order { expected: self.version })
    }

    /// Replays stored records, in the order of the log; the first must be the next of this image.
    ///
    /// # Errors
    ///
    /// The offset of a record that is malformed, out of order, or contradicts those before it.
    /// The image holds everything before that record.
    pub fn load<V: AsRef<[u8]>>(
        &mut self,
        records: impl IntoIterator<Item = (Offset, V)>,
    ) -> Result<(), LoadError> {
        records.into_iter().try_for_each(|(at, value)| self.load_one(at, value.as_ref(), |_, _| {}))
    }

    /// The same for one record, which `inspect` sees with the image before it.
    pub(super) fn load_one(
        &mut self,
        offset: Offset,
        value: &[u8],
        inspect: impl FnOnce(&Image, &Record),
    ) -> Result<(), LoadError> {
        let at = |fault| LoadError { offset, fault };
        self.check_next(offset).map_err(at)?;
        let record = Record::decode(value).map_err(LoadFault::Malformed).map_err(at)?;
        inspect(self, &record);
        self.replay(&record).map_err(LoadFault::Contradiction).map_err(at)
    }

    /// Changes the image by one record.
    ///
    /// # Errors
    ///
    /// The record contradicts those before it; the image is as it was.
    pub fn replay(&mut self, record: &Record) -> Result<(), ReplayError> {
        match record {
            Record::Topic { name, id } => self.replay_topic(name, *id)?,
            Record::Partition(partition) => self.replay_partition(partition)?,
            Record::PartitionChange(change) => self.replay_change(change)?,
            Record::Config(config) => self.replay_config(config),
            Record::ClientQuota(quota) => self.quotas.replay(quota),
            Record::RemoveTopic(id) => self.replay_removal(*id)?,
            Record::FeatureLevel { name, level } => self.replay_feature(name, *level)?,
            Record::ProducerIds { next, .. } => self.replay_producer_ids(*next)?,
            Record::Other(other) => self.replay_other(other)?,
        }
        self.version += 1;
        match record {
            Record::Topic { .. }
            | Record::Partition(_)
            | Record::PartitionChange(_)
            | Record::RemoveTopic(_) => self.topics_version = self.version,
            _ => {}
        }
        Ok(())
    }

    fn replay_topic(&mut self, name: &Arc<str>, id: TopicId) -> Result<(), ReplayError> {
        if let Some(topic) = self.topic_by_id(id) {
            return Err(ReplayError::TopicIdTaken { id, by: topic.name.clone() });
        }
        if self.topic(name).is_some() {
            return Err(ReplayError::TopicNameTaken { name: name.clone() });
        }
        self.by_id.insert(Topic::new(id, name.clone()));
        self.ids.insert((name.clone(), id), |(other, _)| other.cmp(name));
        if name::can_collide(name) {
            self.collidable.insert(name.clone(), collidable_place(name));
        }
        Ok(())
    }

    fn replay_config(&mut self, record: &ConfigRecord) {
        match record.resource {
            ConfigResource::Topic => self.replay_topic_config(record),
            ConfigResource::Group => self.replay_group_config(record),
            ConfigResource::Broker => self.replay_broker_config(record),
            ConfigResource::ClientMetrics => {
                let all = Arc::make_mut(&mut self.client_metrics);
                set_config(all.entry(record.resource_name.clone()).or_default(), record);
                all.retain(|_, configs| !configs.is_empty());
            }
            ConfigResource::Other(_) if self.moves.replay(record) => return,
            ConfigResource::Other(_) if self.changes.replay(record) => return,
            ConfigResource::Other(_) => {}
        }
        self.kept.set_config(record);
    }

    /// Kafka's snapshots can have configs of a removed topic. They have no effect.
    fn replay_topic_config(&mut self, record: &ConfigRecord) {
        let id = self.topic(&record.resource_name).map(|topic| topic.id);
        if let Some(topic) = id.and_then(|id| self.topic_mut(id)) {
            set_config(&mut topic.configs, record);
        }
        if let Some(id) = id.filter(|_| record.name == PINNED_CORES) {
            self.pins.set(id, record.value.as_deref());
        }
    }

    fn replay_group_config(&mut self, record: &ConfigRecord) {
        let group = record.resource_name.as_str();
        let place = |(name, _): &(Arc<str>, Configs)| name.as_ref().cmp(group);
        self.groups.insert((group.into(), Configs::default()), place);
        let Some((_, configs)) = self.groups.get_mut(place) else { return };
        set_config(configs, record);
        if configs.is_empty() {
            self.groups.remove(place);
        }
    }

    fn replay_broker_config(&mut self, record: &ConfigRecord) {
        let broker = record.resource_name.parse().ok().map(BrokerId);
        if record.resource_name.is_empty() && tiered::is_reserved(&record.name) {
            set_config(&mut self.tiering, record);
        } else if broker.is_some() || record.resource_name.is_empty() {
            set_config(Arc::make_mut(&mut self.brokers).entry(broker).or_default(), record);
            Arc::make_mut(&mut self.brokers).retain(|_, configs| !configs.is_empty());
        }
    }

    fn replay_removal(&mut self, id: TopicId) -> Result<(), ReplayError> {
        let topic = self.by_id.remove(id).ok_or(ReplayError::UnknownTopicId(id))?;
        self.remember_removal(id, self.version);
        self.ids.remove(|(other, _)| other.cmp(&topic.name));
        self.collidable.remove(collidable_place(&topic.name));
        self.pins.set(id, None);
        self.moves.remove_topic(id);
        self.partitions -= u64::from(topic.partitions);
        topic.partitions_from(0).for_each(|one| self.reassign(topic.directory(one.index), None));
        topic.partitions_from(0).for_each(|one| self.loads.assign(&topic, one.index, &[]));
        Ok(())
    }

    fn replay_feature(&mut self, name: &str, level: i16) -> Result<(), ReplayError> {
        if name == METADATA_VERSION && !METADATA_VERSIONS.contains(&level) {
            return Err(ReplayError::MetadataVersion(level));
        } else if name == METADATA_VERSION {
            self.kept.acls.set_metadata_version(level);
        }
        match (name, level) {
            (KRAFT_VERSION, _) => {}
            (_, 0) => {
                Arc::make_mut(&mut self.features).remove(name);
                Arc::make_mut(&mut self.disabled).insert(name.to_owned());
            }
            _ => {
                Arc::make_mut(&mut self.features).insert(name.to_owned(), level);
                Arc::make_mut(&mut self.disabled).remove(name);
            }
        }
        Ok(())
    }

    fn replay_producer_ids(&mut self, next: ProducerId) -> Result<(), ReplayError> {
        let current = self.next_producer_id;
        // A snapshot of Kafka may say that no id is given away yet.
        if next <= current && (next.0, current.0) != (0, 0) {
            return Err(ReplayError::ProducerIdsGivenTwice { current, next });
        }
        self.next_producer_id = next;
        Ok(())
    }

    fn topic_mut(&mut self, id: TopicId) -> Option<&mut Topic> {
        self.by_id.get_mut(id)
    }
}

fn set_config(configs: &mut Configs, record: &ConfigRecord) {
    let configs = Arc::make_mut(configs);
    match &record.value {
        Some(value) => _ = configs.insert(record.name.clone(), value.clone()),
        None => _ = configs.remove(&record.name),
    }
}

/// The order of `Image::collidable`, against `name`.
fn collidable_place(name: &str) -> impl Fn(&Arc<str>) -> std::cmp::Ordering {
    move |other| name::collision_order(other, name).then_with(|| other.as_ref().cmp(name))
}
