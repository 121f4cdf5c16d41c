//! Decides when the records that truncations have kept aside are deleted.

use crate::id::TopicPartition;
use crate::log::LogConfig;
use crate::metadata::Image;

const HOUR_MS: u64 = 3_600_000;

/// The longest stay of committed records, and of others.
const COMMITTED_MS: u64 = 30 * 24 * HOUR_MS;
const UNCOMMITTED_MS: u64 = 7 * 24 * HOUR_MS;

/// The most bytes of uncommitted records in a data directory, unless those of the last hour are
/// more.
const UNCOMMITTED_BYTES: u64 = 4 << 30;

/// The files of one truncation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeptSet {
    /// The truncated partition.
    pub partition: TopicPartition,
    /// Whether it is known to have no committed record.
    pub is_uncommitted: bool,
    /// The time since the truncation.
    pub age_ms: u64,
    /// The size of its files.
    pub bytes: u64,
}

/// Why a [`KeptSet`] is deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expiry {
    /// It is older than the topic's `retention.ms`, or than the longest stay.
    Age,
    /// Newer ones take all the room.
    Size,
}

/// Which sets of one data directory are due, by their position. `defaults` are the broker's.
#[must_use]
pub fn expired_sets(all: &[KeptSet], image: &Image, defaults: &LogConfig) -> Vec<(usize, Expiry)> {
    let mut newest_first = Vec::from_iter(all.iter().enumerate());
    newest_first.sort_by_key(|(_, set)| set.age_ms);
    let (mut expired, mut bytes) = (Vec::new(), 0u64);
    for (at, set) in newest_first {
        // After a recovery of the quorum, the metadata may be from before a topic's creation. Then
        // its set may be all that is left of it.
        let Some(topic) = image.topic_by_id(set.partition.topic) else { continue };
        let retention = defaults.of_topic(&topic.configs, topic.is_internal()).retention;
        let retention_ms = retention.ms.filter(|_| retention.deletes).unwrap_or(u64::MAX);
        let longest = if set.is_uncommitted { UNCOMMITTED_MS } else { COMMITTED_MS };
        if set.age_ms >= retention_ms.clamp(HOUR_MS, longest) {
            expired.push((at, Expiry::Age));
        } else if set.is_uncommitted {
            bytes = bytes.saturating_add(set.bytes);
            let is_excess = bytes > UNCOMMITTED_BYTES && set.age_ms >= HOUR_MS;
            expired.extend(is_excess.then_some((at, Expiry::Size)));
        }
    }
    expired
}

#[cfg(test)]
mod tests {
    use super::Expiry::{Age, Size};
    use super::*;
    use crate::id::TopicId;
    use crate::metadata::Record;
    use crate::metadata::record::{ConfigRecord, ConfigResource};

    #[test]
    fn kept_records_of_known_topics_go_with_their_age_and_their_size() {
        let mut image = Image::default();
        for (number, retention) in [(1, "-1"), (2, "1"), (3, "18000000")] {
            let name = format!("t{number}");
            let topic = Record::Topic { name: name.as_str().into(), id: TopicId([number; 16]) };
            let config = Record::Config(ConfigRecord {
                resource: ConfigResource::Topic,
                resource_name: name,
                name: "retention.ms".to_owned(),
                value: Some(retention.to_owned()),
            });
            [topic, config].iter().for_each(|record| image.replay(record).unwrap());
        }
        // The topic, whether it is uncommitted, the age in hours, the size in GiB, and the end.
        let rows = [
            (8, false, 0, 0, None),
            (8, false, 30 * 24, 0, None),
            (8, true, 7 * 24, 9, None),
            (1, false, 30 * 24 - 1, 9, None),
            (1, false, 30 * 24, 0, Some(Age)),
            (1, true, 7 * 24, 0, Some(Age)),
            (2, false, 0, 0, None),
            (2, false, 1, 0, Some(Age)),
            (3, true, 4, 1, None),
            (3, true, 5, 9, Some(Age)),
            (1, true, 0, 3, None),
            (1, true, 6, 1, Some(Size)),
        ];
        let sets = rows.map(|(topic, is_uncommitted, hours, gib, _)| KeptSet {
            partition: TopicPartition { topic: TopicId([topic; 16]), ..Default::default() },
            is_uncommitted,
            age_ms: hours * HOUR_MS,
            bytes: gib << 30,
        });
        let expired = expired_sets(&sets, &image, &LogConfig::default());
        for (at, row) in rows.iter().enumerate() {
            assert_eq!(expired.iter().find(|one| one.0 == at).map(|one| one.1), row.4, "{row:?}");
        }
    }
}
