//! What a dead-letter topic demands of its batches. A broker that leads the topic appends them
//! without a produce request, so every batch is made to meet these demands.

use std::sync::Arc;

use crate::metadata::group_config::dynamic_config;
use crate::metadata::image::{Image, Topic};
use crate::metadata::record::BrokerId;
use crate::record::{BatchHeader, Codec, Rules, TimestampRule};

/// The broker's defaults for topics, unless dynamic configs override them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicDefaults {
    /// `message.max.bytes`
    pub max_bytes: u32,
    /// `compression.type`
    pub compression: Arc<str>,
    /// `log.message.timestamp.type`
    pub timestamp_type: Arc<str>,
    /// `log.cleanup.policy`
    pub cleanup_policy: Arc<str>,
}

/// How the batches for one dead-letter topic must be.
#[derive(Clone, Debug)]
pub struct LetterRules {
    /// As for a producer's batch.
    pub batch: Rules,
    /// The topic's `compression.type`, unless it leaves that to the producer.
    pub codec: Option<Codec>,
    /// The most bytes of a batch that the topic's own limit and its segments allow.
    pub ceiling: usize,
    /// Whether the topic validates schema ids. The engine cannot, so no record is copied.
    pub validates_schemas: bool,
}

impl LetterRules {
    /// The most bytes of a batch before compression. A codec enlarges what it cannot compress.
    #[must_use]
    pub fn max_uncompressed_bytes(&self) -> usize {
        let most = self.batch.max_batch_bytes;
        match self.codec {
            None | Some(Codec::None) => most,
            _ => most.saturating_sub(64 + most / 256),
        }
    }

    /// The rules for a letter whose copy, of a record in `source`, is too large for these. The
    /// brokers' default limit has admitted the record, and must not refuse its letter. That has
    /// more headers, and may compress less well.
    #[must_use]
    pub fn for_large(&self, source: &BatchHeader) -> LetterRules {
        let mut rules = self.clone();
        let room = self.batch.max_batch_bytes.saturating_add(2 * source.total_len());
        rules.batch.max_batch_bytes = room.min(self.ceiling);
        rules.codec = self.codec.or(source.codec().ok());
        rules
    }
}

impl TopicDefaults {
    /// The rules of `topic` on `broker`.
    #[must_use]
    pub fn rules(&self, image: &Image, broker: BrokerId, topic: &Topic) -> LetterRules {
        let own = |name: &str| topic.configs.get(name).map(|text| text.trim().to_owned());
        let text = |name: &str, synonym: &str, default: &str| {
            let given = own(name).or_else(|| dynamic_config(image, broker, synonym));
            given.unwrap_or_else(|| default.to_owned())
        };
        let bytes = |name: &str, synonym: &str| text(name, synonym, "").parse::<usize>().ok();
        let policy = text("cleanup.policy", "log.cleanup.policy", &self.cleanup_policy);
        let segment = bytes("segment.bytes", "log.segment.bytes").unwrap_or(usize::MAX);
        let own_limit = own("max.message.bytes").and_then(|text| text.parse().ok());
        let ceiling = segment.min(own_limit.unwrap_or(usize::MAX));
        let mut batch = Rules {
            max_batch_bytes: bytes("max.message.bytes", "message.max.bytes")
                .unwrap_or(self.max_bytes as usize)
                .min(segment),
            compacted: policy.split(',').any(|word| word.trim() == "compact"),
            ..Rules::default()
        };
        let timestamps =
            text("message.timestamp.type", "log.message.timestamp.type", &self.timestamp_type);
        if timestamps == "LogAppendTime" {
            batch.timestamps = TimestampRule::LogAppend;
        }
        let codec = match &*text("compression.type", "compression.type", &self.compression) {
            "uncompressed" => Some(Codec::None),
            "gzip" => Some(Codec::Gzip),
            "snappy" => Some(Codec::Snappy),
            "lz4" => Some(Codec::Lz4),
            "zstd" => Some(Codec::Zstd),
            _ => None,
        };
        let validates_schemas =
            ["confluent.key.schema.validation", "confluent.value.schema.validation"]
                .into_iter()
                .any(|name| own(name).is_some_and(|switch| switch.eq_ignore_ascii_case("true")));
        LetterRules { batch, codec, ceiling, validates_schemas }
    }
}

impl Default for TopicDefaults {
    /// Kafka's defaults.
    fn default() -> TopicDefaults {
        TopicDefaults {
            max_bytes: 1_048_588,
            compression: "producer".into(),
            timestamp_type: "CreateTime".into(),
            cleanup_policy: "delete".into(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::Timestamp;
    use crate::record::batch::HEADER_LEN;
    use crate::record::{BatchBuilder, NewRecord};

    #[test]
    fn a_full_batch_of_incompressible_bytes_fits_after_compression() {
        let mut seed = 1_u64;
        let mut noise = |_: usize| {
            seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            seed.to_be_bytes()[0]
        };
        for codec in [Codec::None, Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd] {
            for max_batch_bytes in [1_000, 200_000] {
                let batch = Rules { max_batch_bytes, ..Rules::default() };
                let rules =
                    LetterRules { batch, codec: Some(codec), ceiling: 0, validates_schemas: false };
                // The record's other fields take at most 11 bytes.
                let len = rules.max_uncompressed_bytes() - HEADER_LEN - 11;
                let bytes: Vec<u8> = (0..len).map(&mut noise).collect();
                let (timestamp, value) = (Timestamp(0), Some(&bytes[..]));
                let mut builder = BatchBuilder::new(codec);
                builder.append(NewRecord { timestamp, key: None, value, headers: &[] });
                let built = builder.build().expect("the batch is small");
                assert!(built.len() <= max_batch_bytes, "{codec:?} makes {} bytes", built.len());
            }
        }
    }
}
