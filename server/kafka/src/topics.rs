//! Finds topics and partitions, and caches the parsed settings of topics.

use std::cell::RefCell;
use std::collections::HashMap;
use std::rc::Rc;
use std::sync::Arc;

use corelog_core::id::{PartitionIndex, TopicId, TopicPartition};
use corelog_core::metadata::command::TopicRef;
use corelog_core::metadata::{Image, Topic};
use corelog_core::record::schema_ids::Part;
use corelog_core::record::{Codec, Compression, Rules, TimestampRule};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::delete_topics::DeletableTopicResult;
use corelog_wire::text::Str;
use corelog_wire::uuid::Uuid;

use crate::schema_index::Subjects;
use crate::translate::ApiError;
use corelog_config::broker::Config;
use corelog_config::topic::{self, Cleanup, Timestamps, TopicConfig};

/// Topics in the cache.
const CACHED: usize = 10_000;

/// The cache is also emptied at so many entries beyond twice the existing topics: most entries are
/// then of deleted topics, and keep the states of their partitions in memory.
const SLACK: usize = 16;

/// A topic with its parsed settings.
pub(crate) struct KnownTopic {
    pub(crate) topic: Arc<Topic>,
    pub(crate) config: TopicConfig,
    /// By [`Part`], the subjects of the schemas that records must name.
    pub(crate) subjects: [Option<Subjects>; 2],
}

/// Whether the schema ids of keys, and of values, are validated.
pub(crate) type ValidatedParts = [bool; 2];

impl KnownTopic {
    pub(crate) fn validated_parts(&self) -> ValidatedParts {
        self.subjects.each_ref().map(Option::is_some)
    }

    /// The rules for batches of requests of this Produce version.
    pub(crate) fn rules(&self, produce_version: i16) -> Rules {
        let compacted = matches!(self.config.cleanup, Cleanup::Compact | Cleanup::CompactAndDelete)
            && self.config.holding.is_none();
        Rules {
            max_batch_bytes: self.config.max_message_bytes as usize,
            max_record_bytes: self.config.max_record_bytes as usize,
            timestamps: match self.config.timestamps {
                Timestamps::LogAppendTime => TimestampRule::LogAppend,
                Timestamps::CreateTime { before_max_ms, after_max_ms } => TimestampRule::Create {
                    before_max_ms: i64::try_from(before_max_ms).unwrap_or(i64::MAX),
                    after_max_ms: i64::try_from(after_max_ms).unwrap_or(i64::MAX),
                },
            },
            compacted,
            zstd_allowed: produce_version >= 7,
            ..Rules::default()
        }
    }

    /// How its batches are compressed, if it is not for the producer to say.
    pub(crate) fn compression(&self) -> Option<Compression> {
        let (codec, level) = match self.config.compression {
            topic::Compression::Producer => return None,
            topic::Compression::Uncompressed => (Codec::None, None),
            topic::Compression::Gzip(level) => (Codec::Gzip, (level >= 0).then_some(level)),
            topic::Compression::Snappy => (Codec::Snappy, None),
            topic::Compression::Lz4 => (Codec::Lz4, None),
            topic::Compression::Zstd(level) => (Codec::Zstd, Some(level)),
        };
        Some(Compression { codec, level })
    }

    /// One of its partitions.
    pub(crate) fn partition(&self, index: i32) -> Result<TopicPartition, ErrorCode> {
        partition(&self.topic, index)
    }
}

/// A partition of a topic, if it exists.
pub(crate) fn partition(topic: &Topic, index: i32) -> Result<TopicPartition, ErrorCode> {
    match u32::try_from(index) {
        Ok(number) if number < topic.partitions => {
            Ok(TopicPartition { topic: topic.id, index: PartitionIndex(number) })
        }
        _ => Err(ErrorCode::UnknownTopicOrPartition),
    }
}

/// Finds a topic by its id if the request has one, else by its name.
pub(crate) fn find<'a>(
    image: &'a Image,
    id: Uuid,
    name: &Str,
) -> Result<&'a Arc<Topic>, ErrorCode> {
    if id.is_zero() {
        return image.topic(name).ok_or(ErrorCode::UnknownTopicOrPartition);
    }
    image.topic_by_id(TopicId(id.0)).ok_or(ErrorCode::UnknownTopicId)
}

