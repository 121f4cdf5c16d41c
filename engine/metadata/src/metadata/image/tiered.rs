//! What the metadata say about tiered storage, backups and a restore.

pub mod grace;
pub mod purge;
pub mod restores;

use crate::id::{ProducerId, TopicId, TopicPartition};
use crate::metadata::image::{Image, Topic};
use crate::metadata::record::{ConfigRecord, ConfigResource, Record};

/// The topic config that turns tiering on.
pub const ENABLE: &str = "remote.storage.enable";

/// The topic config that allows the deletion of the remote records when tiering is turned off.
pub const DELETE_ON_DISABLE: &str = "remote.log.delete.on.disable";

/// The cluster config with the random name under which this cluster owns its store. A cluster id
/// would not do, since an empty cluster may be given the id of a lost one.
pub const OWNER: &str = "remote.log.storage.owner";

/// With a topic id, the cluster config that remembers a deletion until the store has it.
pub const DELETED_PREFIX: &str = "remote.log.storage.deleted.";

/// The cluster config that is set while a restore is unfinished.
pub const RESTORING: &str = "remote.log.storage.restoring";

/// The cluster config with the lowest producer id that a restored cluster may hand out.
pub const FIRST_PRODUCER_ID: &str = "remote.log.storage.owner.first.producer.id";

/// The cluster config that is set while the store may have backups, also after they have ended.
pub const BACKED_UP: &str = "remote.log.storage.owner.backups";

/// A cluster config that is never set. Its removal asks the controller for the feature level of
/// the history, and is no change to the controller of an earlier release.
pub const RAISE_LEVEL: &str = "remote.log.storage.owner.level";

/// Whether only brokers change this cluster config, which [`Image::tiering_configs`] then has.
#[must_use]
pub fn is_reserved(name: &str) -> bool {
    [OWNER, DELETED_PREFIX, RESTORING].iter().any(|prefix| name.starts_with(prefix))
}

/// Whether a boolean config is set and true.
#[must_use]
pub fn is_true(value: Option<&String>) -> bool {
    value.is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
}

/// Whether a topic has tiering turned on.
#[must_use]
pub fn is_tiered(topic: &Topic) -> bool {
    is_true(topic.configs.get(ENABLE)) && !topic.is_internal()
}

/// The cluster's name in its store; `None` until the cluster has used a store.
#[must_use]
pub fn owner(image: &Image) -> Option<&str> {
    image.tiering.get(OWNER).map(String::as_str)
}

/// The deleted topics whose objects the store may still have.
pub fn deleted(image: &Image) -> impl Iterator<Item = TopicId> {
    image.tiering.keys().filter_map(|name| TopicId::parse(name.strip_prefix(DELETED_PREFIX)?))
}

/// The cluster config that remembers the deletion of a topic. Its value is the topic's name, or
/// empty for the topic of an unfinished restore, of which the store keeps nothing.
#[must_use]
pub fn deleted_key(topic: TopicId) -> String {
    format!("{DELETED_PREFIX}{topic}")
}

/// Whether the store may have objects of a topic that is not tiered.
#[must_use]
pub fn has_backup_objects(image: &Image) -> bool {
    image.tiering.contains_key(BACKED_UP)
}

/// Whether a restore is unfinished.
#[must_use]
pub fn is_restoring(image: &Image) -> bool {
    image.tiering.contains_key(RESTORING)
}

/// Restored logs may have the producer ids below this one, so blocks of those ids are void.
#[must_use]
pub fn first_producer_id(image: &Image) -> ProducerId {
    ProducerId(image.tiering.get(FIRST_PRODUCER_ID).and_then(|id| id.parse().ok()).unwrap_or(0))
}

/// Whether a producer has its id from before a restore. Its successors may be unknown here, and
/// some of its transactions lost.
#[must_use]
pub fn predates_restore(image: &Image, producer: ProducerId) -> bool {
    (0..first_producer_id(image).0).contains(&producer.0)
}

/// Whether the store may have records of a topic that its replicas lack.
#[must_use]
pub fn has_remote_log(image: &Image, topic: TopicId) -> bool {
    owner(image).is_some() && image.topic_by_id(topic).is_some_and(|topic| is_tiered(topic))
}

/// Whether a partition's leader must compare its log with the store before serving.
#[must_use]
pub fn is_held(image: &Image, partition: TopicPartition) -> bool {
    has_remote_log(image, partition.topic)
        && image.partition(partition).is_some_and(|it| it.recovery.is_recovering())
}

/// The record that sets or removes a cluster config.
#[must_use]
pub fn config_record(name: &str, value: Option<&str>) -> Record {
    Record::Config(ConfigRecord {
        resource: ConfigResource::Broker,
        resource_name: String::new(),
        name: name.to_owned(),
        value: value.map(str::to_owned),
    })
}
