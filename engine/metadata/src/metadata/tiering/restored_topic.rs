//! The metadata records of the restore of one topic into a running cluster.

use super::command::RestoredTopic;
use super::restore;
use crate::id::TopicId;
use crate::metadata::image::Image;
use crate::metadata::image::tiered::{self, restores};
use crate::metadata::name::is_internal;
use crate::metadata::placer::Placer;
use crate::metadata::record::{ConfigRecord, ConfigResource, Record};

/// Why a new topic cannot get this name, which no topic has.
#[must_use]
pub fn name_fault(image: &Image, name: &str) -> Option<String> {
    if is_internal(name) {
        return Some(format!("coordinators write {name}; use `corelog group restore`"));
    }
    let other = image.colliding(name).filter(|other| ***other != *name)?;
    Some(format!("the name {name} collides with that of the topic {other}; pass --as NEW"))
}

/// The topic and its origin appear in one step, so a crash leaves both or neither.
pub(super) fn begin(
    placer: &mut dyn Placer,
    image: &Image,
    wanted: &RestoredTopic,
    origin: &str,
) -> Result<Vec<Record>, String> {
    let (name, present) = (&wanted.name, image.topic(&wanted.name));
    if tiered::is_restoring(image) {
        return Err("the cluster is being restored; wait until that is complete".to_owned());
    } else if present.is_some_and(|topic| topic.id != wanted.id) {
        return Err(format!("a topic {name} has just been created; pass --as NEW"));
    } else if !restores::is_unfinished(present.map_or(&wanted.configs, |topic| &topic.configs)) {
        return Err(format!("the topic {name} takes writes, so nothing is restored into it"));
    } else if let Some(fault) = name_fault(image, name).filter(|_| present.is_none()) {
        return Err(fault);
    }
    let mut records = restore::topic(placer, image, wanted)?;
    if present.is_none() {
        records.push(tiered::config_record(&restores::key(wanted.id), Some(origin)));
    }
    Ok(records)
}

pub(super) fn open(
    image: &Image,
    id: TopicId,
    configs: &[(String, Option<String>)],
) -> Result<Vec<Record>, String> {
    let topic = image.topic_by_id(id).ok_or("the new topic has been deleted")?;
    let due = configs.iter().filter(|(name, value)| {
        restores::is_unfinished(&topic.configs) && topic.configs.get(name) != value.as_ref()
    });
    let records = due.cloned().map(|(name, value)| {
        let (resource, resource_name) = (ConfigResource::Topic, topic.name.to_string());
        Record::Config(ConfigRecord { resource, resource_name, name, value })
    });
    Ok(records.collect())
}
