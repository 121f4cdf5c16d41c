//! What a replay has changed, as the owners of partitions need to know it.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use crate::id::{PartitionIndex, TopicId, TopicPartition};
use crate::metadata::image::{Configs, Image, ReplayError, Topic, tiered};
use crate::metadata::record::{ConfigResource, Record};

/// A change of the metadata. Published to every shard, in the order of versions.
#[derive(Clone, Debug)]
pub struct Delta {
    /// The new image's version. Rises with every delta.
    pub version: u64,
    /// The version of the image that it changes.
    pub since: u64,
    /// The new image.
    pub image: Arc<Image>,
    /// What becomes of which partitions.
    pub changes: Vec<Change>,
}

/// Partitions of one topic with which the same has happened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The topic.
    pub topic: TopicId,
    /// The partitions' numbers.
    pub partitions: Range<u32>,
    /// What has happened.
    pub fate: Fate,
}

/// What has happened with partitions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fate {
    /// They exist now and did not before; their topic was given these configs, defaults aside.
    Created(Configs),
    /// They exist no more. Their ids never come back.
    Removed,
    /// They existed before, and their topic's configs, which are these, or their defaults are new.
    Configured(Configs),
    /// Their replicas, or the directories of those, have changed; their topic has these configs.
    Moved(Configs),
    /// They have a new leader epoch.
    Elected,
    /// Their state has changed within a leader epoch: the ISR, for example.
    Altered,
}

impl Change {
    /// One of the topic's partitions.
    #[must_use]
    pub fn partition(&self, index: u32) -> TopicPartition {
        TopicPartition { topic: self.topic, index: PartitionIndex(index) }
    }
}

impl Delta {
    /// Whether topics are gone.
    pub fn removes_topics(&self) -> bool {
        self.changes.iter().any(|change| change.fate == Fate::Removed)
    }

    /// Whether a broker was registered, fenced, unfenced or otherwise changed since `old`.
    pub fn changes_brokers(&self, old: &Image) -> bool {
        !self.image.brokers().eq(old.brokers())
    }

    /// The change that committed `records` make to `old`.
    ///
    /// # Errors
    ///
    /// A record contradicts those before it.
    pub fn from_records(old: &Image, records: &[Record]) -> Result<Delta, ReplayError> {
        let mut image = old.clone();
        for record in records {
            image.replay(record)?;
        }
        let ids = touched(old, &image, records);
        Ok(Delta::between(old, &Arc::new(image), ids, records.iter().any(is_broker_config)))
    }

    /// The change from `old` to a later snapshot, without the records between them.
    #[must_use]
    pub fn from_snapshot(old: &Image, new: &Arc<Image>) -> Delta {
        Delta::between(old, new, old.changed_topics(new), !new.has_broker_configs_of(old))
    }

    /// Compares the topics with these ids, or all if the defaults of their configs are new.
    fn between(
        old: &Image,
        new: &Arc<Image>,
        mut ids: BTreeSet<TopicId>,
        has_new_defaults: bool,
    ) -> Delta {
        let (version, since) = (new.version(), old.version());
        let mut delta = Delta { version, since, image: new.clone(), changes: Vec::new() };
        if has_new_defaults {
            ids.extend(new.topics().map(|topic| topic.id));
        }
        for id in ids {
            match (old.topic_by_id(id), new.topic_by_id(id)) {
                (Some(old), None) => delta.add(id, 0..old.partitions, Fate::Removed),
                (Some(old), Some(new)) if Arc::ptr_eq(old, new) && !has_new_defaults => {}
                (old, Some(new)) => delta.add_topic(old, new, has_new_defaults),
                (None, None) => {}
            }
        }
        delta
    }

    fn add_topic(&mut self, old: Option<&Arc<Topic>>, new: &Topic, has_new_defaults: bool) {
        let before = old.map_or(0, |old| old.partitions);
        // A quorum that was recovered from a survivor may lack the last partitions.
        self.add(new.id, new.partitions..before, Fate::Removed);
        let before = before.min(new.partitions);
        for index in (0..before).map(PartitionIndex) {
            if old.is_some_and(|old| !old.replicas(index).eq(new.replicas(index))) {
                self.add(new.id, index.0..index.0 + 1, Fate::Moved(new.configs.clone()));
            }
        }
        if let Some(old) = old {
            self.add_states(old, new);
        }
        if has_new_defaults || old.is_some_and(|old| old.configs != new.configs) {
            self.add(new.id, 0..before, Fate::Configured(new.configs.clone()));
        }
        self.add(new.id, before..new.partitions, Fate::Created(new.configs.clone()));
    }

    /// Neighbours share one change: a start elects the leaders of all partitions.
    fn add_states(&mut self, old: &Topic, new: &Topic) {
        for index in (0..old.partitions.min(new.partitions)).map(PartitionIndex) {
            let fate = match old.epochs(index).leader == new.epochs(index).leader {
                false => Fate::Elected,
                true if old.partition(index) != new.partition(index) => Fate::Altered,
                true => continue,
            };
            let continues = |last: &&mut Change| {
                last.topic == new.id && last.fate == fate && last.partitions.end == index.0
            };
            match self.changes.last_mut().filter(continues) {
                Some(last) => last.partitions.end += 1,
                None => self.add(new.id, index.0..index.0 + 1, fate),
            }
        }
    }

    fn add(&mut self, topic: TopicId, partitions: Range<u32>, fate: Fate) {
        if !partitions.is_empty() {
            self.changes.push(Change { topic, partitions, fate });
        }
    }
}

fn is_broker_config(record: &Record) -> bool {
    let Record::Config(config) = record else { return false };
    config.resource == ConfigResource::Broker && !config.name.starts_with(tiered::DELETED_PREFIX)
}

/// The topics that `records` are about.
fn touched(old: &Image, new: &Image, records: &[Record]) -> BTreeSet<TopicId> {
    let mut ids = BTreeSet::new();
    for record in records {
        match record {
            Record::Topic { id, .. } | Record::RemoveTopic(id) => _ = ids.insert(*id),
            Record::Partition(partition) => _ = ids.insert(partition.topic),
            Record::PartitionChange(change) => _ = ids.insert(change.topic),
            Record::Config(config) if config.resource == ConfigResource::Topic => {
                let named = [old, new].map(|image| image.topic(&config.resource_name));
                ids.extend(named.into_iter().flatten().map(|topic| topic.id));
            }
            // It raises partition epochs, of one topic or of all.
            Record::Other(other) if other.name() == "clear_elr" => {
                ids.extend(new.topics().map(|topic| topic.id));
            }
            _ => {}
        }
    }
    ids
}
