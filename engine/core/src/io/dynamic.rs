//! What the broker's dynamic configs change of that which a shard starts with. They were checked
//! when they were given; one that does not parse changes nothing.

use std::str::FromStr;

use crate::io::setup::ShardLimits;
use crate::limits::{LEAST_PIECE_BYTES, largest_buffer};
use crate::log::LogConfig;
use crate::metadata::Image;
use crate::metadata::image::Configs;
use crate::metadata::record::BrokerId;

/// Milliseconds that are waited at least before the next look for a log to compact.
pub const LEAST_BACKOFF_MS: u64 = 100;

/// The configs of a topic that its logs know, each with the broker's that is its default.
const SYNONYMS: [(&str, &str); 20] = [
    ("cleanup.policy", "log.cleanup.policy"),
    ("delete.retention.ms", "log.cleaner.delete.retention.ms"),
    ("file.delete.delay.ms", "log.segment.delete.delay.ms"),
    ("flush.messages", "log.flush.interval.messages"),
    ("flush.ms", "log.flush.interval.ms"),
    ("local.retention.bytes", "log.local.retention.bytes"),
    ("local.retention.ms", "log.local.retention.ms"),
    ("max.compaction.lag.ms", "log.cleaner.max.compaction.lag.ms"),
    ("min.cleanable.dirty.ratio", "log.cleaner.min.cleanable.ratio"),
    ("min.compaction.lag.ms", "log.cleaner.min.compaction.lag.ms"),
    ("min.insync.replicas", "min.insync.replicas"),
    ("remote.copy.lag.bytes", "log.remote.copy.lag.bytes"),
    ("remote.copy.lag.ms", "log.remote.copy.lag.ms"),
    ("retention.bytes", "log.retention.bytes"),
    ("retention.ms", "log.retention.ms"),
    ("segment.bytes", "log.segment.bytes"),
    ("segment.jitter.ms", "log.roll.jitter.ms"),
    ("segment.ms", "log.roll.ms"),
    ("write.caching", "log.write.caching"),
    ("write.delay.ms", "log.write.delay.ms"),
];

/// The dynamic configs that count for one broker.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DynamicConfigs {
    /// Those for all brokers.
    pub cluster: Configs,
    /// Its own, which are stronger.
    pub own: Configs,
}

impl DynamicConfigs {
    /// Those that the metadata have for this broker.
    #[must_use]
    pub fn of(image: &Image, broker: BrokerId) -> DynamicConfigs {
        DynamicConfigs {
            cluster: image.broker_configs(None),
            own: image.broker_configs(Some(broker)),
        }
    }

    /// The defaults of logs: these configs over the static ones.
    #[must_use]
    pub fn log_defaults(&self, at_start: &LogConfig) -> LogConfig {
        let renamed = |(topic, broker): (&str, &str)| Some((topic.to_owned(), self.get(broker)?));
        let mut defaults = at_start.with(&SYNONYMS.into_iter().filter_map(renamed).collect());
        if let Some(ms) = self.get("producer.id.expiration.ms") {
            defaults.producers.expiration_ms = ms;
        }
        defaults
    }

    /// The limits of a shard: these configs over the static ones.
    #[must_use]
    pub fn limits(&self, at_start: &ShardLimits) -> ShardLimits {
        let mut limits = at_start.clone();
        let rate = |name| {
            let bytes: f64 = self.get(name)?;
            Some(rate_limit((bytes < i64::MAX as f64).then_some(bytes as u64)))
        };
        if let Some(ms) = self.get("log.cleaner.backoff.ms") {
            limits.cleaner.backoff_ms = LEAST_BACKOFF_MS.max(ms);
        }
        if let Some(bytes) = self.buffer("log.cleaner.dedupe.buffer.size", at_start) {
            limits.cleaner.map_bytes = bytes;
        }
        if let Some(bytes) = self.buffer("log.cleaner.io.buffer.size", at_start) {
            limits.cleaner.piece_bytes =
                u32::try_from(bytes).unwrap_or(u32::MAX).max(LEAST_PIECE_BYTES);
        }
        if let Some(rate) = rate("log.cleaner.io.max.bytes.per.second") {
            limits.cleaner.bytes_per_second = rate;
        }
        if let Some(rate) = rate("replica.alter.log.dirs.io.max.bytes.per.second") {
            limits.move_bytes_per_second = rate;
        }
        if let Some(remote) = &mut limits.remote {
            if let Some(rate) = rate("remote.log.manager.copy.max.bytes.per.second") {
                remote.copy_bytes_per_second = rate;
            }
            if let Some(rate) = rate("remote.log.manager.fetch.max.bytes.per.second") {
                remote.fetch_bytes_per_second = rate;
            }
            if let Some(ms) = self.get("remote.fetch.max.wait.ms") {
                remote.fetch_wait_ms = ms;
            }
            if let Some(ms) = self.get("remote.list.offsets.request.timeout.ms") {
                remote.list_offsets_timeout_ms = ms;
            }
            if let Some(text) = self.get::<String>("follower.fetch.last.tiered.offset.enable") {
                remote.follows_from_last_tiered = text.eq_ignore_ascii_case("true");
            }
        }
        limits
    }

    /// This start may have less memory than the one that took the config.
    fn buffer(&self, name: &str, at_start: &ShardLimits) -> Option<u64> {
        let most = largest_buffer(name, at_start.cleaner.memory_bytes)?;
        let given = [&self.own, &self.cluster].into_iter().filter_map(|configs| configs.get(name));
        given.filter_map(|text| text.trim().parse().ok()).find(|bytes| *bytes <= most)
    }

    fn get<T: FromStr>(&self, name: &str) -> Option<T> {
        self.own.get(name).or_else(|| self.cluster.get(name))?.trim().parse().ok()
    }
}

/// A rate as [`ShardLimits`] has it, where 0 is no limit.
#[must_use]
pub fn rate_limit(bytes_per_second: Option<u64>) -> u64 {
    bytes_per_second.map_or(0, |bytes| bytes.max(1))
}
