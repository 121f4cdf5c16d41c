//! The settings of a topic, with the broker's for those that it does not set.
//!
//! `validate` is for new settings, and refuses what Kafka refuses. `restore` is for stored ones,
//! and never fails, because the broker has to start.

use std::collections::BTreeMap;

use corelog_coordinator::share::settings::DEAD_LETTER_TOPIC_CONFIG;
use corelog_metadata::schedule;
pub use corelog_metadata::settings::caching::Caching;
pub use corelog_metadata::settings::log::Tiering;

use super::broker::Config;
use super::table;
pub use super::topic_values::TopicConfigError;
use super::topic_values::{TopicValues, own_value};
use super::value::Value;

/// The parsed settings of a topic, without those that have no effect.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct TopicConfig {
    /// What happens to old records.
    pub cleanup: Cleanup,
    /// When segments are dropped; meant for `Cleanup` that deletes.
    pub retention: Retention,
    /// How the topic uses the remote store.
    pub tiering: Tiering,
    /// How batches are stored.
    pub compression: Compression,
    /// When records may be compacted.
    pub compaction: Compaction,
    /// The largest record batch, in bytes.
    pub max_message_bytes: u32,
    /// The largest record of a compressed batch, decompressed.
    pub max_record_bytes: u32,
    /// Which timestamps records have.
    pub timestamps: Timestamps,
    /// With `acks=all`, refuse while fewer replicas are in sync.
    pub min_insync_replicas: u32,
    /// When a segment is closed.
    pub segment: Segment,
    /// Milliseconds that a deleted segment's file stays.
    pub file_delete_delay_ms: u64,
    /// The most log bytes between two index entries.
    pub index_interval_bytes: u32,
    /// When a produce is acknowledged.
    pub caching: Caching,
    /// Let a replica that is behind become leader.
    pub unclean_leader_election: bool,
    /// The subjects of the schemas that keys must name; `None` if keys are not validated.
    pub key_subjects: Option<SubjectNameStrategy>,
    /// The same for values.
    pub value_subjects: Option<SubjectNameStrategy>,
    /// `None` unless the topic has a target. Then the scheduler applies `cleanup` and `retention`,
    /// and nothing compacts the topic.
    pub holding: Option<Holding>,
}

/// How a holding topic keeps and sends its records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Holding {
    /// Nothing is sent.
    pub is_paused: bool,
    /// The least milliseconds that a sent record stays.
    pub grace_ms: u64,
    /// The most milliseconds from a record's produce until it is due.
    pub max_delay_ms: u64,
}

/// How a serializer names the subject of a schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SubjectNameStrategy {
    /// `TOPIC-key` and `TOPIC-value`.
    Topic,
    /// The full name of the record type.
    Record,
    /// `TOPIC-`, followed by the full name of the record type.
    TopicRecord,
}

/// What happens to old records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cleanup {
    /// All are kept.
    Keep,
    /// Segments are dropped by age and size.
    Delete,
    /// The newest record of each key is kept.
    Compact,
    /// Both.
    CompactAndDelete,
}

/// When segments are dropped; `None` is no limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retention {
    /// When their newest record is so old, in milliseconds.
    pub ms: Option<u64>,
    /// When the partition is larger, in bytes.
    pub bytes: Option<u64>,
}

/// How batches are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Compression {
    /// As the producer sent them.
    Producer,
    /// Not compressed.
    Uncompressed,
    /// With this level; -1 is the library's default.
    Gzip(i32),
    /// Snappy has no level.
    Snappy,
    /// The encoder has one level.
    Lz4,
    /// With this level.
    Zstd(i32),
}

/// When records may be compacted.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Compaction {
    /// Not before this age, in milliseconds.
    pub min_lag_ms: u64,
    /// At the latest at this age, in milliseconds.
    pub max_lag_ms: u64,
    /// When this part of the log is not compacted, 0 to 1.
    pub min_dirty_ratio: f64,
    /// The marker of a deleted key is kept for so many milliseconds.
    pub delete_retention_ms: u64,
}

/// Which timestamps records have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timestamps {
    /// The producer's; batches further from the broker's clock are refused. Milliseconds.
    CreateTime {
        /// So much earlier is allowed.
        before_max_ms: u64,
        /// So much later is allowed.
        after_max_ms: u64,
    },
    /// The broker's, at the append.
    LogAppendTime,
}

/// When a segment is closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Segment {
    /// When it would grow beyond this, in bytes.
    pub bytes: u32,
    /// When it is so old, in milliseconds.
    pub ms: u64,
    /// Earlier than that by up to this, in milliseconds.
    pub jitter_ms: u64,
}

