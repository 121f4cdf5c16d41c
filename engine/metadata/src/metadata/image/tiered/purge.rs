//! The orders to delete a topic's history from the store. Each is a reserved cluster config, which
//! the keeper removes once the objects are gone.
//!
//! The number is part of the name, so that the removal of a finished purge cannot remove the next.

use crate::id::TopicId;
use crate::metadata::image::Image;

/// Followed by a topic id, a dot and the purge's number.
const PREFIX: &str = "remote.log.storage.owner.purge.";

/// The bits of a number below the version of the metadata. They tell it from the purges of a lost
/// cluster, which the store may still name.
const RANDOM_BITS: u32 = 20;

/// Follows the topic's name in the value of a purge that was ordered while the topic was live.
const LIVE: &str = " live";

/// The value of a purge's config.
#[must_use]
pub fn value(name: &str, is_live: bool) -> String {
    format!("{name}{}", if is_live { LIVE } else { "" })
}

fn latest_value(image: &Image, topic: TopicId) -> Option<&String> {
    image.tiering_configs().get(&key(topic, pending(image, topic)?))
}

/// The name of a topic that has an unfinished purge.
#[must_use]
pub fn name(image: &Image, topic: TopicId) -> Option<&str> {
    latest_value(image, topic).map(|value| value.strip_suffix(LIVE).unwrap_or(value))
}

/// Whether all objects of a topic are to go. A purge that was ordered while the topic was live has
/// promised to leave its records, so it does not cut short the keep time of a later deletion.
#[must_use]
pub fn takes_all(image: &Image, topic: TopicId) -> bool {
    latest_value(image, topic).is_some_and(|value| !value.ends_with(LIVE))
}

/// The name of a purge's config.
#[must_use]
pub fn key(topic: TopicId, number: u64) -> String {
    format!("{PREFIX}{topic}.{number}")
}

/// The unfinished purges of all topics.
pub fn all(image: &Image) -> impl Iterator<Item = (TopicId, u64)> {
    with_prefix(image, PREFIX.to_owned())
}

/// The number of a topic's latest unfinished purge, which also fulfils the earlier ones.
#[must_use]
pub fn pending(image: &Image, topic: TopicId) -> Option<u64> {
    with_prefix(image, format!("{PREFIX}{topic}.")).map(|(_, number)| number).max()
}

/// The number for a new purge. It is never 0.
#[must_use]
pub fn next(image: &Image, topic: TopicId, random: u64) -> u64 {
    let floor = (image.version() << RANDOM_BITS).max(pending(image, topic).unwrap_or(0));
    floor.saturating_add(1 + random % (1 << RANDOM_BITS))
}

fn with_prefix(image: &Image, prefix: String) -> impl Iterator<Item = (TopicId, u64)> {
    let names = image.tiering_configs().range(prefix.clone()..).map(|(name, _)| name);
    names.take_while(move |name| name.starts_with(&prefix)).filter_map(|name| {
        let (topic, number) = name.strip_prefix(PREFIX)?.split_once('.')?;
        Some((TopicId::parse(topic)?, number.parse().ok()?))
    })
}
