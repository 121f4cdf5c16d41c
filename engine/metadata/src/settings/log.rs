//! What a topic's settings mean to its logs.

use std::collections::BTreeMap;
use std::str::FromStr;

use crate::id::AgingTime;
use crate::limits::{DEFAULT_PRODUCERS, POINT_SPACING};
use crate::settings::caching::Caching;
use crate::tiered::grace::Grace;
use crate::{mirror, schedule, tiered};

/// What a log remembers of idempotent producers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProducerMemory {
    /// How many are not parked; the one that wrote longest ago goes first
    /// (`producers.per.partition.max`).
    pub most: usize,
    /// Milliseconds without a batch after which one is forgotten (`producer.id.expiration.ms`).
    pub expiration_ms: i64,
}

/// How long a log keeps its records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Retention {
    /// Whether old segments are deleted (`cleanup.policy`).
    pub deletes: bool,
    /// Milliseconds after the newest record of a segment (`retention.ms`).
    pub ms: Option<u64>,
    /// Bytes of all segments, above which the oldest go (`retention.bytes`).
    pub bytes: Option<u64>,
}

/// How a log is compacted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Compaction {
    /// Whether only the latest record of each key stays (`cleanup.policy`).
    pub compacts: bool,
    /// Milliseconds for which no record is cleaned (`min.compaction.lag.ms`).
    pub min_lag_ms: u64,
    /// Milliseconds after which one is, however little there is to clean (`max.compaction.lag.ms`).
    pub max_lag_ms: u64,
    /// Of a million bytes, more than so many must not have been cleaned before
    /// (`min.cleanable.dirty.ratio`).
    pub min_dirty: u32,
    /// Milliseconds for which tombstones stay once they have been cleaned (`delete.retention.ms`).
    pub delete_retention_ms: u64,
}

/// How a log uses the object store (KIP-405).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tiering {
    /// `remote.storage.enable`
    pub is_enabled: bool,
    /// `remote.log.copy.disable`
    pub is_copy_disabled: bool,
    /// `remote.log.delete.on.disable`
    pub deletes_on_disable: bool,
    /// `local.retention.ms`: -1 for no limit, -2 for `retention.ms`.
    pub local_ms: i64,
    /// `local.retention.bytes`: -1 for no limit, -2 for `retention.bytes`.
    pub local_bytes: i64,
    /// `remote.copy.lag.ms`: -1 for the local retention.
    pub copy_lag_ms: i64,
    /// `remote.copy.lag.bytes`: -1 for the local retention.
    pub copy_lag_bytes: i64,
}

impl Tiering {
    /// Kafka's defaults.
    pub const OFF: Tiering = Tiering {
        is_enabled: false,
        is_copy_disabled: false,
        deletes_on_disable: false,
        local_ms: -2,
        local_bytes: -2,
        copy_lag_ms: 0,
        copy_lag_bytes: -1,
    };

    /// The same with a topic's own settings over it.
    fn with(self, topic: &BTreeMap<String, String>) -> Tiering {
        let flag = |key: &str, default| {
            topic.get(key).map_or(default, |value| value.trim().eq_ignore_ascii_case("true"))
        };
        Tiering {
            is_enabled: flag(tiered::ENABLE, self.is_enabled),
            is_copy_disabled: flag("remote.log.copy.disable", self.is_copy_disabled),
            deletes_on_disable: flag(tiered::DELETE_ON_DISABLE, self.deletes_on_disable),
            local_ms: number(topic, "local.retention.ms", self.local_ms),
            local_bytes: number(topic, "local.retention.bytes", self.local_bytes),
            copy_lag_ms: number(topic, "remote.copy.lag.ms", self.copy_lag_ms),
            copy_lag_bytes: number(topic, "remote.copy.lag.bytes", self.copy_lag_bytes),
        }
    }
}

