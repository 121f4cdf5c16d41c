//! Which topics are protected against their deletion, and against changes that drop records.

use std::sync::Arc;

use crate::metadata::image::{Image, Topic, tiered};

/// The topic config that protects a topic.
pub const PROTECTION: &str = "deletion.protection";

/// The topic of the schema registry.
pub const SCHEMAS: &str = "_schemas";

/// Whether a topic has turned its protection on.
#[must_use]
pub fn is_protected(topic: &Topic) -> bool {
    tiered::is_true(topic.configs.get(PROTECTION))
}

/// The registry's topic, if it is protected for as long as it holds schemas. That needs no stored
/// config, so it covers the topics of earlier releases and of other registries. An unfinished
/// restore deletes only an empty topic, or its own.
#[must_use]
pub fn guarded_schemas(image: &Image) -> Option<&Arc<Topic>> {
    let topic = image.topic(SCHEMAS)?;
    let is_loading = tiered::is_restoring(image) || tiered::restores::is_unfinished(&topic.configs);
    (!topic.configs.contains_key(PROTECTION) && !is_loading).then_some(topic)
}
