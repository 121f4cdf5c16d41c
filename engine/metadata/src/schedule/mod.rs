//! Scheduled delivery: a *holding topic* keeps each record until it is due, and the scheduler then
//! sends it to the topic's *target*.

pub mod headers;
pub mod origin;

pub use self::headers::{ATTEMPTS, BadTime, DELIVER_AFTER, DELIVER_AT, ERROR, due};
pub use self::origin::{Inheritance, inheritance, origin};
pub use crate::metadata::holding::{TARGET, any_holding, target_in};
use crate::metadata::image::Topic;

/// The topic config that stops the sending.
pub const PAUSED: &str = "delivery.paused";

/// The topic config for the least time that a sent record stays in the holding topic.
pub const GRACE_MS: &str = "delivery.grace.ms";

/// The topic config for how far ahead a record may be due when it is produced.
pub const MAX_DELAY_MS: &str = "delivery.max.delay.ms";

/// The group whose offsets hold the scheduler's progress.
pub const GROUP: &str = "__corelog_scheduler";

/// The longest metadata of an offset of [`GROUP`], even if `offset.metadata.max.bytes` is lower.
pub const MAX_PROGRESS_BYTES: usize = 4_096;

/// The client id of a node's scheduler.
pub const CLIENT_ID: &str = "corelog-scheduler";

/// How the scheduler's transactional ids begin.
pub const TRANSACTION_PREFIX: &str = "__corelog_scheduler:";

/// The target of a holding topic.
#[must_use]
pub fn target_of(topic: &Topic) -> Option<&str> {
    target_in(&topic.configs)
}
