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
/// config, so it covers the topics of earlier releases and of other registries. A restore replaces
/// the topic, and checks by itself that it is empty.
#[must_use]
pub fn guarded_schemas(image: &Image) -> Option<&Arc<Topic>> {
    let topic = image.topic(SCHEMAS)?;
    (!topic.configs.contains_key(PROTECTION) && !tiered::is_restoring(image)).then_some(topic)
}
