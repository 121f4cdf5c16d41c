//! Checks the settings that clients set for a group. Stored settings are read by the coordinator
//! (`GroupSettings` in the engine), which keeps them within the broker's bounds.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use corelog_coordinator::group::GroupSettings;
use corelog_coordinator::group::settings::{
    ASSIGNMENT_INTERVAL_CONFIG, HEARTBEAT_CONFIG, SESSION_CONFIG,
};

use super::broker::Config;
use super::table;
use super::value::{InvalidValue, Value};

/// The config that names a share group's dead-letter topic.
pub const DEAD_LETTER_TOPIC: &str = "errors.deadletterqueue.topic.name";

/// Why a group's settings are refused; Kafka's INVALID_CONFIG. `Display` is the error message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GroupConfigError {
    /// No such group setting.
    #[error("Unknown group config name: {0}; describe the group for a list")]
    UnknownName(String),
    /// A value that the table does not allow.
    #[error(transparent)]
    InvalidValue(#[from] InvalidValue),
    /// A number that the broker does not let groups have.
    #[error(
        "Invalid value {value} for configuration {name}: must be from {} to {}, the broker's \
         bounds (group.{kind}.min.* and group.{kind}.max.*)", .bounds.start(), .bounds.end()
    )]
    OutOfBounds {
        /// The setting.
        name: &'static str,
        /// The type of group that the setting is for.
        kind: &'static str,
        /// The requested value.
        value: i64,
        /// The broker's bounds.
        bounds: RangeInclusive<i32>,
    },
    /// Members would count as gone between two heartbeats. Milliseconds.
    #[error(
        "Invalid value {session} for configuration {kind}.session.timeout.ms: must be more than \
         {kind}.heartbeat.interval.ms, which is {heartbeat}"
    )]
    BeatsTooSlow {
        /// The type of group that the settings are for.
        kind: &'static str,
        /// Between two heartbeats.
        heartbeat: i64,
        /// Until a member counts as gone.
        session: i64,
    },
    /// A dead-letter topic with the name of an internal topic.
    #[error(
        "Invalid value {0} for configuration errors.deadletterqueue.topic.name: must not start \
         with __"
    )]
    InternalDeadLetterTopic(String),
    /// A list with an item twice.
    #[error("Invalid value for configuration {0}: must name each item once")]
    Duplicate(&'static str),
}

/// Checks all settings of a group, by the rules of Kafka's `GroupConfig`.
///
/// # Errors
/// The first thing that Kafka would refuse.
pub fn validate(
    config: &Config,
    overrides: &BTreeMap<String, String>,
) -> Result<(), GroupConfigError> {
    let mut own = BTreeMap::new();
    for (name, text) in overrides {
        own.insert(name.as_str(), checked(config, name, text)?);
    }
    let GroupSettings { consumer, share, streams, .. } = &config.groups.coordinator;
    for (kind, session, heartbeat) in [
        ("consumer", consumer.times.session_ms, consumer.times.heartbeat_ms),
        ("share", share.session_ms.default, share.heartbeat_ms.default),
        ("streams", streams.session_ms.default, streams.heartbeat_ms.default),
    ] {
        let time = |name: &str, default: i32| match own.get(format!("{kind}.{name}").as_str()) {
            Some(Value::Number(value)) => *value,
            _ => default.into(),
        };
        let session = time("session.timeout.ms", session);
        let heartbeat = time("heartbeat.interval.ms", heartbeat);
        if heartbeat >= session {
            return Err(GroupConfigError::BeatsTooSlow { kind, heartbeat, session });
        }
    }
    Ok(())
}

/// Whether a group may have this value, without regard to its other settings.
#[must_use]
pub fn accepts(config: &Config, name: &str, text: &str) -> bool {
    checked(config, name, text).is_ok()
}

fn checked(config: &Config, name: &str, text: &str) -> Result<Value, GroupConfigError> {
    let setting = table::find_group(name);
    let setting = setting.ok_or_else(|| GroupConfigError::UnknownName(name.to_owned()))?;
    let value = setting.parse_sent(text)?;
    match (&value, bounds(&config.groups.coordinator, name)) {
        (Value::Number(value), Some(bounds))
            if !i32::try_from(*value).is_ok_and(|value| bounds.contains(&value)) =>
        {
            let kind = setting.name.split('.').next().unwrap_or_default();
            Err(GroupConfigError::OutOfBounds { name: setting.name, kind, value: *value, bounds })
        }
        (Value::Text(topic), _) if name == DEAD_LETTER_TOPIC && topic.starts_with("__") => {
            Err(GroupConfigError::InternalDeadLetterTopic(topic.clone()))
        }
        (Value::List(items), _) if !items.is_empty() && items.len() < text.split(',').count() => {
            Err(GroupConfigError::Duplicate(setting.name))
        }
        _ => Ok(value),
    }
}

/// The broker's bounds for a group's setting, if there are any.
fn bounds(settings: &GroupSettings, name: &str) -> Option<RangeInclusive<i32>> {
    let GroupSettings { consumer, share, streams, .. } = settings;
    let bounded = match name {
        SESSION_CONFIG => return Some(consumer.bounds.session.clone()),
        HEARTBEAT_CONFIG => return Some(consumer.bounds.heartbeat.clone()),
        ASSIGNMENT_INTERVAL_CONFIG => return Some(consumer.bounds.assignment_interval.clone()),
        "share.assignment.interval.ms" => share.assignment_interval_ms,
        "share.delivery.count.limit" => share.delivery_limit,
        "share.heartbeat.interval.ms" => share.heartbeat_ms,
        "share.partition.max.record.locks" => share.max_record_locks,
        "share.record.lock.duration.ms" => share.lock_ms,
        "share.session.timeout.ms" => share.session_ms,
        "streams.assignment.interval.ms" => streams.assignment_interval_ms,
        "streams.heartbeat.interval.ms" => streams.heartbeat_ms,
        "streams.num.standby.replicas" => streams.standby_replicas,
        "streams.num.warmup.replicas" => streams.warmup_replicas,
        "streams.session.timeout.ms" => streams.session_ms,
        "streams.task.offset.interval.ms" => streams.task_offset_interval_ms,
        _ => return None,
    };
    Some(bounded.min..=bounded.max)
}
