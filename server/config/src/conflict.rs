//! Conflicts between settings that are valid by themselves.

use super::cluster::{self, ClusterFault};
use super::controller;
use super::cordon;
use super::form;
use super::group_types;
use super::memory::{MEMORY_RESERVE_PERCENT, Memory};
use super::origin::Origin;
use super::remote::{self, StoreFault};
use super::roles;
use super::setting::Unit;
use super::settings::Settings;
use super::units::pretty;

const HEARTBEAT: &str = "group.consumer.heartbeat.interval.ms";
const SESSION: &str = "group.consumer.session.timeout.ms";
const ASSIGNORS: &str = "group.consumer.assignors";
/// Times of consumer groups, with the settings that are their bounds.
const BOUNDED: [[&str; 3]; 3] = [
    [SESSION, "group.consumer.min.session.timeout.ms", "group.consumer.max.session.timeout.ms"],
    [
        HEARTBEAT,
        "group.consumer.min.heartbeat.interval.ms",
        "group.consumer.max.heartbeat.interval.ms",
    ],
    [
        "group.consumer.assignment.interval.ms",
        "group.consumer.min.assignment.interval.ms",
        "group.consumer.max.assignment.interval.ms",
    ],
];

/// Two settings that contradict each other.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Conflict {
    /// The shares leave no reserve. Percent.
    #[error("the memory.share settings add up to {0} percent")]
    SharesBeyondMemory(u64),
    /// Compacted at the latest before it may be compacted. Milliseconds.
    #[error(
        "log.cleaner.min.compaction.lag.ms is {}, more than log.cleaner.max.compaction.lag.ms ({})",
        pretty(*.min, Unit::Millis), pretty(*.max, Unit::Millis)
    )]
    LagsCross {
        /// The earliest age.
        min: i64,
        /// The latest age.
        max: i64,
    },
    /// Sessions would expire between two heartbeats. Milliseconds.
    #[error(
        "group.consumer.heartbeat.interval.ms is {}, not less than \
         group.consumer.session.timeout.ms ({})",
        pretty(*.heartbeat, Unit::Millis), pretty(*.session, Unit::Millis)
    )]
    BeatsTooSlow {
        /// Between two heartbeats.
        heartbeat: i64,
        /// Until a member counts as gone.
        session: i64,
    },
    /// A time of consumer groups that the broker's own bounds do not allow.
    #[error(
        "{name} is {}, not from {} to {} ({min_name} and {max_name})",
        pretty(*.value, Unit::Millis), pretty(*.min, Unit::Millis), pretty(*.max, Unit::Millis)
    )]
    OutOfBounds {
        /// The setting.
        name: &'static str,
        /// Its value.
        value: i64,
        /// The setting that is its lower bound.
        min_name: &'static str,
        /// The lower bound.
        min: i64,
        /// The setting that is its upper bound.
        max_name: &'static str,
        /// The upper bound.
        max: i64,
    },
    /// A setting of share or streams groups is above another that bounds it.
    #[error("{} is {}, {relation} {} ({})", .names[0], .values[0], .names[1], .values[1])]
    Exceeds {
        /// The setting and its bound.
        names: [&'static str; 2],
        /// Their values.
        values: [i64; 2],
        /// How the first compares with the second.
        relation: &'static str,
    },
    /// Nothing divides the work.
    #[error("group.consumer.assignors is empty")]
    NoAssignor,
    /// Nobody could connect, not even to undo it.
    #[error("max.connections or max.connections.per.ip lets nobody connect")]
    NoConnection,
    /// What is cordoned is no data directory.
    #[error("cordoned.log.dirs names `{0}`, which is not in log.dirs")]
    UnknownCordon(String),
    /// The broker cannot join its cluster.
    #[error(transparent)]
    Cluster(ClusterFault),
    /// The settings give no usable object store.
    #[error(transparent)]
    Store(StoreFault),
}

impl Conflict {
    pub(super) fn remedy(&self) -> String {
        match self {
            Conflict::SharesBeyondMemory(_) => {
                let limit = 100 - MEMORY_RESERVE_PERCENT;
                format!("lower some until they add up to at most {limit}")
            }
            Conflict::LagsCross { .. }
            | Conflict::BeatsTooSlow { .. }
            | Conflict::Exceeds { .. } => "lower the first or raise the second".to_owned(),
            Conflict::OutOfBounds { .. } => "change it, or its bounds".to_owned(),
            Conflict::NoConnection => {
                "raise it, or name addresses in max.connections.per.ip.overrides".to_owned()
            }
            Conflict::UnknownCordon(_) => "name some of those, or `*` alone".to_owned(),
            Conflict::Cluster(fault) => fault.remedy(),
            Conflict::Store(fault) => fault.remedy.to_owned(),
            Conflict::NoAssignor => "name at least one of uniform and range".to_owned(),
        }
    }
}

