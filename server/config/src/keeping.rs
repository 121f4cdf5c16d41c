//! Which records a topic's configs keep, and what a change of those configs would drop.

use std::collections::BTreeMap;
use std::fmt;

use corelog_metadata::schedule::TARGET;

use super::broker::Config;
use super::table;
use super::topic::{Cleanup, TopicConfig};

const POLICY: &str = "cleanup.policy";
const RETENTION_MS: &str = "retention.ms";
const RETENTION_BYTES: &str = "retention.bytes";
const LAG: &str = "min.compaction.lag.ms";
const TOMBSTONES: &str = "delete.retention.ms";
const TIERED: &str = "remote.storage.enable";

/// The topic configs that decide which records are kept, and have a default on each broker.
pub const INHERITED: [&str; 5] = [POLICY, RETENTION_MS, RETENTION_BYTES, LAG, TOMBSTONES];

/// Whether a topic config decides which records are kept.
#[must_use]
pub fn decides(name: &str) -> bool {
    INHERITED.contains(&name) || name == TIERED || name == TARGET
}

/// Whether a broker's setting is the default of such a config.
#[must_use]
pub fn is_default(name: &str) -> bool {
    let settings = INHERITED.into_iter().filter_map(table::find_topic);
    settings.flat_map(|setting| setting.scope.synonyms()).any(|synonym| synonym.name == name)
}

/// The values of those configs. The default keeps everything.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Keeping {
    deletes: bool,
    compacts: bool,
    retention_ms: Option<u64>,
    retention_bytes: Option<u64>,
    lag_ms: u64,
    tombstones_ms: u64,
    is_tiered: bool,
    is_holding: bool,
}

/// Records that a change no longer keeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// Those that are older than so many milliseconds.
    Age(u64),
    /// The oldest of each partition that has more than so many bytes.
    Size(u64),
    /// Those that are only in the object store.
    Untiering,
    /// Those that a later record of their key has replaced.
    Compaction,
    /// Replaced records and tombstones that compaction had to spare so far.
    EarlierCompaction,
}

impl Keeping {
    /// For a topic of this broker that sets nothing itself.
    #[must_use]
    pub fn defaults(config: &Config) -> Keeping {
        let (topic, _) = TopicConfig::restore(config, &BTreeMap::new());
        Keeping {
            deletes: matches!(topic.cleanup, Cleanup::Delete | Cleanup::CompactAndDelete),
            compacts: matches!(topic.cleanup, Cleanup::Compact | Cleanup::CompactAndDelete),
            retention_ms: topic.retention.ms,
            retention_bytes: topic.retention.bytes,
            lag_ms: topic.compaction.min_lag_ms,
            tombstones_ms: topic.compaction.delete_retention_ms,
            is_tiered: false,
            is_holding: false,
        }
    }

    /// With one value of a topic config. Another config, or an invalid number, changes nothing.
    #[must_use]
    pub fn with(mut self, name: &str, value: &str) -> Keeping {
        let has = |word: &str| value.split(',').any(|item| item.trim() == word);
        match (name, value.trim().parse::<i64>().map(|number| u64::try_from(number).ok())) {
            (POLICY, _) => (self.deletes, self.compacts) = (has("delete"), has("compact")),
            (TIERED, _) => self.is_tiered = value.trim().eq_ignore_ascii_case("true"),
            (TARGET, _) => self.is_holding = !value.trim().is_empty(),
            (RETENTION_MS, Ok(limit)) => self.retention_ms = limit,
            (RETENTION_BYTES, Ok(limit)) => self.retention_bytes = limit,
            (LAG, Ok(Some(ms))) => self.lag_ms = ms,
            (TOMBSTONES, Ok(Some(ms))) => self.tombstones_ms = ms,
            _ => {}
        }
        self
    }

    /// With all the configs that a topic sets.
    #[must_use]
    pub fn with_all(self, own: &BTreeMap<String, String>) -> Keeping {
        own.iter().fold(self, |keeping, (name, value)| keeping.with(name, value))
    }

