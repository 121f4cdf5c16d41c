//! The day after a restore in which `retention.ms` deletes nothing of a restored topic. Its records
//! have aged while the cluster was down, and their consumers have not run.

use crate::id::{Timestamp, TopicId};
use crate::metadata::image::Image;

/// The length of a grace period.
pub const GRACE_MS: i64 = 86_400_000;

/// With a topic id, the reserved cluster config that holds the topic's grace period.
const PREFIX: &str = "remote.log.storage.owner.grace.";

/// The grace period of one topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Grace {
    /// Its end.
    pub until: Timestamp,
    /// The topic's `retention.ms` at the restore. An operator ends the period by going below it.
    pub retention_ms: u64,
}

impl Grace {
    /// That of a topic, which may have ended.
    #[must_use]
    pub fn of(image: &Image, topic: TopicId) -> Option<Grace> {
        let configs = Some(image.tiering_configs()).filter(|all| !all.is_empty())?;
        parse(configs.get(&format!("{PREFIX}{topic}"))?)
    }

    /// The name and the value of its config.
    #[must_use]
    pub fn config(self, topic: TopicId) -> (String, String) {
        (format!("{PREFIX}{topic}"), format!("{},{}", self.until.0, self.retention_ms))
    }

    /// Milliseconds for which it still suspends this `retention.ms`.
    #[must_use]
    pub fn left_ms(self, retention_ms: u64, now: Timestamp) -> u64 {
        let left = u64::try_from(self.until.ms_since(now)).unwrap_or(0);
        if retention_ms < self.retention_ms { 0 } else { left }
    }
}

/// The configs of the periods that ended a day ago, which allows for a wrong clock.
pub fn ended(image: &Image, now: Timestamp) -> impl Iterator<Item = String> {
    let is_over = move |one: Grace| now.ms_since(one.until) >= GRACE_MS;
    let all = image.tiering_configs().iter().filter(|(name, _)| name.starts_with(PREFIX));
    all.filter(move |(_, value)| parse(value).is_none_or(is_over)).map(|(name, _)| name.clone())
}

fn parse(value: &str) -> Option<Grace> {
    let (until, retention_ms) = value.split_once(',')?;
    Some(Grace { until: Timestamp(until.parse().ok()?), retention_ms: retention_ms.parse().ok()? })
}
