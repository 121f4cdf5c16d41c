//! The consumer group in which `corelog group redrive` stores which dead letters it has sent back.
//! Without those offsets every letter would be sent again, so they neither expire nor can be
//! deleted while their topic is the share group's dead-letter topic.

use crate::metadata::Image;

/// Follows the share group's name in the name of that consumer group.
pub const SUFFIX: &str = ".redrive";

/// The group config that names a share group's dead-letter topic.
pub const TOPIC_CONFIG: &str = "errors.deadletterqueue.topic.name";

/// The topic in which the offsets of `group` are a redrive's progress.
#[must_use]
pub fn guarded_topic<'a>(image: &'a Image, group: &str) -> Option<&'a str> {
    let configs = image.group_configs(group.strip_suffix(SUFFIX)?)?;
    Some(configs.get(TOPIC_CONFIG)?.trim())
}