/// How one log is kept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogConfig {
    /// A segment is rolled before it would exceed this (`segment.bytes`).
    pub segment_bytes: u64,
    /// A segment is rolled when its first record is this much older than the next (`segment.ms`).
    pub segment_ms: u64,
    /// A segment is rolled earlier by up to so much (`segment.jitter.ms`).
    pub segment_jitter_ms: u64,
    /// How long its records stay.
    pub retention: Retention,
    /// After a restore, the time for which they stay whatever their age.
    pub grace: Option<Grace>,
    /// Whether and when those stay that others have superseded.
    pub compaction: Compaction,
    /// Milliseconds that a deleted segment's file stays (`file.delete.delay.ms`).
    pub file_delete_delay_ms: u64,
    /// When a produce is acknowledged (`write.caching`).
    pub caching: Caching,
    /// `min.insync.replicas`. Unset, it depends on the partition's replicas.
    pub min_isr: Option<u32>,
    /// Whether only a mirror writes to the log (`mirror.name`).
    pub is_mirrored: bool,
    /// Its use of the object store.
    pub tiering: Tiering,
    /// What is remembered of its producers.
    pub producers: ProducerMemory,
    /// Bytes between two points of an index; no setting, small in tests.
    pub index_spacing: u64,
}

impl Default for LogConfig {
    /// Kafka's defaults.
    fn default() -> LogConfig {
        LogConfig {
            segment_bytes: 1 << 30,
            segment_ms: 7 * 24 * 3600 * 1000,
            segment_jitter_ms: 0,
            retention: Retention { deletes: true, ms: Some(7 * 24 * 3600 * 1000), bytes: None },
            grace: None,
            compaction: Compaction {
                compacts: false,
                min_lag_ms: 0,
                max_lag_ms: u64::MAX,
                min_dirty: 500_000,
                delete_retention_ms: 24 * 3600 * 1000,
            },
            file_delete_delay_ms: 60_000,
            caching: Caching::OFF,
            min_isr: Some(1),
            is_mirrored: false,
            tiering: Tiering::OFF,
            producers: ProducerMemory { most: DEFAULT_PRODUCERS, expiration_ms: 24 * 3600 * 1000 },
            index_spacing: POINT_SPACING,
        }
    }
}

/// Whether a topic's `cleanup.policy` has this word; `None` if it says nothing.
fn policy(topic: &BTreeMap<String, String>, word: &str) -> Option<bool> {
    let policy = topic.get("cleanup.policy")?;
    Some(policy.split(',').any(|listed| listed.trim() == word))
}

/// What a topic says of a number.
fn number<T: FromStr>(topic: &BTreeMap<String, String>, key: &str, default: T) -> T {
    topic.get(key).and_then(|value| value.trim().parse().ok()).unwrap_or(default)
}

impl Compaction {
    /// A ratio of dirty bytes, 0 to 1, as bytes of a million.
    #[must_use]
    pub fn of_million(ratio: f64) -> u32 {
        (ratio.clamp(0.0, 1.0) * 1e6) as u32
    }

    /// The same with a topic's own settings over it.
    fn with(self, topic: &BTreeMap<String, String>) -> Compaction {
        let ratio = number(topic, "min.cleanable.dirty.ratio", f64::NAN);
        Compaction {
            compacts: policy(topic, "compact").unwrap_or(self.compacts),
            min_lag_ms: number(topic, "min.compaction.lag.ms", self.min_lag_ms),
            max_lag_ms: number(topic, "max.compaction.lag.ms", self.max_lag_ms),
            min_dirty: if ratio.is_nan() { self.min_dirty } else { Compaction::of_million(ratio) },
            delete_retention_ms: number(topic, "delete.retention.ms", self.delete_retention_ms),
        }
    }
}

impl Caching {
    /// The same with a topic's own settings over it.
    fn with(self, topic: &BTreeMap<String, String>) -> Caching {
        let own = topic.get("write.caching").map(|value| value.trim().to_ascii_lowercase());
        Caching {
            is_requested: own.and_then(|value| value.parse().ok()).unwrap_or(self.is_requested),
            max_delay_ms: number(topic, "write.delay.ms", self.max_delay_ms),
            flush_messages: number(topic, "flush.messages", self.flush_messages),
            flush_ms: number(topic, "flush.ms", self.flush_ms),
        }
    }
}

impl Retention {
    /// The same with a topic's own settings over it. A negative limit is none.
    fn with(self, topic: &BTreeMap<String, String>) -> Retention {
        let limit =
            |key: &str, default| match topic.get(key).map(|value| value.trim().parse::<i64>()) {
                Some(Ok(limit)) => u64::try_from(limit).ok(),
                _ => default,
            };
        Retention {
            deletes: policy(topic, "delete").unwrap_or(self.deletes),
            ms: limit("retention.ms", self.ms),
            bytes: limit("retention.bytes", self.bytes),
        }
    }
}

