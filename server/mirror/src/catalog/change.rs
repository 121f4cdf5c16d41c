//! What differs for a node's mirrors between two images of the metadata.

use std::collections::BTreeMap;

use corelog_base::id::PartitionIndex;
use corelog_coordinator::group::name::partition_of;
use corelog_metadata::metadata::name::CONSUMER_OFFSETS;
use corelog_metadata::metadata::record::BrokerId;
use corelog_metadata::metadata::{Image, Topic};
use corelog_metadata::mirror::{GROUP, RESTORE, SEALED, Seal, mirror_of};
use serde::{Deserialize, Serialize};

use crate::assignment::MirroredTopic;

/// The broker whose part is meant.
#[derive(Clone, Copy, Debug)]
pub struct Node {
    /// Its `node.id`.
    pub id: i32,
    /// A single node leads everything.
    pub is_clustered: bool,
}

/// A step of a catalog. It may hold credentials, and so has no `Debug`.
#[derive(Clone, Serialize, Deserialize)]
pub struct Change {
    pub(super) settings: Option<Settings>,
    /// Topics whose earlier state goes, each after its mirror's name.
    pub(super) removed: Vec<(String, String)>,
    pub(super) added: Vec<Entry>,
}

/// Everything but the topics.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Settings {
    /// The cluster configs `mirror.*`.
    pub(super) configs: BTreeMap<String, String>,
    pub(super) is_syncing: bool,
    pub(super) lacks_coordinator: bool,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Entry {
    pub(super) mirror: String,
    pub(super) topic: String,
    pub(super) state: TopicState,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum TopicState {
    Mirrored(MirroredTopic),
    Sealed(String),
}

impl Change {
    /// `None` if nothing differs. Takes time in proportion to the changed topics, unless the node
    /// is fenced or unfenced. A new catalog stands for the default image.
    #[must_use]
    pub fn between(node: Node, old: &Image, new: &Image) -> Option<Change> {
        let [before, after] = [old, new].map(|image| View::new(node, image));
        let settings = Some(after.settings()).filter(|settings| *settings != before.settings());
        let mut change = Change { settings, removed: Vec::new(), added: Vec::new() };
        let mut compare = |old: Option<&Topic>, new: Option<&Topic>| {
            let old = old.and_then(|topic| before.entry(topic));
            let new = new.and_then(|topic| after.entry(topic));
            if old != new {
                change.removed.extend(old.map(|entry| (entry.mirror, entry.topic)));
                change.added.extend(new);
            }
        };
        if before.is_fenced == after.is_fenced {
            for [old, new] in old.topic_set().clone().compare(new.topic_set()) {
                compare(old.as_deref(), new.as_deref());
            }
        } else {
            old.topics_by_id().for_each(|topic| compare(Some(topic), None));
            new.topics_by_id().for_each(|topic| compare(None, Some(topic)));
        }
        let has_topics = !change.removed.is_empty() || !change.added.is_empty();
        (change.settings.is_some() || has_topics).then_some(change)
    }
}

struct View<'a> {
    node: Node,
    image: &'a Image,
    is_fenced: bool,
}

impl<'a> View<'a> {
    fn new(node: Node, image: &'a Image) -> View<'a> {
        let own = image.broker(BrokerId(node.id));
        View { node, image, is_fenced: node.is_clustered && own.is_some_and(|own| own.is_fenced) }
    }

    /// The leader epoch, if the node leads the partition.
    fn led(&self, topic: &Topic, index: u32) -> Option<i32> {
        let state = topic.partition(PartitionIndex(index))?;
        let is_leader = !self.node.is_clustered || state.leader.0 == self.node.id;
        (is_leader && !self.is_fenced).then_some(state.epochs.leader.0)
    }

    fn settings(&self) -> Settings {
        let all = self.image.broker_configs(None);
        let own = all.iter().filter(|(name, _)| name.starts_with("mirror."));
        let configs = BTreeMap::from_iter(own.map(|(name, value)| (name.clone(), value.clone())));
        if configs.is_empty() {
            return Settings::default();
        }
        let offsets = self.image.topic(CONSUMER_OFFSETS);
        let led = offsets.and_then(|topic| self.led(topic, partition_of(GROUP, topic.partitions)));
        Settings {
            configs,
            is_syncing: !self.node.is_clustered || led.is_some(),
            lacks_coordinator: offsets.is_none(),
        }
    }

    fn entry(&self, topic: &Topic) -> Option<Entry> {
        let (mirror, state) = match mirror_of(topic) {
            Some(RESTORE) => return None,
            Some(mirror) => (mirror, TopicState::Mirrored(self.mirrored(topic))),
            None => {
                let (mirror, seal) = Seal::parse(topic.configs.get(SEALED)?)?;
                (mirror, TopicState::Sealed(seal.name().to_owned()))
            }
        };
        Some(Entry { mirror: mirror.to_owned(), topic: topic.name.to_string(), state })
    }

    fn mirrored(&self, topic: &Topic) -> MirroredTopic {
        let led = |index: u32| Some((index.cast_signed(), self.led(topic, index)?));
        MirroredTopic {
            id: topic.id.0,
            partitions: topic.partitions,
            configs: (*topic.configs).clone(),
            led: (0..topic.partitions).filter_map(led).collect(),
        }
    }
}
