//! Settings of streams groups (`group.streams.*`), and what one group's configs make of them.

use crate::metadata::group_config::{Bounded, GroupConfigs};
use crate::metadata::image::Image;
use crate::metadata::record::BrokerId;

/// The only task assignor.
pub const STICKY_ASSIGNOR: &str = "sticky";

/// One broker's settings for streams groups. Times are milliseconds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamsSettings {
    /// The broker whose dynamic configs override these settings.
    pub broker: BrokerId,
    /// `group.streams.session.timeout.ms`
    pub session_ms: Bounded,
    /// `group.streams.heartbeat.interval.ms`
    pub heartbeat_ms: Bounded,
    /// `group.streams.assignment.interval.ms`
    pub assignment_interval_ms: Bounded,
    /// `group.streams.initial.rebalance.delay.ms`
    pub initial_delay_ms: Bounded,
    /// `group.streams.task.offset.interval.ms`
    pub task_offset_interval_ms: Bounded,
    /// `group.streams.num.standby.replicas`
    pub standby_replicas: Bounded,
    /// `group.streams.num.warmup.replicas`; only its bounds are used, as in Kafka 4.4.
    pub warmup_replicas: Bounded,
    /// `group.streams.acceptable.recovery.lag`
    pub acceptable_recovery_lag: i64,
    /// `group.streams.rack.aware.assignment.tags`
    pub rack_aware_tags: Vec<String>,
    /// The most members of a group (`group.streams.max.size`).
    pub max_size: usize,
}

/// What applies to one streams group. Times are milliseconds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamsGroupConfig {
    /// The silence after which a member is removed.
    pub session_ms: i32,
    /// The time between a member's heartbeats.
    pub heartbeat_ms: i32,
    /// Whether the group itself sets the time between heartbeats.
    pub has_own_heartbeat: bool,
    /// The least time between two assignments.
    pub assignment_interval_ms: i32,
    /// How long the first members wait for others before the first assignment.
    pub initial_delay_ms: i32,
    /// The time between a member's reports of its tasks' offsets.
    pub task_offset_interval_ms: i32,
    /// The standby tasks for each stateful task.
    pub standby_replicas: i32,
    /// The lag in records up to which a task counts as caught up.
    pub acceptable_recovery_lag: i64,
    /// The client tags that members should have, for the placement of standby tasks.
    pub rack_aware_tags: Vec<String>,
}

impl StreamsSettings {
    /// What applies to `group`: its own configs within the broker's bounds, else the broker's.
    #[must_use]
    pub fn of(&self, image: &Image, group: &str) -> StreamsGroupConfig {
        let own = GroupConfigs::new(image, self.broker, group);
        let lag = own.text("streams.acceptable.recovery.lag").and_then(|text| text.parse().ok());
        let tags = own.text("streams.rack.aware.assignment.tags").map(|list| {
            list.split(',').map(str::trim).filter(|tag| !tag.is_empty()).map(String::from).collect()
        });
        StreamsGroupConfig {
            session_ms: own.number("streams.session.timeout.ms", self.session_ms),
            heartbeat_ms: own.number("streams.heartbeat.interval.ms", self.heartbeat_ms),
            has_own_heartbeat: own.text("streams.heartbeat.interval.ms").is_some(),
            assignment_interval_ms: own.dynamic_number(
                "streams.assignment.interval.ms",
                "group.streams.assignment.interval.ms",
                self.assignment_interval_ms,
            ),
            initial_delay_ms: own
                .number("streams.initial.rebalance.delay.ms", self.initial_delay_ms),
            task_offset_interval_ms: own
                .number("streams.task.offset.interval.ms", self.task_offset_interval_ms),
            standby_replicas: own.number("streams.num.standby.replicas", self.standby_replicas),
            acceptable_recovery_lag: lag.unwrap_or(self.acceptable_recovery_lag),
            rack_aware_tags: tags.unwrap_or_else(|| self.rack_aware_tags.clone()),
        }
    }
}

impl Default for StreamsSettings {
    /// Kafka's defaults.
    fn default() -> StreamsSettings {
        StreamsSettings {
            broker: BrokerId(1),
            session_ms: Bounded::new(45_000, 45_000, 60_000),
            heartbeat_ms: Bounded::new(5_000, 5_000, 15_000),
            assignment_interval_ms: Bounded::new(1_000, 0, 15_000),
            initial_delay_ms: Bounded::new(3_000, 0, i32::MAX),
            task_offset_interval_ms: Bounded::new(60_000, 15_000, i32::MAX),
            standby_replicas: Bounded::new(0, 0, 2),
            warmup_replicas: Bounded::new(2, 0, 20),
            acceptable_recovery_lag: 10_000,
            rack_aware_tags: Vec::new(),
            max_size: i32::MAX as usize,
        }
    }
}
