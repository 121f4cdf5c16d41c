//! Which topics may hold records for which. No topic is both a holding topic and a target, so a
//! record is sent once and never goes round.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use crate::metadata::image::Image;
use crate::metadata::name::{self, CLUSTER_METADATA, NameFault};
use crate::metadata::protection::SCHEMAS;

/// The topic config that names the target, and so makes a holding topic.
pub const TARGET: &str = "delivery.target.topic";

/// The target that a topic's configs name.
#[must_use]
pub fn target_in(configs: &BTreeMap<String, String>) -> Option<&str> {
    configs.get(TARGET).map(|name| name.trim()).filter(|name| !name.is_empty())
}

/// The name of a holding topic, if there is any.
#[must_use]
pub fn any_holding(image: &Image) -> Option<&str> {
    let mut topics = image.topics_by_id();
    topics.find(|topic| target_in(&topic.configs).is_some()).map(|topic| &*topic.name)
}

/// Why a topic cannot have a target.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TargetFault {
    /// No topic can have the target's name.
    Name(NameFault),
    /// The topic or its target is this one, which belongs to the brokers or the registry.
    Reserved(String),
    /// The topic names itself.
    Itself,
    /// The target is a holding topic.
    Holds,
    /// The topic is the target of another.
    IsTarget,
}

impl fmt::Display for TargetFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{TARGET}: ")?;
        match self {
            TargetFault::Name(fault) => write!(f, "{fault}"),
            TargetFault::Reserved(name) => {
                write!(f, "{name} can neither hold records nor be a target; use another topic")
            }
            TargetFault::Itself => write!(f, "a topic cannot be its own target; name another"),
            TargetFault::Holds => {
                write!(f, "the target is a holding topic itself; name a topic without a target")
            }
            TargetFault::IsTarget => write!(
                f,
                "the topic is the target of a holding topic, so it cannot have a target of its \
                 own; hold the records in another topic"
            ),
        }
    }
}

/// The holding topics and the targets of an image, with those that a command has added so far.
/// The image is searched once, and only if the command sets a target.
pub(super) struct Roles<'a> {
    unread: Option<&'a Image>,
    holding: BTreeSet<String>,
    targets: BTreeSet<String>,
}

impl<'a> Roles<'a> {
    pub(super) fn of(image: &'a Image) -> Roles<'a> {
        Roles { unread: Some(image), holding: BTreeSet::new(), targets: BTreeSet::new() }
    }

    /// Checks a topic's new target, which need not exist yet.
    pub(super) fn admit(&mut self, topic: &str, target: &str) -> Result<(), TargetFault> {
        name::check(target).map_err(TargetFault::Name)?;
        let is_reserved =
            |one: &&str| name::is_internal(one) || [CLUSTER_METADATA, SCHEMAS].contains(one);
        if let Some(reserved) = [topic, target].into_iter().find(is_reserved) {
            return Err(TargetFault::Reserved(reserved.to_owned()));
        } else if topic == target {
            return Err(TargetFault::Itself);
        }
        for other in self.unread.take().into_iter().flat_map(Image::topics_by_id) {
            if let Some(its_target) = target_in(&other.configs) {
                self.add(&other.name, its_target);
            }
        }
        if self.holding.contains(target) {
            return Err(TargetFault::Holds);
        } else if self.targets.contains(topic) {
            return Err(TargetFault::IsTarget);
        }
        self.add(topic, target);
        Ok(())
    }

    fn add(&mut self, topic: &str, target: &str) {
        self.holding.insert(topic.to_owned());
        self.targets.insert(target.to_owned());
    }
}