    /// What is kept now, and would not be `after` a change.
    pub fn losses(self, after: Keeping) -> impl Iterator<Item = Loss> {
        // Retention has spared a holding topic's waiting records, whatever its limits were.
        let ends_holding = self.is_holding && !after.is_holding;
        let lowered = |limit: fn(Keeping) -> Option<u64>| {
            let [old, new] = [self, after].map(|one| limit(one).filter(|_| one.deletes));
            new.filter(|new| ends_holding || old.is_none_or(|old| *new < old))
        };
        let [compacts, compacts_after] = [self, after].map(|one| one.compacts && !one.is_holding);
        let is_earlier = after.lag_ms < self.lag_ms || after.tombstones_ms < self.tombstones_ms;
        let losses = [
            lowered(|one| one.retention_ms).map(Loss::Age),
            // With any limit of size, the scheduler keeps a sent record only for its grace period.
            lowered(|one| one.retention_bytes.map(|most| if one.is_holding { 0 } else { most }))
                .map(Loss::Size),
            (self.is_tiered && !after.is_tiered).then_some(Loss::Untiering),
            (compacts_after && !compacts).then_some(Loss::Compaction),
            (compacts_after && compacts && is_earlier).then_some(Loss::EarlierCompaction),
        ];
        losses.into_iter().flatten()
    }
}

/// The object of "would delete".
impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Loss::Age(ms) => write!(f, "the records that are older than {ms} ms"),
            Loss::Size(bytes) => write!(f, "the records beyond {bytes} bytes of a partition"),
            Loss::Untiering => f.write_str("the records that are only in the object store"),
            Loss::Compaction => f.write_str("all but the last record of each key"),
            Loss::EarlierCompaction => f.write_str("replaced records and tombstones sooner"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keeping(configs: &str) -> Keeping {
        let pairs = configs.split(' ').filter_map(|pair| pair.split_once('='));
        let base = Keeping::default().with(POLICY, "delete").with(RETENTION_MS, "100");
        pairs.fold(base.with(TOMBSTONES, "50"), |all, (name, value)| all.with(name, value))
    }

    #[test]
    fn a_change_loses_what_it_no_longer_keeps() {
        use Loss::{Age, Compaction, EarlierCompaction, Size, Untiering};
        let compact = "cleanup.policy=compact";
        for (before, after, expected) in [
            ("", "retention.ms=99", &[Age(99)][..]),
            ("", "retention.ms=100 segment.ms=1 local.retention.ms=1", &[]),
            ("", "retention.ms=-1 retention.bytes=-7", &[]),
            ("", "retention.ms=soon", &[]),
            ("retention.ms=-1", "", &[Age(100)]),
            ("", "retention.ms=0 retention.bytes=5", &[Age(0), Size(5)]),
            ("retention.bytes=5", "retention.bytes=6", &[]),
            ("", compact, &[Compaction]),
            ("", "cleanup.policy= retention.ms=1", &[]),
            (compact, "cleanup.policy=compact,delete", &[Age(100)]),
            (compact, "retention.ms=-1", &[]),
            (compact, "cleanup.policy=compact retention.ms=1", &[]),
            (compact, "cleanup.policy=compact delete.retention.ms=1", &[EarlierCompaction]),
            ("cleanup.policy=compact min.compaction.lag.ms=9", compact, &[EarlierCompaction]),
            ("min.compaction.lag.ms=9", "", &[]),
            ("remote.storage.enable=TRUE", "", &[Untiering]),
            ("", "remote.storage.enable=true", &[]),
            ("", "delivery.target.topic=t", &[]),
            ("delivery.target.topic=t", "", &[Age(100)]),
            ("delivery.target.topic=t", "retention.ms=-1", &[]),
            ("retention.bytes=5", "retention.bytes=5 delivery.target.topic=t", &[Size(0)]),
        ] {
            let losses = Vec::from_iter(keeping(before).losses(keeping(after)));
            assert_eq!(losses, expected, "{before:?} to {after:?}");
        }
    }

    #[test]
    fn the_defaults_are_known_by_their_names() {
        for name in ["log.retention.ms", "log.cleanup.policy", "log.cleaner.delete.retention.ms"] {
            assert!(is_default(name), "{name}");
        }
        assert!(!is_default("log.segment.bytes"));
    }
}
