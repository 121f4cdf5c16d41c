//! The value of each topic setting: the topic's own, or that of the broker's first synonym that is
//! set.

use std::collections::BTreeMap;

use super::setting::Setting;
use super::settings::Settings;
use super::table;
use super::value::{InvalidValue, Value};

const LAG_MIN: &str = "min.compaction.lag.ms";
const LAG_MAX: &str = "max.compaction.lag.ms";

/// Why a topic's settings are refused; Kafka's INVALID_CONFIG. `Display` is the error message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TopicConfigError {
    /// No such topic setting.
    #[error("Unknown topic config: {0}")]
    UnknownName(String),
    /// Settings without a value.
    #[error("No value given for topic configs: {}", .0.join(","))]
    NullValue(Vec<String>),
    /// A value that the table does not allow.
    #[error(transparent)]
    InvalidValue(#[from] InvalidValue),
    /// A config that a tiered topic cannot have.
    #[error("Invalid configuration of a tiered topic: {0}")]
    Tiered(String),
    /// A config that a holding topic cannot have.
    #[error("Invalid configuration of a topic with delivery.target.topic: {0}")]
    Holding(&'static str),
    /// Compacted at the latest before it may be compacted. Milliseconds.
    #[error(
        "Invalid value {min} for configuration min.compaction.lag.ms: more than \
         max.compaction.lag.ms, which is {max}"
    )]
    LagsCross {
        /// The earliest age.
        min: i64,
        /// The latest age.
        max: i64,
    },
}

/// The values of one topic: its own, and the broker's for all others.
pub(super) struct TopicValues<'a> {
    settings: &'a Settings,
    own: BTreeMap<&'static str, Value>,
}

impl<'a> TopicValues<'a> {
    /// Reads `overrides`. Those that are not allowed are left out and returned as errors.
    pub(super) fn new(
        settings: &'a Settings,
        overrides: &BTreeMap<String, String>,
    ) -> (TopicValues<'a>, Vec<TopicConfigError>) {
        let mut values = TopicValues { settings, own: BTreeMap::new() };
        let mut errors = Vec::new();
        for (name, text) in overrides {
            match own_value(name, text) {
                Ok((name, value)) => {
                    values.own.insert(name, value);
                }
                Err(error) => errors.push(error),
            }
        }
        if let Some(error) = values.lags_cross() {
            values.own.retain(|name, _| ![LAG_MIN, LAG_MAX].contains(name));
            errors.push(error);
        }
        (values, errors)
    }

    /// The topic's own value.
    pub(super) fn own(&self, name: &str) -> Option<&Value> {
        self.own.get(name)
    }

    /// The effective value.
    pub(super) fn effective(&self, setting: &Setting) -> Option<Value> {
        let inherited = || inherited(self.settings, setting);
        self.own.get(setting.name).cloned().or_else(inherited)
    }

    fn lags_cross(&self) -> Option<TopicConfigError> {
        let lag = |name| self.effective(table::find_topic(name)?);
        match (lag(LAG_MIN), lag(LAG_MAX)) {
            (Some(Value::Number(min)), Some(Value::Number(max))) if min > max => {
                Some(TopicConfigError::LagsCross { min, max })
            }
            _ => None,
        }
    }
}

/// The broker's value for a topic's or group's setting: that of the first synonym that has one.
pub(super) fn inherited(settings: &Settings, setting: &Setting) -> Option<Value> {
    for synonym in setting.scope.synonyms() {
        match settings.effective(synonym.name).map(|assigned| &assigned.value) {
            // Negative is "no limit" in every unit.
            Some(Value::Number(value)) if *value >= 0 => {
                return Some(Value::Number(value.saturating_mul(synonym.factor)));
            }
            // A topic has only -1 for it.
            Some(Value::Number(_)) if setting.name == "retention.ms" => {
                return Some(Value::Number(-1));
            }
            Some(value) => return Some(value.clone()),
            None => {}
        }
    }
    setting.default_value()
}

pub(super) fn own_value(name: &str, text: &str) -> Result<(&'static str, Value), TopicConfigError> {
    let Some(setting) = table::find_topic(name) else {
        return Err(TopicConfigError::UnknownName(name.to_owned()));
    };
    Ok((setting.name, setting.parse_sent(text)?))
}
