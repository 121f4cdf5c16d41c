//! What a node's scheduler has to do, as it follows from the metadata.

#[cfg(test)]
mod tests;

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use corelog_base::id::PartitionIndex;
use corelog_config::broker::Config;
use corelog_config::topic::{Cleanup, TopicConfig};
use corelog_metadata::metadata::image::Configs;
use corelog_metadata::metadata::name::is_internal;
use corelog_metadata::metadata::protection::SCHEMAS;
use corelog_metadata::metadata::record::BrokerId;
use corelog_metadata::metadata::{Image, Topic};
use corelog_metadata::mirror::mirror_of;
use corelog_metadata::schedule::{Inheritance, inheritance, origin, target_of};
use corelog_metadata::tiered::is_restoring;
use serde::{Deserialize, Serialize};

/// A holding topic of which this node leads a partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holding {
    /// The topic's name.
    pub name: String,
    /// The topic's id.
    pub id: [u8; 16],
    /// The topic that gets the records.
    pub target: String,
    /// The target's id and its number of partitions, if it exists. Nothing reads it: it only makes
    /// the assignment differ when the target is created again or grows.
    pub target_shape: Option<([u8; 16], u32)>,
    /// Why nothing may be sent.
    pub obstacle: Option<Obstacle>,
    /// The least time that a sent record stays.
    pub grace_ms: u64,
    /// How long sent records stay: `retention.ms`, 0 with a `retention.bytes`, `None` for ever.
    pub keep_ms: Option<u64>,
    /// The partitions that this node leads. There is at least one.
    pub led: BTreeMap<i32, Led>,
}

/// A partition that this node leads.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Led {
    /// The epoch of this node's leadership.
    pub leader_epoch: i32,
    /// It changes when the partition's records or its progress may have come from a copy.
    pub origin: u64,
    /// What becomes of a progress of another origin that was written for this topic id.
    pub with_same_id: Inherit,
    /// The same for one that was written for another topic id.
    pub with_other_id: Inherit,
}

/// What the scheduler takes over of a progress of another origin. This is [`Inheritance`] in a form
/// that can be serialized, since the engine may not depend on serde.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Inherit {
    /// It belongs to another topic of this name.
    Nothing,
    /// It describes these very records.
    Exact,
    /// It may be ahead of the target, so only its older part counts.
    Rewound,
}

impl From<Inheritance> for Inherit {
    fn from(inheritance: Inheritance) -> Inherit {
        match inheritance {
            Inheritance::Nothing => Inherit::Nothing,
            Inheritance::Exact => Inherit::Exact,
            Inheritance::Rewound => Inherit::Rewound,
        }
    }
}

/// Why the records of a holding topic stay where they are.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Obstacle {
    /// `delivery.paused` is set. It hides the other obstacles.
    Paused,
    /// The target does not exist.
    NoTarget,
    /// The target is mirrored, or is being restored.
    TargetIsReadOnly,
    /// The target is internal, `_schemas`, or a holding topic.
    TargetIsNotAllowed,
}

/// The holding topics of one node. A new one stands for the default image.
pub struct Assignment {
    /// The node's settings without the dynamic ones.
    config: Arc<Config>,
    /// A single node leads everything.
    is_clustered: bool,
    /// All holding topics of the cluster.
    names: BTreeSet<Arc<str>>,
    own: BTreeMap<Arc<str>, Holding>,
}

impl Assignment {
    /// The empty assignment of the node with these settings.
    #[must_use]
    pub fn new(config: Arc<Config>) -> Assignment {
        let is_clustered = config.cluster.is_some();
        Assignment { config, is_clustered, names: BTreeSet::new(), own: BTreeMap::new() }
    }

    /// The topics by ascending name.
    pub fn holdings(&self) -> impl Iterator<Item = &Holding> {
        self.own.values()
    }