impl LogConfig {
    /// Milliseconds for which a grace period still suspends `retention.ms`.
    #[must_use]
    pub fn grace_ms(&self, now: AgingTime) -> u64 {
        self.grace.zip(self.retention.ms).map_or(0, |(grace, ms)| grace.left_ms(ms, now.steady))
    }

    /// The retention that applies now.
    #[must_use]
    pub fn retention_at(&self, now: AgingTime) -> Retention {
        Retention { ms: self.retention.ms.filter(|_| self.grace_ms(now) == 0), ..self.retention }
    }

    /// How long a tiered log keeps the local copy of uploaded records.
    #[must_use]
    pub fn local_retention(&self) -> Retention {
        let limit = |local: i64, total| if local == -2 { total } else { u64::try_from(local).ok() };
        Retention {
            deletes: true,
            ms: limit(self.tiering.local_ms, self.retention.ms),
            bytes: limit(self.tiering.local_bytes, self.retention.bytes),
        }
    }

    /// Milliseconds after its first record after which a segment is closed (Kafka's
    /// `LogConfig.maxSegmentMs`): what is to be cleaned must be in a closed one.
    #[must_use]
    pub fn max_segment_ms(&self) -> u64 {
        match self.compaction.compacts {
            true => self.segment_ms.min(self.compaction.max_lag_ms),
            false => self.segment_ms,
        }
    }

    /// The config of a topic's logs, with these defaults. Internal topics never cache. Nor do
    /// mirrored topics, whose high watermark tells a promotion what is safe. Their log start
    /// follows the source's, so their retention waits. Only the scheduler deletes the records of a
    /// holding topic, since only it knows which have been sent.
    #[must_use]
    pub fn of_topic(&self, configs: &BTreeMap<String, String>, is_internal: bool) -> LogConfig {
        let mut config = self.with(configs);
        let has_mirror = configs.get(mirror::NAME).is_some_and(|name| !name.is_empty());
        config.is_mirrored = has_mirror && !is_internal;
        config.tiering.is_enabled &= !is_internal;
        let is_holding = schedule::target_in(configs).is_some() && !is_internal;
        // The broker's default may change after a tiered or holding topic was validated.
        config.compaction.compacts &= !config.tiering.is_enabled && !is_holding;
        config.retention.deletes &= !config.is_mirrored && !is_holding;
        if is_internal || config.is_mirrored {
            config.caching = Caching::OFF;
        }
        config
    }

    /// These defaults with a topic's own settings over them. The settings were checked when they
    /// were given; one that does not parse keeps the default.
    #[must_use]
    pub fn with(&self, topic: &BTreeMap<String, String>) -> LogConfig {
        LogConfig {
            segment_bytes: number(topic, "segment.bytes", self.segment_bytes),
            segment_ms: number(topic, "segment.ms", self.segment_ms),
            segment_jitter_ms: number(topic, "segment.jitter.ms", self.segment_jitter_ms),
            retention: self.retention.with(topic),
            grace: self.grace,
            compaction: self.compaction.with(topic),
            file_delete_delay_ms: number(topic, "file.delete.delay.ms", self.file_delete_delay_ms),
            caching: self.caching.with(topic),
            min_isr: topic
                .get("min.insync.replicas")
                .and_then(|it| it.trim().parse().ok())
                .or(self.min_isr),
            is_mirrored: self.is_mirrored,
            tiering: self.tiering.with(topic),
            producers: self.producers,
            index_spacing: self.index_spacing,
        }
    }
}

/// How the metadata log is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MetadataLimits {
    /// Bytes of the log behind a snapshot with which the next is due.
    pub snapshot_bytes: u64,
    /// Milliseconds after which it is due with any.
    pub snapshot_ms: Option<u64>,
    /// Bytes of a segment.
    pub segment_bytes: u64,
    /// Milliseconds after which a segment is closed.
    pub segment_ms: u64,
    /// What stays of the log although two snapshots have it.
    pub retention: Retention,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_logs_of_a_holding_topic_neither_expire_nor_compact() {
        for (target, is_cleaned) in [(None, true), (Some("jobs"), false)] {
            let configs = [("cleanup.policy", "compact,delete"), ("local.retention.ms", "5")];
            let configs = configs.into_iter().chain(target.map(|name| (schedule::TARGET, name)));
            let configs: BTreeMap<String, String> =
                configs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
            let config = LogConfig::default().of_topic(&configs, false);
            assert_eq!([config.retention.deletes, config.compaction.compacts], [is_cleaned; 2]);
            assert_eq!(config.local_retention().ms, Some(5));
        }
    }
}