impl TopicConfig {
    /// Checks the settings that a client wants a topic to have.
    ///
    /// # Errors
    /// The first thing that Kafka would refuse.
    pub fn validate(
        config: &Config,
        overrides: &BTreeMap<String, String>,
    ) -> Result<TopicConfig, TopicConfigError> {
        if let Some(name) = overrides.keys().find(|name| table::find_topic(name).is_none()) {
            return Err(TopicConfigError::UnknownName(name.clone()));
        }
        let (topic, mut errors) = TopicConfig::restore(config, overrides);
        if !errors.is_empty() {
            return Err(errors.swap_remove(0));
        }
        topic.check_tiering().map_err(TopicConfigError::Tiered)?;
        topic.check_holding(overrides).map_err(TopicConfigError::Holding)?;
        Ok(topic)
    }

    /// The rules between the configs of a holding topic. Brokers write dead letters with their own
    /// rights, so those would reach the target without any user's right to write there.
    fn check_holding(&self, overrides: &BTreeMap<String, String>) -> Result<(), &'static str> {
        let letters = overrides.get(DEAD_LETTER_TOPIC_CONFIG);
        if self.holding.is_none() {
            Ok(())
        } else if matches!(self.cleanup, Cleanup::Compact | Cleanup::CompactAndDelete) {
            Err("compaction would delete waiting records; set cleanup.policy=delete")
        } else if letters.is_some_and(|switch| switch.trim().eq_ignore_ascii_case("true")) {
            Err("it cannot take dead letters; unset errors.deadletterqueue.group.enable")
        } else {
            Ok(())
        }
    }

    /// Kafka's rules between the configs of a tiered topic.
    fn check_tiering(&self) -> Result<(), String> {
        let Tiering { is_enabled: true, is_copy_disabled, .. } = self.tiering else {
            return Ok(());
        };
        if matches!(self.cleanup, Cleanup::Compact | Cleanup::CompactAndDelete) {
            return Err("remote records cannot be compacted; set cleanup.policy=delete".to_owned());
        }
        let limits = [
            ("bytes", self.retention.bytes, self.tiering.local_bytes, self.tiering.copy_lag_bytes),
            ("ms", self.retention.ms, self.tiering.local_ms, self.tiering.copy_lag_ms),
        ];
        for (unit, total, local, lag) in limits {
            let total = total.map_or(-1, u64::cast_signed);
            let local = if local == -2 { total } else { local };
            let both =
                format!("local.retention.{unit} is {local}, and retention.{unit} is {total}");
            if total >= 0 && !(0..=total).contains(&local) {
                return Err(format!("{both}, which covers both tiers; lower the local retention"));
            } else if is_copy_disabled && local != total {
                return Err(format!(
                    "{both}; with remote.log.copy.disable, set local.retention.{unit}=-2"
                ));
            } else if (0..lag).contains(&local) {
                return Err(format!(
                    "remote.copy.lag.{unit} is {lag}; lower it to the local retention, {local}"
                ));
            }
        }
        Ok(())
    }

    /// Reads stored settings. Those that are no longer allowed are returned as errors, and the
    /// broker's defaults apply instead.
    #[must_use]
    pub fn restore(
        config: &Config,
        overrides: &BTreeMap<String, String>,
    ) -> (TopicConfig, Vec<TopicConfigError>) {
        let (values, errors) = TopicValues::new(config.settings(), overrides);
        (values.typed(), errors)
    }
}

/// Whether a topic may have this value, without regard to its other settings.
#[must_use]
pub fn accepts(name: &str, text: &str) -> bool {
    own_value(name, text).is_ok()
}

/// The entries of a request, or the names of those that have no value.
///
/// # Errors
/// Names without a value.
pub fn without_nulls(
    entries: &BTreeMap<String, Option<String>>,
) -> Result<BTreeMap<String, String>, TopicConfigError> {
    let nulls: Vec<String> =
        entries.iter().filter(|(_, value)| value.is_none()).map(|(name, _)| name.clone()).collect();
    if !nulls.is_empty() {
        return Err(TopicConfigError::NullValue(nulls));
    }
    let pair = |(name, value): (&String, &Option<String>)| Some((name.clone(), value.clone()?));
    Ok(entries.iter().filter_map(pair).collect())
}

