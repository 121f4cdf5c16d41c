//! The autopilot's settings. They are configs of the whole cluster, so that every controller and
//! every broker goes by the same values.

use std::ops::RangeInclusive;

use crate::metadata::image::RegisteredBroker;
use crate::metadata::record::{ConfigRecord, ConfigResource};
use crate::metadata::{Image, Record, Topic};

/// The config that has the [`Mode`].
pub const MODE: &str = "autopilot";

/// The config for [`Settings::interval_ms`].
pub const INTERVAL: &str = "autopilot.interval.ms";

/// The config for [`Settings::replace_after_ms`].
pub const REPLACE_AFTER: &str = "autopilot.replace.after.ms";

/// The config for [`Settings::copy_rate`].
pub const COPY_RATE: &str = "autopilot.copy.rate";

/// All configs of the cluster.
pub const CONFIGS: [&str; 4] = [MODE, INTERVAL, REPLACE_AFTER, COPY_RATE];

/// The values of [`INTERVAL`]: up to a day.
pub const INTERVALS: RangeInclusive<i64> = 10..=86_400_000;

/// The values of [`REPLACE_AFTER`]: up to a year.
pub const ABSENCES: RangeInclusive<i64> = 1..=365 * 86_400_000;

/// The values of [`COPY_RATE`].
pub const RATES: RangeInclusive<i64> = 1..=i64::MAX;

/// The feature that a broker registers with under Corelog's controllers if it does its part: it
/// reports, and throttles a move as the metadata say. It is never finalized.
pub const FEATURE: &str = "corelog.autopilot";

/// The config with which a topic opts out of balancing.
pub const TOPIC_BALANCE: &str = "autopilot.balance.enable";

/// How much the autopilot may do.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Mode {
    /// It neither plans nor acts.
    Off,
    /// It only says what it would do.
    #[default]
    Advise,
    /// It acts.
    On,
}

impl Mode {
    /// Its value in the config.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Mode::Off => "off",
            Mode::Advise => "advise",
            Mode::On => "on",
        }
    }

    /// The inverse of [`name`](Self::name), in any case.
    #[must_use]
    pub fn parse(text: &str) -> Option<Mode> {
        let all = [Mode::Off, Mode::Advise, Mode::On];
        all.into_iter().find(|mode| mode.name().eq_ignore_ascii_case(text.trim()))
    }

    /// The record that makes it the cluster's mode.
    #[must_use]
    pub fn record(self) -> Record {
        Record::Config(ConfigRecord {
            resource: ConfigResource::Broker,
            resource_name: String::new(),
            name: MODE.to_owned(),
            value: Some(self.name().to_owned()),
        })
    }
}

/// The values of the configs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settings {
    /// How much it may do.
    pub mode: Mode,
    /// The length of a *round*. Brokers report, and the planner runs, once in each. Its waits and
    /// rests are counted in rounds.
    pub interval_ms: u64,
    /// The absence after which a broker's replicas are rebuilt elsewhere.
    pub replace_after_ms: u64,
    /// The most bytes per second that a broker copies for the autopilot's moves, beyond those that
    /// keep up with the producers.
    pub copy_rate: Option<u64>,
}

impl Default for Settings {
    fn default() -> Settings {
        let mode = Mode::default();
        Settings { mode, interval_ms: 30_000, replace_after_ms: 900_000, copy_rate: None }
    }
}

impl Settings {
    /// The cluster's settings. A value that is not valid counts as unset.
    #[must_use]
    pub fn of(image: &Image) -> Settings {
        let (configs, default) = (image.broker_configs(None), Settings::default());
        let get = |name| number(name, configs.get(name)?);
        Settings {
            mode: configs.get(MODE).and_then(|text| Mode::parse(text)).unwrap_or_default(),
            interval_ms: get(INTERVAL).unwrap_or(default.interval_ms),
            replace_after_ms: get(REPLACE_AFTER).unwrap_or(default.replace_after_ms),
            copy_rate: get(COPY_RATE),
        }
    }
}

fn number(name: &str, text: &str) -> Option<u64> {
    let values = match name {
        INTERVAL => INTERVALS,
        REPLACE_AFTER => ABSENCES,
        _ => RATES,
    };
    text.trim().parse().ok().filter(|value| values.contains(value)).map(i64::unsigned_abs)
}

/// What is wrong with a value of one of the [`CONFIGS`], as the rest of a sentence about it.
#[must_use]
pub fn fault(name: &str, text: &str) -> Option<&'static str> {
    match name {
        MODE => Mode::parse(text).is_none().then_some("is not a mode; give on, advise or off"),
        _ if number(name, text).is_some() => None,
        INTERVAL => Some("is out of range; give milliseconds, from 10 up to a day"),
        REPLACE_AFTER => Some("is out of range; give milliseconds, from 1 up to a year"),
        _ => Some("is not a positive integer; give bytes per second"),
    }
}

/// Whether a broker has registered with [`FEATURE`]. Java brokers and earlier releases have not.
#[must_use]
pub fn is_supported_by(broker: &RegisteredBroker) -> bool {
    broker.features.iter().any(|(name, _)| **name == *FEATURE)
}

/// Whether a topic's partitions may move for the sake of balance. Repairs ignore this.
#[must_use]
pub fn may_balance(topic: &Topic) -> bool {
    !topic.configs.get(TOPIC_BALANCE).is_some_and(|text| text.trim().eq_ignore_ascii_case("false"))
}