/// The result of a topic that is not deleted.
pub(crate) fn failed_deletion(topic: &TopicRef, error: &ApiError) -> DeletableTopicResult {
    let (name, topic_id) = match topic {
        TopicRef::ByName(name) => (Some(Str::from(name.to_string())), Uuid::ZERO),
        TopicRef::ById(id) => (None, Uuid(id.0)),
    };
    let (error_code, error_message) = (error.code, error.message.clone());
    DeletableTopicResult { name, topic_id, error_code, error_message }
}

/// The cache of one shard.
pub(crate) struct TopicCache {
    /// The broker's settings that the known topics were made with.
    config: RefCell<Arc<Config>>,
    known: RefCell<HashMap<TopicId, Rc<KnownTopic>>>,
}

impl TopicCache {
    pub(crate) fn new(config: Arc<Config>) -> TopicCache {
        TopicCache { config: config.into(), known: RefCell::new(HashMap::new()) }
    }

    /// The topic with its parsed settings. `existing` counts the cluster's topics.
    pub(crate) fn get(
        &self,
        config: &Arc<Config>,
        topic: &Arc<Topic>,
        existing: impl FnOnce() -> usize,
    ) -> Rc<KnownTopic> {
        let mut known = self.known.borrow_mut();
        if !Arc::ptr_eq(&self.config.borrow(), config) {
            self.config.replace(config.clone());
            known.clear();
        }
        if let Some(found) = known.get(&topic.id).filter(|k| Arc::ptr_eq(&k.topic, topic)) {
            return found.clone();
        }
        if known.len() >= CACHED.min(2 * existing() + SLACK) {
            known.clear();
        }
        let (config, _) = TopicConfig::restore(config, &topic.configs);
        let subjects = [(Part::Key, config.key_subjects), (Part::Value, config.value_subjects)]
            .map(|(part, strategy)| Some(Subjects::new(strategy?, &topic.name, part)));
        let fresh = Rc::new(KnownTopic { topic: topic.clone(), config, subjects });
        known.insert(topic.id, fresh.clone());
        fresh
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use corelog_config::load::{Flags, Mode, Sources, UnknownNames, load};
    use corelog_config::machine::Machine;
    use corelog_core::id::LeaderEpoch;
    use corelog_core::metadata::record::{BrokerId, LeaderRecovery, PartitionRecord, Record};

    use super::*;

    /// Topics of so many partitions.
    pub(crate) fn image_of(topics: &[(&str, u32)]) -> Image {
        let mut image = Image::default();
        for (number, (name, partitions)) in (1..).zip(topics) {
            let topic = TopicId([number; 16]);
            let name = (*name).into();
            image.replay(&Record::Topic { name, id: topic }).expect("a topic");
            for index in (0..*partitions).map(PartitionIndex) {
                let broker = BrokerId(1);
                let record = PartitionRecord {
                    topic,
                    index,
                    replicas: vec![broker],
                    isr: vec![broker],
                    removing: Vec::new(),
                    adding: Vec::new(),
                    leader: broker,
                    recovery: LeaderRecovery::Recovered,
                    leader_epoch: LeaderEpoch(0),
                    partition_epoch: 0,
                    directories: Vec::new(),
                    eligible_leaders: None,
                    last_eligible_leaders: None,
                };
                image.replay(&Record::Partition(record)).expect("a partition");
            }
        }
        image
    }

    #[test]
    fn the_cache_keeps_existing_topics_and_few_deleted_ones() {
        let sources = Sources {
            mode: Mode::Production,
            file: None,
            environment: vec![("KAFKA_LOG_DIRS".to_owned(), "/data".to_owned())],
            flags: Flags::default(),
            host_name: "host".to_owned(),
            machine: Machine::default(),
            unknown: UnknownNames::Ignored,
        };
        let config = Arc::new(load(&sources).expect("a valid configuration").config);
        let names = Vec::from_iter((0..100).map(|number| format!("topic-{number}")));
        let image = image_of(&Vec::from_iter(names.iter().map(|name| (&**name, 1))));
        for (existing, kept) in [(100, 100..=100), (1, 1..=2 + SLACK)] {
            let cache = TopicCache::new(config.clone());
            image.topics().for_each(|topic| drop(cache.get(&config, topic, || existing)));
            assert!(kept.contains(&cache.known.borrow().len()), "{existing} topics exist");
        }
    }
}
