//! Settings of share groups (`group.share.*`), of their coordinator (`share.coordinator.*`) and of
//! dead-letter topics (`errors.deadletterqueue.*`), and what one group's configs make of them.

mod backoff;
mod letters;
mod reset;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use crate::metadata::group_config::{Bounded, GroupConfigs, dynamic_config};
use crate::metadata::image::Image;
use crate::metadata::record::BrokerId;

pub use backoff::{BACKOFF_CONFIG, Backoff, MAX_BACKOFF_CONFIG};
pub use letters::{LetterRules, TopicDefaults};
pub use reset::OffsetReset;

/// The level of `share.version` from which records go to dead-letter topics.
pub const DEAD_LETTER_LEVEL: i16 = 2;
/// The topic config that lets share groups write their dead letters to the topic.
pub const DEAD_LETTER_TOPIC_CONFIG: &str = "errors.deadletterqueue.group.enable";

/// One broker's settings for share groups. Times are milliseconds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShareSettings {
    /// The broker whose dynamic configs override these settings.
    pub broker: BrokerId,
    /// `group.share.session.timeout.ms`
    pub session_ms: Bounded,
    /// `group.share.heartbeat.interval.ms`
    pub heartbeat_ms: Bounded,
    /// `group.share.assignment.interval.ms`
    pub assignment_interval_ms: Bounded,
    /// `group.share.record.lock.duration.ms`
    pub lock_ms: Bounded,
    /// `group.share.delivery.count.limit`
    pub delivery_limit: Bounded,
    /// `group.share.partition.max.record.locks`
    pub max_record_locks: Bounded,
    /// The most members of a group (`group.share.max.size`).
    pub max_size: usize,
    /// The most share sessions of the broker (`group.share.max.share.sessions`).
    pub max_sessions: usize,
    /// The longest wait before a partition's initialization is tried again
    /// (`group.share.initialize.retry.interval.ms`).
    pub initialize_retry_ms: u64,
    /// `errors.deadletterqueue.auto.create.topics.enable`, unless a dynamic config overrides it.
    pub creates_dead_letter_topics: bool,
    /// `errors.deadletterqueue.topic.name.prefix`, unless a dynamic config overrides it.
    pub dead_letter_prefix: Arc<str>,
    /// What applies to a dead-letter topic without configs.
    pub topic_defaults: TopicDefaults,
    /// The share coordinator's settings.
    pub state: StateSettings,
}

/// Settings of the share coordinator and of `__share_group_state`. Times are milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StateSettings {
    /// `share.coordinator.state.topic.num.partitions`
    pub partitions: i32,
    /// `share.coordinator.state.topic.replication.factor`; a single node uses 1.
    pub replication_factor: i16,
    /// `share.coordinator.state.topic.min.isr`; a single node uses 1.
    pub min_isr: i16,
    /// `share.coordinator.state.topic.segment.bytes`
    pub segment_bytes: i32,
    /// `share.coordinator.snapshot.update.records.per.snapshot`
    pub updates_per_snapshot: u32,
    /// `share.coordinator.state.topic.prune.interval.ms`
    pub prune_interval_ms: u64,
    /// `share.coordinator.cold.partition.snapshot.interval.ms`
    pub cold_snapshot_interval_ms: u64,
}

/// What applies to one share group. Times are milliseconds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShareGroupConfig {
    /// The silence after which a member is removed.
    pub session_ms: i32,
    /// The time between a member's heartbeats.
    pub heartbeat_ms: i32,
    /// Whether the group itself sets the time between heartbeats.
    pub has_own_heartbeat: bool,
    /// The least time between two assignments.
    pub assignment_interval_ms: i32,
    /// How long an acquired record stays locked.
    pub lock_ms: i32,
    /// The most deliveries of a record.
    pub delivery_limit: i16,
    /// The pauses between the deliveries of a record, if there are any.
    pub backoff: Option<Backoff>,
    /// The most offsets in flight in one share-partition. With a back-off, only locked ones count.
    pub max_record_locks: u32,
    /// Where a share-partition without a start offset begins.
    pub offset_reset: OffsetReset,
    /// Whether `share.isolation.level` is `read_committed`.
    pub is_read_committed: bool,
    /// Whether members may renew locks.
    pub allows_renew: bool,
    /// `None` if the group names no dead-letter topic, or `share.version` is below 2.
    pub dead_letters: Option<DeadLetterConfig>,
}