impl TopicValues<'_> {
    fn value(&self, name: &'static str) -> Option<Value> {
        self.effective(table::find_topic(name)?)
    }

    // As in `Settings`, every accessor is called with literal names whenever a `TopicConfig` is
    // made, so that a name or type that is not in the table fails the first test that makes one.

    fn number(&self, name: &'static str) -> i64 {
        match self.value(name) {
            Some(Value::Number(value)) => value,
            other => unreachable!("{name} is a number with a default, not {other:?}"),
        }
    }

    fn count(&self, name: &'static str) -> u64 {
        self.number(name).unsigned_abs()
    }

    fn count32(&self, name: &'static str) -> u32 {
        u32::try_from(self.number(name)).unwrap_or(u32::MAX)
    }

    fn bool(&self, name: &'static str) -> bool {
        match self.value(name) {
            Some(Value::Bool(value)) => value,
            other => unreachable!("{name} is a bool with a default, not {other:?}"),
        }
    }

    fn text(&self, name: &'static str) -> String {
        self.value(name).map(|value| value.to_string()).unwrap_or_default()
    }

    fn typed(&self) -> TopicConfig {
        TopicConfig {
            cleanup: self.cleanup(),
            retention: Retention {
                ms: u64::try_from(self.number("retention.ms")).ok(),
                bytes: u64::try_from(self.number("retention.bytes")).ok(),
            },
            tiering: self.tiering(),
            compression: self.compression(),
            compaction: self.compaction(),
            max_message_bytes: self.count32("max.message.bytes"),
            max_record_bytes: self.count32("max.decompressed.message.bytes"),
            timestamps: self.timestamps(),
            min_insync_replicas: self.count32("min.insync.replicas"),
            segment: Segment {
                bytes: self.count32("segment.bytes"),
                ms: self.count("segment.ms"),
                jitter_ms: self.count("segment.jitter.ms"),
            },
            file_delete_delay_ms: self.count("file.delete.delay.ms"),
            index_interval_bytes: self.count32("index.interval.bytes"),
            caching: Caching {
                is_requested: self.bool("write.caching"),
                max_delay_ms: self.count("write.delay.ms"),
                flush_messages: self.count("flush.messages"),
                flush_ms: self.count("flush.ms"),
            },
            unclean_leader_election: self.bool("unclean.leader.election.enable"),
            key_subjects: self
                .bool("confluent.key.schema.validation")
                .then(|| self.strategy("confluent.key.subject.name.strategy")),
            value_subjects: self
                .bool("confluent.value.schema.validation")
                .then(|| self.strategy("confluent.value.subject.name.strategy")),
            holding: self.holding(),
        }
    }

    fn holding(&self) -> Option<Holding> {
        let holding = Holding {
            is_paused: self.bool(schedule::PAUSED),
            grace_ms: self.count(schedule::GRACE_MS),
            max_delay_ms: self.count(schedule::MAX_DELAY_MS),
        };
        self.own(schedule::TARGET).map(|_| holding)
    }

    fn tiering(&self) -> Tiering {
        Tiering {
            is_enabled: self.bool("remote.storage.enable"),
            is_copy_disabled: self.bool("remote.log.copy.disable"),
            deletes_on_disable: self.bool("remote.log.delete.on.disable"),
            local_ms: self.number("local.retention.ms"),
            local_bytes: self.number("local.retention.bytes"),
            copy_lag_ms: self.number("remote.copy.lag.ms"),
            copy_lag_bytes: self.number("remote.copy.lag.bytes"),
        }
    }

    fn strategy(&self, name: &'static str) -> SubjectNameStrategy {
        match self.text(name).rsplit('.').next() {
            Some("TopicNameStrategy") => SubjectNameStrategy::Topic,
            Some("RecordNameStrategy") => SubjectNameStrategy::Record,
            Some("TopicRecordNameStrategy") => SubjectNameStrategy::TopicRecord,
            other => unreachable!("{name} is one of three classes, not {other:?}"),
        }
    }

    fn cleanup(&self) -> Cleanup {
        let policy = self.text("cleanup.policy");
        let has = |word: &str| policy.split(',').any(|item| item == word);
        match (has("compact"), has("delete")) {
            (false, false) => Cleanup::Keep,
            (false, true) => Cleanup::Delete,
            (true, false) => Cleanup::Compact,
            (true, true) => Cleanup::CompactAndDelete,
        }
    }

    fn compression(&self) -> Compression {
        let level = |name| i32::try_from(self.number(name)).unwrap_or_default();
        match self.text("compression.type").as_str() {
            "uncompressed" => Compression::Uncompressed,
            "gzip" => Compression::Gzip(level("compression.gzip.level")),
            "snappy" => Compression::Snappy,
            "lz4" => Compression::Lz4,
            "zstd" => Compression::Zstd(level("compression.zstd.level")),
            _ => Compression::Producer,
        }
    }

    fn compaction(&self) -> Compaction {
        let ratio = match self.value("min.cleanable.dirty.ratio") {
            Some(Value::Double(ratio)) => ratio,
            other => unreachable!("the ratio is a double with a default, not {other:?}"),
        };
        Compaction {
            min_lag_ms: self.count("min.compaction.lag.ms"),
            max_lag_ms: self.count("max.compaction.lag.ms"),
            min_dirty_ratio: ratio,
            delete_retention_ms: self.count("delete.retention.ms"),
        }
    }

    fn timestamps(&self) -> Timestamps {
        match self.text("message.timestamp.type").as_str() {
            "LogAppendTime" => Timestamps::LogAppendTime,
            _ => Timestamps::CreateTime {
                before_max_ms: self.count("message.timestamp.before.max.ms"),
                after_max_ms: self.count("message.timestamp.after.max.ms"),
            },
        }
    }
}
