//! The autopilot's settings. They are configs of the whole cluster, so that every controller and
//! every broker goes by the same values.

use crate::metadata::{Image, Topic};

/// The config that has the [`Mode`].
pub const MODE: &str = "autopilot";

/// The config for [`Settings::interval_ms`].
pub const INTERVAL: &str = "autopilot.interval.ms";

/// The config for [`Settings::replace_after_ms`].
pub const REPLACE_AFTER: &str = "autopilot.replace.after.ms";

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
}

impl Default for Settings {
    fn default() -> Settings {
        Settings { mode: Mode::default(), interval_ms: 30_000, replace_after_ms: 900_000 }
    }
}

impl Settings {
    /// The cluster's settings. A value that is not valid counts as unset.
    #[must_use]
    pub fn of(image: &Image) -> Settings {
        let (configs, default) = (image.broker_configs(None), Settings::default());
        let ms = |name| configs.get(name)?.trim().parse().ok().filter(|ms: &u64| *ms > 0);
        Settings {
            mode: configs.get(MODE).and_then(|text| Mode::parse(text)).unwrap_or_default(),
            interval_ms: ms(INTERVAL).unwrap_or(default.interval_ms),
            replace_after_ms: ms(REPLACE_AFTER).unwrap_or(default.replace_after_ms),
        }
    }
}

/// Whether a topic's partitions may move for the sake of balance. Repairs ignore this.
#[must_use]
pub fn may_balance(topic: &Topic) -> bool {
    !topic.configs.get(TOPIC_BALANCE).is_some_and(|text| text.trim().eq_ignore_ascii_case("false"))
}