/// Every conflict among `settings`, with the place to look at first.
pub(super) fn check(settings: &Settings) -> Vec<(Origin, Conflict)> {
    let bounded = BOUNDED.iter().map(|names| (out_of_bounds(settings, names), names.as_slice()));
    let found = [
        (shares_beyond_memory(settings), Memory::SHARES.as_slice()),
        (
            lags_cross(settings),
            &["log.cleaner.min.compaction.lag.ms", "log.cleaner.max.compaction.lag.ms"],
        ),
        (beats_too_slow(settings), &[HEARTBEAT, SESSION]),
        (no_assignor(settings), &[ASSIGNORS]),
        (cordon::of(settings).err().map(Conflict::UnknownCordon), &[cordon::NAME]),
        (no_connection(settings), &["max.connections", "max.connections.per.ip"]),
    ];
    let placed = |(conflict, names): (Option<Conflict>, &[&str])| {
        conflict.map(|conflict| (blame(settings, names), conflict))
    };
    let mut of_cluster = cluster::check(settings);
    if roles::is_controller(settings) {
        let faults = controller::check(settings).into_iter();
        of_cluster.extend(faults.map(|(name, fault)| (settings.origin(name), fault)));
    }
    let of_cluster =
        of_cluster.into_iter().map(|(origin, fault)| (origin, Conflict::Cluster(fault)));
    let found = found.into_iter().chain(bounded).filter_map(placed);
    let of_store = remote::check(settings).err();
    let of_store = of_store.map(|fault| (settings.origin(fault.setting), Conflict::Store(fault)));
    found.chain(exceeding(settings)).chain(of_cluster).chain(of_store).collect()
}

fn exceeding(settings: &Settings) -> impl Iterator<Item = (Origin, Conflict)> {
    let ordered = group_types::ordered().map(|names| (names, 0, "more than"));
    let heartbeats = group_types::HEARTBEATS.map(|names| (names, 1, "not less than"));
    ordered.chain(heartbeats).filter_map(move |(names, margin, relation)| {
        let values = names.map(|name| settings.number(name));
        let conflict = || (blame(settings, &names), Conflict::Exceeds { names, values, relation });
        (values[0] + margin > values[1]).then(conflict)
    })
}

fn no_connection(settings: &Settings) -> Option<Conflict> {
    let overrides = form::address_counts(settings.text("max.connections.per.ip.overrides"))?;
    let most = overrides.into_values().fold(settings.count32("max.connections.per.ip"), u32::max);
    (most == 0 || settings.count("max.connections") == 0).then_some(Conflict::NoConnection)
}

/// Where the first of `names` was written that somebody wrote.
fn blame(settings: &Settings, names: &[&str]) -> Origin {
    let written = names.iter().map(|name| settings.origin(name));
    written.into_iter().find(|origin| *origin != Origin::Default).unwrap_or(Origin::Default)
}

fn shares_beyond_memory(settings: &Settings) -> Option<Conflict> {
    let total: u64 = Memory::SHARES.iter().map(|name| settings.count(name)).sum();
    (total > 100 - MEMORY_RESERVE_PERCENT).then_some(Conflict::SharesBeyondMemory(total))
}

fn beats_too_slow(settings: &Settings) -> Option<Conflict> {
    let (heartbeat, session) = (settings.number(HEARTBEAT), settings.number(SESSION));
    (heartbeat >= session).then_some(Conflict::BeatsTooSlow { heartbeat, session })
}

fn out_of_bounds(settings: &Settings, names: &[&'static str; 3]) -> Option<Conflict> {
    let [name, min_name, max_name] = *names;
    let [value, min, max] = names.map(|name| settings.number(name));
    let conflict = Conflict::OutOfBounds { name, value, min_name, min, max_name, max };
    (!(min..=max).contains(&value)).then_some(conflict)
}

fn no_assignor(settings: &Settings) -> Option<Conflict> {
    settings.list(ASSIGNORS).is_empty().then_some(Conflict::NoAssignor)
}

fn lags_cross(settings: &Settings) -> Option<Conflict> {
    let min = settings.number("log.cleaner.min.compaction.lag.ms");
    let max = settings.number("log.cleaner.max.compaction.lag.ms");
    (min > max).then_some(Conflict::LagsCross { min, max })
}
