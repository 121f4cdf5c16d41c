//! Finds settings in the table.

use std::borrow::Cow;
use std::collections::HashMap;
use std::sync::LazyLock;

use super::kafka_only;
use super::patterns::is_among;
use super::rows::broker_settings::BROKER;
use super::rows::core_settings::CORE;
use super::rows::group_settings::GROUP;
use super::rows::ignored_settings::ALTERABLE;
use super::rows::topic_settings::TOPIC;
use super::security_names as names;
use super::setting::{self, Effect, Setting, UpdateMode};

/// The broker's settings, in the groups of the documentation.
#[must_use]
pub fn groups() -> &'static [setting::SettingGroup] {
    BROKER
}

/// Every broker setting.
pub fn broker() -> impl Iterator<Item = &'static Setting> {
    BROKER.iter().flat_map(|group| group.rows)
}

/// Every topic setting, by name.
pub fn topic() -> impl Iterator<Item = &'static Setting> {
    TOPIC.iter()
}

/// Every setting of a group, by name.
pub fn group() -> impl Iterator<Item = &'static Setting> {
    GROUP.iter()
}

/// Every setting of a core. `N` in its name stands for a core or a range of cores.
pub fn core() -> impl Iterator<Item = &'static Setting> {
    CORE.iter()
}

/// Whether a cluster-wide config means nothing to Corelog, but may to the cluster's Java brokers.
#[must_use]
pub fn is_for_java_brokers(name: &str) -> bool {
    match find_dynamic(name) {
        _ if names::find(name).is_some() => false,
        None => {
            !is_among("ssl.* sasl.* group.streams.* group.share.*", name)
                && kafka_only::names().all(|known| known != name)
        }
        Some(setting) => {
            setting.change == UpdateMode::AtStart
                && matches!(setting.effect, Effect::Later(_) | Effect::Never(_))
        }
    }
}

/// Whether a broker config is known neither as Corelog's nor as Kafka's, although a cluster would
/// store it.
#[must_use]
pub fn is_unknown(name: &str) -> bool {
    find_dynamic(name).is_none() && is_for_java_brokers(name) && !name.starts_with("mirror.")
}

/// The broker setting that an unknown name may be a slip for.
#[must_use]
pub fn nearest_broker(name: &str) -> Option<&'static str> {
    nearest(name, broker().chain(ALTERABLE).map(|row| row.name).chain(kafka_only::names()))
}

/// The broker setting of this name or alias.
#[must_use]
pub fn find_broker(name: &str) -> Option<&'static Setting> {
    // Describing one topic looks up a hundred names.
    static BY_NAME: LazyLock<HashMap<&str, &Setting>> = LazyLock::new(|| {
        let mut rows = HashMap::new();
        for row in broker() {
            for name in row.aliases.iter().chain([&row.name]) {
                rows.entry(*name).or_insert(row);
            }
        }
        rows
    });
    BY_NAME.get(name).copied()
}

/// The same, also with the prefix of a listener, and the name under which its value is kept.
#[must_use]
pub fn find_key(name: &str) -> Option<(Cow<'static, str>, &'static Setting)> {
    let prefixed = || Some((name.to_owned().into(), find_prefixed(name)?));
    find_broker(name).map(|row| (row.name.into(), row)).or_else(prefixed)
}

/// The row of a setting with the prefix of a listener.
pub(super) fn find_prefixed(name: &str) -> Option<&'static Setting> {
    const LIMITS: &str = "max.connections max.connection.creation.rate num.network.threads";
    let (_, bare) = name.strip_prefix("listener.name.")?.split_once('.')?;
    if is_among(LIMITS, bare) { find_broker(bare) } else { names::prefixed(name) }
}

/// The row of a dynamic broker config, which may be one that only Kafka applies.
#[must_use]
pub fn find_dynamic(name: &str) -> Option<&'static Setting> {
    find_key(name).map(|(_, row)| row).or_else(|| ALTERABLE.iter().find(|row| row.name == name))
}

/// The topic setting of this name.
#[must_use]
pub fn find_topic(name: &str) -> Option<&'static Setting> {
    topic().find(|row| row.name == name)
}

/// Whether a topic setting is described only while it is set. Tools copy described configs to
/// clusters of Apache Kafka, which refuses these.
#[must_use]
pub fn is_described_only_when_set(name: &str) -> bool {
    let prefixes = ["autopilot.", "confluent.", "deletion.", "delivery.", "mirror."];
    prefixes.iter().any(|prefix| name.starts_with(prefix))
}

