//! Checks the settings that clients set for a group. Stored settings are read by the coordinator
//! (`ConsumerSettings` in the engine), which keeps them within the broker's bounds.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use corelog_core::group::settings::{ASSIGNMENT_INTERVAL_CONFIG, HEARTBEAT_CONFIG, SESSION_CONFIG};

use super::broker::Config;
use super::table;
use super::value::{InvalidValue, Value};

/// Why a group's settings are refused; Kafka's INVALID_CONFIG. `Display` is the error message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GroupConfigError {
    /// No such group setting.
    #[error("Unknown group config name: {0}; describe the group for a list")]
    UnknownName(String),
    /// A value that the table does not allow.
    #[error(transparent)]
    InvalidValue(#[from] InvalidValue),
    /// A time that the broker does not let groups have. Milliseconds.
    #[error(
        "Invalid value {value} for configuration {name}: must be from {} to {}, the broker's \
         bounds (group.consumer.min.* and group.consumer.max.*)", .bounds.start(), .bounds.end()
    )]
    OutOfBounds {
        /// The setting.
        name: &'static str,
        /// The requested value.
        value: i64,
        /// The broker's bounds.
        bounds: RangeInclusive<i32>,
    },
    /// Members would count as gone between two heartbeats. Milliseconds.
    #[error(
        "Invalid value {session} for configuration consumer.session.timeout.ms: must be more than \
         consumer.heartbeat.interval.ms, which is {heartbeat}"
    )]
    BeatsTooSlow {
        /// Between two heartbeats.
        heartbeat: i64,
        /// Until a member counts as gone.
        session: i64,
    },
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
    let time = |name: &str| match own.get(name) {
        Some(Value::Number(value)) => Some(*value),
        _ => None,
    };
    let (session, heartbeat) = (time(SESSION_CONFIG), time(HEARTBEAT_CONFIG));
    if session.is_none() && heartbeat.is_none() {
        return Ok(());
    }
    let times = &config.groups.coordinator.consumer.times;
    let session = session.unwrap_or(times.session_ms.into());
    let heartbeat = heartbeat.unwrap_or(times.heartbeat_ms.into());
    match heartbeat < session {
        true => Ok(()),
        false => Err(GroupConfigError::BeatsTooSlow { heartbeat, session }),
    }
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
    let bounds = &config.groups.coordinator.consumer.bounds;
    let bounds = match setting.name {
        SESSION_CONFIG => &bounds.session,
        HEARTBEAT_CONFIG => &bounds.heartbeat,
        ASSIGNMENT_INTERVAL_CONFIG => &bounds.assignment_interval,
        _ => return Ok(value),
    };
    let allowed = i64::from(*bounds.start())..=i64::from(*bounds.end());
    match value {
        Value::Number(value) if !allowed.contains(&value) => {
            let (name, bounds) = (setting.name, bounds.clone());
            Err(GroupConfigError::OutOfBounds { name, value, bounds })
        }
        value => Ok(value),
    }
}