/// Where a group's rejected records go.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeadLetterConfig {
    /// The dead-letter topic, which may not exist.
    pub topic: Arc<str>,
    /// Whether a dead letter has a copy of the record, besides the headers that locate it.
    pub copies_record: bool,
    /// The prefix that the broker requires of the topic's name.
    pub prefix: Arc<str>,
    /// Whether the broker creates the topic if it is missing.
    pub creates_topic: bool,
}

impl ShareSettings {
    /// What applies to `group`: its own configs within the broker's bounds, else the broker's.
    #[must_use]
    pub fn of(&self, image: &Image, group: &str) -> ShareGroupConfig {
        let own = GroupConfigs::new(image, self.broker, group);
        let limit = own.number("share.delivery.count.limit", self.delivery_limit);
        let locks = own.number("share.partition.max.record.locks", self.max_record_locks);
        let reset = own.text("share.auto.offset.reset").and_then(OffsetReset::parse);
        ShareGroupConfig {
            session_ms: own.number("share.session.timeout.ms", self.session_ms),
            heartbeat_ms: own.number("share.heartbeat.interval.ms", self.heartbeat_ms),
            has_own_heartbeat: own.text("share.heartbeat.interval.ms").is_some(),
            assignment_interval_ms: own.dynamic_number(
                "share.assignment.interval.ms",
                "group.share.assignment.interval.ms",
                self.assignment_interval_ms,
            ),
            lock_ms: own.number("share.record.lock.duration.ms", self.lock_ms),
            delivery_limit: i16::try_from(limit).unwrap_or(i16::MAX),
            backoff: Backoff::of(&own),
            max_record_locks: locks.unsigned_abs(),
            offset_reset: reset.unwrap_or(OffsetReset::Latest),
            is_read_committed: own.text("share.isolation.level") != Some("read_uncommitted"),
            allows_renew: own.switch("share.renew.acknowledge.enable").unwrap_or(true),
            dead_letters: self.dead_letters(image, &own),
        }
    }

    fn dead_letters(&self, image: &Image, own: &GroupConfigs<'_>) -> Option<DeadLetterConfig> {
        let topic = own.text("errors.deadletterqueue.topic.name")?;
        if topic.is_empty() || image.share_version() < DEAD_LETTER_LEVEL {
            return None;
        }
        let dynamic = |name| dynamic_config(image, self.broker, name);
        let prefix = dynamic("errors.deadletterqueue.topic.name.prefix");
        let creates = dynamic("errors.deadletterqueue.auto.create.topics.enable")
            .map(|text| text.eq_ignore_ascii_case("true"));
        Some(DeadLetterConfig {
            topic: topic.into(),
            copies_record: own.switch("errors.deadletterqueue.copy.record.enable").unwrap_or(true),
            prefix: prefix.map_or_else(|| self.dead_letter_prefix.clone(), Arc::from),
            creates_topic: creates.unwrap_or(self.creates_dead_letter_topics),
        })
    }
}

impl Default for ShareSettings {
    /// Kafka's defaults, except that a group may have locks of a second, and 25 deliveries.
    fn default() -> ShareSettings {
        ShareSettings {
            broker: BrokerId(1),
            session_ms: Bounded::new(45_000, 45_000, 60_000),
            heartbeat_ms: Bounded::new(5_000, 5_000, 15_000),
            assignment_interval_ms: Bounded::new(1_000, 0, 15_000),
            lock_ms: Bounded::new(30_000, 1_000, 60_000),
            delivery_limit: Bounded::new(5, 2, 25),
            max_record_locks: Bounded::new(2_000, 100, 4_000),
            max_size: 200,
            max_sessions: 2_000,
            initialize_retry_ms: 30_000,
            creates_dead_letter_topics: false,
            dead_letter_prefix: "dlq.".into(),
            topic_defaults: TopicDefaults::default(),
            state: StateSettings::default(),
        }
    }
}

impl Default for StateSettings {
    /// Kafka's defaults.
    fn default() -> StateSettings {
        StateSettings {
            partitions: 50,
            replication_factor: 3,
            min_isr: 2,
            segment_bytes: 100 << 20,
            updates_per_snapshot: 500,
            prune_interval_ms: 300_000,
            cold_snapshot_interval_ms: 300_000,
        }
    }
}

impl Default for ShareGroupConfig {
    /// What applies to a group without configs under the default settings.
    fn default() -> ShareGroupConfig {
        ShareSettings::default().of(&Image::default(), "")
    }
}