/// The group setting of this name.
#[must_use]
pub fn find_group(name: &str) -> Option<&'static Setting> {
    group().find(|row| row.name == name)
}

/// The candidate that is most similar to `name`, if any is similar enough.
pub(super) fn nearest<'a>(
    name: &str,
    candidates: impl Iterator<Item = &'a str>,
) -> Option<&'a str> {
    let limit = (name.len() / 3).min(4);
    let letters = Letters::of(name);
    candidates
        .filter(|candidate| letters.may_be_within(limit, candidate))
        .map(|candidate| (distance(name, candidate), candidate))
        .filter(|(distance, _)| *distance <= limit)
        .min()
        .map(|(_, candidate)| candidate)
}

/// The characters of a name without their order, for a cheap lower bound of the edit distance.
struct Letters {
    /// How often each ASCII character occurs. Candidates have no others.
    counts: [u8; 128],
    len: usize,
}

impl Letters {
    fn of(name: &str) -> Letters {
        let mut counts = [0_u8; 128];
        for byte in name.bytes().filter(u8::is_ascii) {
            counts[usize::from(byte)] = counts[usize::from(byte)].saturating_add(1);
        }
        Letters { counts, len: name.chars().count() }
    }

    /// An edit adds at most one character to those that two names have in common.
    fn may_be_within(&self, edits: usize, candidate: &str) -> bool {
        if self.len.abs_diff(candidate.len()) > edits {
            return false;
        }
        let (mut unused, mut common) = (self.counts, 0);
        for byte in candidate.bytes() {
            if let Some(count @ 1..) = unused.get_mut(usize::from(byte)) {
                *count -= 1;
                common += 1;
            }
        }
        self.len.max(candidate.len()) - common <= edits
    }
}

/// The edit distance: characters to insert, remove, replace, or swap with their neighbour.
fn distance(left: &str, right: &str) -> usize {
    let (left, right): (Vec<char>, Vec<char>) = (left.chars().collect(), right.chars().collect());
    let mut before = vec![0; right.len() + 1];
    let mut above: Vec<usize> = (0..=right.len()).collect();
    for (row, a) in left.iter().enumerate() {
        let mut current = vec![row + 1];
        for (column, b) in right.iter().enumerate() {
            let replaced = above[column] + usize::from(a != b);
            let mut best = replaced.min(above[column + 1] + 1).min(current[column] + 1);
            if row > 0 && column > 0 && *a == right[column - 1] && left[row - 1] == *b {
                best = best.min(before[column - 1] + 1);
            }
            current.push(best);
        }
        before = std::mem::replace(&mut above, current);
    }
    above[right.len()]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn distances() {
        let table = [
            ("", "", 0),
            ("", "abc", 3),
            ("num.partitions", "num.partitions", 0),
            ("num.partition", "num.partitions", 1),
            ("num.patritions", "num.partitions", 1),
            ("nmu.partitionz", "num.partitions", 2),
            ("abc", "xyz", 3),
        ];
        for (left, right, expected) in table {
            assert_eq!(distance(left, right), expected, "{left} {right}");
            assert_eq!(distance(right, left), expected, "{right} {left}");
        }
    }

    #[test]
    fn distances_are_computed_for_few_candidates_and_for_all_near_ones() {
        let names = || broker().map(|row| row.name).chain(crate::kafka_only::names());
        for name in ["plugin.setting123", "log.retention.hour", "nmu.partitionz", "log.dïrs"] {
            let letters = Letters::of(name);
            let (computed, skipped): (Vec<_>, Vec<_>) =
                names().partition(|candidate| letters.may_be_within(4, candidate));
            assert!(computed.len() < 8, "{name}: {computed:?}");
            assert!(skipped.iter().all(|candidate| distance(name, candidate) > 4), "{name}");
        }
    }

    #[test]
    fn the_nearest_name_is_proposed_only_when_it_is_near() {
        let names = ["log.dirs", "log.level", "num.partitions"];
        let table = [
            ("num.partition", Some("num.partitions")),
            ("log.dri", Some("log.dirs")),
            ("colour", None),
            ("x", None),
        ];
        for (name, expected) in table {
            assert_eq!(nearest(name, names.into_iter()), expected, "{name}");
        }
    }
}
