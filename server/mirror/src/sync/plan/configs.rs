//! Which configs a copy gets.

use std::collections::{BTreeMap, BTreeSet};

use corelog_config::mirror::FAILOVERS;
use corelog_config::topic::accepts;
use corelog_metadata::metadata::protection::PROTECTION;
use corelog_metadata::mirror::SOURCE;
use corelog_metadata::schedule::{GRACE_MS, MAX_DELAY_MS, PAUSED, TARGET};

use crate::copy::needs_config;

const ENDLESS: &str = "9223372036854775807";
const LAG_MIN: &str = "min.compaction.lag.ms";
const LAG_MAX: &str = "max.compaction.lag.ms";
const BEFORE: &str = "message.timestamp.before.max.ms";
const AFTER: &str = "message.timestamp.after.max.ms";
/// Stands for both of the above before Kafka 3.6, and for each that is endless until 4.0.
const DIFFERENCE: &str = "message.timestamp.difference.max.ms";

/// A local default in place of one of these could delete records.
pub(crate) const ESSENTIAL: [&str; 3] = [POLICY, "retention.bytes", "retention.ms"];
pub(crate) const POLICY: &str = "cleanup.policy";

/// These follow even if they are the source's defaults, like [`ESSENTIAL`].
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
const RARE: [&str; 8] = [
    "compression.gzip.level",
    "compression.lz4.level",
    "compression.zstd.level",
    "errors.deadletterqueue.group.enable",
    "max.decompressed.message.bytes",
    "segment.jitter.ms",
    FAILOVERS,
    PROTECTION,
];

/// Those of a holding topic, which `schedules` copies. A copy gets its pause before its target.
pub(crate) const DELIVERY: [&str; 4] = [PAUSED, GRACE_MS, MAX_DELAY_MS, TARGET];

/// Configs to set, or without a value to delete.
pub(crate) type Changes = Vec<(String, Option<String>)>;

/// The values that a topic inherits.
pub(crate) type Defaults = BTreeMap<String, String>;

/// The configs of a topic, a group or a broker.
#[derive(Clone, Debug, Default)]
pub(crate) struct Described {
    /// The effective values.
    pub(crate) values: BTreeMap<String, String>,
    /// The names that the resource sets itself.
    pub(crate) own: BTreeSet<String>,
    /// The values that a topic would have if it set nothing, as far as they are known.
    pub(crate) defaults: BTreeMap<String, String>,
}

impl Described {
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.values.get(name).map(String::as_str)
    }
}

/// Whether a copy with another value could delete records that the source keeps.
pub(crate) fn decides_deletion(name: &str) -> bool {
    ESSENTIAL.contains(&name) || matches!(name, "delete.retention.ms" | LAG_MIN | TARGET)
}

/// Those of one broker's defaults that all `brokers` have. A broker whose defaults are not known
/// may delete other records.
pub(crate) fn shared<'a>(
    mut defaults: Defaults,
    brokers: impl IntoIterator<Item = Option<&'a Defaults>>,
) -> Defaults {
    for other in brokers {
        defaults.retain(|name, value| match other {
            Some(other) => other.get(name) == Some(&*value),
            None => !decides_deletion(name),
        });
    }
    defaults
}

/// A topic in this cluster, or one that is about to be created.
#[derive(Clone, Copy)]
pub(crate) struct Local<'a> {
    pub(crate) topic: &'a str,
    /// The configs that it sets.
    pub(crate) own: &'a BTreeMap<String, String>,
    /// The defaults that all local brokers share. A config without a known one is always set.
    pub(crate) defaults: &'a BTreeMap<String, String>,
}

impl Local<'_> {
    /// Whether the copy sets a config itself. If it does not, later defaults apply to it.
    fn overrides(self, source: &Described, name: &str, value: &str) -> bool {
        let is_value = |other: Option<&String>| other.is_some_and(|other| other == value);
        let is_compacted = source.get(POLICY).is_some_and(|policy| policy.contains("compact"));
        if !is_value(self.defaults.get(name)) || needs_config(self.topic, is_compacted, name, value)
        {
            return true;
        }
        // A source that was a copy itself has this cluster's default, where its own is another.
        let was_copy = source.get(SOURCE).is_some_and(|origin| !origin.is_empty());
        let may_be_ours = was_copy && !is_value(source.defaults.get(name));
        source.own.contains(name) && (!may_be_ours || is_value(self.own.get(name)))
    }

    /// The copy lacks the source's `cleanup.policy`, so that it must not take the source's
    /// retention.
    pub(crate) fn keep_all(self, changes: &mut Changes) {
        changes.retain(|(name, _)| !ESSENTIAL.contains(&name.as_str()));
        for &name in &ESSENTIAL[1..] {
            if self.own.get(name).is_none_or(|value| value != "-1") {
                changes.push((name.to_owned(), Some("-1".to_owned())));
            }
        }
    }
}

/// The changes for a topic, and each omitted config as `NAME=VALUE`. That leaves out
/// [`DELIVERY`].
pub(crate) fn of_topic(source: &Described, copy: Local<'_>) -> (Changes, Vec<String>) {
    let local = copy.own;
    let is_set = |name: &&str| source.own.contains(*name) || local.contains_key(*name);
    let copied = ESSENTIAL.into_iter().chain(EFFECTIVE).chain(RARE.into_iter().filter(is_set));
    let copied = BTreeSet::from_iter(copied);
    let lag = |name| translated(source, name)?.parse::<i64>().ok();
    let lags_cross = lag(LAG_MIN).zip(lag(LAG_MAX)).is_some_and(|(min, max)| min > max);
    let (mut changes, mut omitted) = (Vec::new(), Vec::new());
    for &name in &copied {
        let Some(value) = translated(source, name) else { continue };
        let wanted = copy.overrides(source, name, value).then_some(value);
        if !accepts(name, value) || lags_cross && name == LAG_MAX {
            omitted.push(format!("{name}={value}"));
        } else if local.get(name).map(String::as_str) != wanted {
            changes.push((name.to_owned(), wanted.map(str::to_owned)));
        }
    }
    if translated(source, POLICY).is_some_and(|policy| !accepts(POLICY, policy)) {
        copy.keep_all(&mut changes);
    }
    for name in &source.own {
        let is_handled = copied.contains(name.as_str())
            || name == DIFFERENCE
            || DELIVERY.contains(&name.as_str())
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