    /// Whether the node has nothing to schedule.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.own.is_empty()
    }

    /// Goes from the image that it stands for to a later one, and returns whether it has changed.
    /// Takes time in proportion to the changed topics and the holding topics.
    pub fn advance(&mut self, old: &Image, new: &Image) -> bool {
        let changed = self.changed_topics(old, new);
        if self.names.is_empty() {
            return false;
        }
        let Assignment { config, is_clustered, names, own } = self;
        let node = BrokerId(config.node_id);
        let [before, after] = [old, new].map(|image| Standing::of(node, *is_clustered, image));
        let live = LazyCell::new(|| config.restore_dynamic(&after.of_all, &after.of_node).0);
        let (is_all_stale, mut differs) = (before != after, false);
        names.retain(|name| {
            let known = own.get(name);
            let has_new_target = known.is_some_and(|one| changed.contains(one.target.as_str()));
            if !is_all_stale && !has_new_target && !changed.contains(name) {
                return true;
            }
            let topic = new.topic(name).filter(|topic| target_of(topic).is_some());
            let holding = topic.and_then(|topic| {
                let led = after.led(topic);
                if led.is_empty() { None } else { describe(new, topic, &live, led) }
            });
            differs |= known != holding.as_ref();
            match holding {
                Some(holding) => own.insert(name.clone(), holding),
                None => own.remove(name),
            };
            topic.is_some()
        });
        differs
    }

    /// The changed topics that may matter. New holding topics are added to `names`.
    fn changed_topics(&mut self, old: &Image, new: &Image) -> BTreeSet<Arc<str>> {
        let mut changed = BTreeSet::new();
        for topic in old.topic_set().clone().compare(new.topic_set()).flatten().flatten() {
            let is_holding = target_of(&topic).is_some();
            if is_holding {
                self.names.insert(topic.name.clone());
            }
            if is_holding || !self.own.is_empty() {
                changed.insert(topic.name.clone());
            }
        }
        changed
    }
}

/// All that the assignment depends on beside the topics.
#[derive(PartialEq)]
struct Standing {
    node: BrokerId,
    is_clustered: bool,
    /// The node is fenced, or the cluster's restore may not have brought the progress back yet.
    is_halted: bool,
    /// The dynamic configs, which have defaults for topics.
    of_all: Configs,
    of_node: Configs,
}

impl Standing {
    fn of(node: BrokerId, is_clustered: bool, image: &Image) -> Standing {
        let is_fenced = is_clustered && image.broker(node).is_some_and(|own| own.is_fenced);
        Standing {
            node,
            is_clustered,
            is_halted: is_fenced || is_restoring(image),
            of_all: image.broker_configs(None),
            of_node: image.broker_configs(Some(node)),
        }
    }

    /// A copy is not scheduled. A restored topic stays one until its groups' positions are set.
    fn led(&self, topic: &Topic) -> BTreeMap<i32, Led> {
        if self.is_halted || mirror_of(topic).is_some() {
            return BTreeMap::new();
        }
        let led = |index: u32| {
            let state = topic.partition(PartitionIndex(index))?;
            let led = || Led {
                leader_epoch: state.epochs.leader.0,
                origin: origin(topic, PartitionIndex(index)),
                with_same_id: inheritance(topic, true).into(),
                with_other_id: inheritance(topic, false).into(),
            };
            (!self.is_clustered || state.leader == self.node).then(|| (index.cast_signed(), led()))
        };
        (0..topic.partitions).filter_map(led).collect()
    }
}

fn describe(
    image: &Image,
    topic: &Topic,
    config: &Config,
    led: BTreeMap<i32, Led>,
) -> Option<Holding> {
    let (target, settings) = (target_of(topic)?, TopicConfig::restore(config, &topic.configs).0);
    let keep_ms = match settings.cleanup {
        Cleanup::Keep | Cleanup::Compact => None,
        _ if settings.retention.bytes.is_some() => Some(0),
        Cleanup::Delete | Cleanup::CompactAndDelete => settings.retention.ms,
    };
    let holding = settings.holding?;
    Some(Holding {
        name: topic.name.to_string(),
        id: topic.id.0,
        target: target.to_owned(),
        target_shape: image.topic(target).map(|it| (it.id.0, it.partitions)),
        obstacle: if holding.is_paused { Some(Obstacle::Paused) } else { obstacle(image, target) },
        grace_ms: holding.grace_ms,
        keep_ms,
        led,
    })
}

fn obstacle(image: &Image, target: &str) -> Option<Obstacle> {
    match image.topic(target) {
        _ if is_internal(target) || target == SCHEMAS => Some(Obstacle::TargetIsNotAllowed),
        None => Some(Obstacle::NoTarget),
        Some(topic) if target_of(topic).is_some() => Some(Obstacle::TargetIsNotAllowed),
        Some(topic) => mirror_of(topic).map(|_| Obstacle::TargetIsReadOnly),
    }
}
