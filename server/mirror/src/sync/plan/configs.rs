//! Which configs a copy gets.

use std::collections::{BTreeMap, BTreeSet};

use corelog_config::mirror::FAILOVERS;
use corelog_config::topic::accepts;

const ENDLESS: &str = "9223372036854775807";
const LAG_MIN: &str = "min.compaction.lag.ms";
const LAG_MAX: &str = "max.compaction.lag.ms";
const BEFORE: &str = "message.timestamp.before.max.ms";
const AFTER: &str = "message.timestamp.after.max.ms";
/// Stands for both of the above before Kafka 3.6, and for each that is endless until 4.0.
const DIFFERENCE: &str = "message.timestamp.difference.max.ms";

/// A local default in place of one of these could delete records.
pub(crate) const ESSENTIAL: [&str; 3] = ["cleanup.policy", "retention.bytes", "retention.ms"];

/// Copied even if they are the source's defaults, like [`ESSENTIAL`].
const EFFECTIVE: [&str; 11] = [
    "compression.type",
    "delete.retention.ms",
    "max.message.bytes",
    "message.timestamp.type",
    "min.cleanable.dirty.ratio",
    "segment.bytes",
    "segment.ms",
    AFTER,
    BEFORE,
    LAG_MAX,
    LAG_MIN,
];

/// Copied if the topic sets them on either side.
const RARE: [&str; 7] = [
    "compression.gzip.level",
    "compression.lz4.level",
    "compression.zstd.level",
    "errors.deadletterqueue.group.enable",
    "max.decompressed.message.bytes",
    "segment.jitter.ms",
    FAILOVERS,
];

/// Configs to set, or without a value to delete.
pub(crate) type Changes = Vec<(String, Option<String>)>;

/// The configs of a topic, a group or a broker.
#[derive(Clone, Debug, Default)]
pub(crate) struct Described {
    /// The effective values.
    pub(crate) values: BTreeMap<String, String>,
    /// The names that the resource sets itself.
    pub(crate) own: BTreeSet<String>,
}

impl Described {
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.values.get(name).map(String::as_str)
    }
}

/// The changes for a topic that sets `local`, and each omitted config as `NAME=VALUE`.
pub(crate) fn of_topic(
    source: &Described,
    local: &BTreeMap<String, String>,
) -> (Changes, Vec<String>) {
    let is_set = |name: &&str| source.own.contains(*name) || local.contains_key(*name);
    let copied = ESSENTIAL.into_iter().chain(EFFECTIVE).chain(RARE.into_iter().filter(is_set));
    let copied = BTreeSet::from_iter(copied);
    let lag = |name| translated(source, name)?.parse::<i64>().ok();
    let lags_cross = lag(LAG_MIN).zip(lag(LAG_MAX)).is_some_and(|(min, max)| min > max);
    let (mut changes, mut omitted) = (Vec::new(), Vec::new());
    for &name in &copied {
        let Some(value) = translated(source, name) else { continue };
        if !accepts(name, value) || lags_cross && name == LAG_MAX {
            omitted.push(format!("{name}={value}"));
        } else if local.get(name).is_none_or(|local| local != value) {
            changes.push((name.to_owned(), Some(value.to_owned())));
        }
    }
    for name in &source.own {
        let is_handled = copied.contains(name.as_str())
            || name == DIFFERENCE
            || name.starts_with("mirror.")
            || name.ends_with(".throttled.replicas")
            || local.contains_key(name);
        let value = source.get(name).filter(|_| !is_handled);
        omitted.extend(value.map(|value| format!("{name}={value}")));
    }
    (changes, omitted)
}

/// The value in the terms of today's Kafka.
fn translated<'a>(source: &'a Described, name: &str) -> Option<&'a str> {
    let value = match (name, source.get(name)) {
        (BEFORE | AFTER, value @ (None | Some(ENDLESS))) => source.get(DIFFERENCE).or(value)?,
        (_, value) => value?,
    };
    let number = value.parse::<i128>().unwrap_or(0);
    // Redpanda turns a limit off with -1, and has unsigned sizes and a word for "nothing".
    Some(match (name, value) {
        ("retention.ms" | "retention.bytes", _) if number < 0 || number > i64::MAX.into() => "-1",
        ("delete.retention.ms" | "segment.ms", _) if number < 0 => ENDLESS,
        ("segment.bytes" | "max.message.bytes", _) if number > i32::MAX.into() => "2147483647",
        ("compression.type", "none") => "producer",
        ("cleanup.policy", "none") => "",
        _ => value,
    })
}

/// The changes that give a local queue the configs that the source's queue sets.
pub(crate) fn of_queue(source: &Described, local: &Described) -> Changes {
    let own = |side: &Described, name: &str| {
        side.values.get(name).filter(|_| side.own.contains(name)).cloned()
    };
    (source.own.union(&local.own))
        .filter(|name| name.starts_with("share.") || name.starts_with("errors."))
        .filter(|name| own(source, name) != own(local, name))
        .map(|name| (name.clone(), own(source, name)))
        .collect()
}
