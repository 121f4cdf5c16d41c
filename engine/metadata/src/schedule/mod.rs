//! Scheduled delivery: a *holding topic* keeps each record until it is due, and the scheduler then
//! sends it to the topic's *target*.

pub mod headers;
pub mod origin;

pub use self::headers::{ATTEMPTS, BadTime, DELIVER_AFTER, DELIVER_AT, ERROR, due};
pub use self::origin::{Inheritance, inheritance, origin};
use crate::metadata::image::Topic;

/// The topic config that names the target, and so makes a holding topic.
pub const TARGET: &str = "delivery.target.topic";

/// The topic config that stops the sending.
pub const PAUSED: &str = "delivery.paused";

/// The topic config for the least time that a sent record stays in the holding topic.
pub const GRACE_MS: &str = "delivery.grace.ms";

/// The topic config for how far ahead a record may be due when it is produced.
pub const MAX_DELAY_MS: &str = "delivery.max.delay.ms";

/// The group whose offsets hold the scheduler's progress.
pub const GROUP: &str = "__corelog_scheduler";

/// The client id of a node's scheduler.
pub const CLIENT_ID: &str = "corelog-scheduler";

/// How the scheduler's transactional ids begin.
pub const TRANSACTION_PREFIX: &str = "__corelog_scheduler:";

/// The target of a holding topic.
#[must_use]
pub fn target_of(topic: &Topic) -> Option<&str> {
    topic.configs.get(TARGET).map(|name| name.trim()).filter(|name| !name.is_empty())
}
