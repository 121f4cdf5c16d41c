//! Decides when the records that were set aside are deleted.

use std::cell::LazyCell;
use std::collections::BTreeSet;

use crate::id::TopicId;
use crate::log::LogConfig;
use crate::metadata::Image;
use crate::metadata::record::BrokerId;

const HOUR_MS: u64 = 3_600_000;

/// The longest stay of truncated records that were committed, and of others.
const COMMITTED_MS: u64 = 30 * 24 * HOUR_MS;
const UNCOMMITTED_MS: u64 = 7 * 24 * HOUR_MS;

/// The most bytes of uncommitted records in a data directory, unless those of the last hour are
/// more.
const UNCOMMITTED_BYTES: u64 = 4 << 30;

/// The records of a [`KeptSet`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeptKind {
    /// Those of a truncation, of which none was committed.
    Uncommitted(TopicId),
    /// Those of any other truncation.
    Committed(TopicId),
    /// Those of a damaged, replaced or stray file. They stay as long as their topic would have
    /// kept them, and until it is in sync: a rebuild still has to compare its old log.
    Unplaced(TopicId),
    /// Those of any topic, in the copy of a journal. Its salvage may have lost records of these
    /// topics; other brokers had the committed records of the rest.
    Journal(Vec<TopicId>),
}

/// Files that were set aside together.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeptSet {
    /// Their records.
    pub kind: KeptKind,
    /// The time since then.
    pub age_ms: u64,
    /// Their size, if they are [uncommitted](KeptKind::Uncommitted).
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
    // After a recovery of the quorum, the metadata may be from before a topic's creation. Then its
    // sets may be all that is left of it, so an unknown topic has no retention.
    let retention_ms = |id: TopicId| {
        let topic = image.topic_by_id(id)?;
        let retention = defaults.of_topic(&topic.configs, topic.is_internal()).retention;
        Some(retention.ms.filter(|_| retention.deletes).unwrap_or(u64::MAX).max(HOUR_MS))
    };
    let is_unknown = |set: &KeptSet| {
        matches!(set.kind, KeptKind::Unplaced(id)
            if image.topic_by_id(id).is_none() && !image.was_deleted(id))
    };
    let ailing = LazyCell::new(|| out_of_sync(image));
    let are_journals_spare = LazyCell::new(|| !all.iter().any(is_unknown) && ailing.is_empty());
    let mut newest_first = Vec::from_iter(all.iter().enumerate());
    newest_first.sort_by_key(|(_, set)| set.age_ms);
    let (mut expired, mut bytes) = (Vec::new(), 0u64);
    for (at, set) in newest_first {
        let is_older = |id, longest| retention_ms(id).map(|ms| set.age_ms >= ms.min(longest));
        let is_due = match &set.kind {
            KeptKind::Uncommitted(id) => is_older(*id, UNCOMMITTED_MS),
            KeptKind::Committed(id) => is_older(*id, COMMITTED_MS),
            KeptKind::Unplaced(id) => {
                is_older(*id, u64::MAX).map(|is_old| is_old && !ailing.contains(id))
            }
            KeptKind::Journal(losses) => {
                let is_over =
                    |id: &TopicId| is_older(*id, u64::MAX).unwrap_or(image.was_deleted(*id));
                let is_old = set.age_ms >= COMMITTED_MS && losses.iter().all(is_over);
                Some(is_old && *are_journals_spare)
            }
        };
        if is_due == Some(true) {
            expired.push((at, Expiry::Age));
        } else if is_due.is_some() && matches!(set.kind, KeptKind::Uncommitted(_)) {
            bytes = bytes.saturating_add(set.bytes);
            let is_excess = bytes > UNCOMMITTED_BYTES && set.age_ms >= HOUR_MS;
            expired.extend(is_excess.then_some((at, Expiry::Size)));
        }
    }
    expired
}

/// The topics in which a partition has no leader, or a replica outside the ISR.
fn out_of_sync(image: &Image) -> BTreeSet<TopicId> {
    let ailing = image.topics_by_id().filter(|topic| {
        let mut states = topic.partitions_from(0).filter_map(|one| topic.partition(one.index));
        states.any(|one| one.leader == BrokerId::NONE || one.isr.len() < one.replicas.len())
    });
    ailing.map(|topic| topic.id).collect()
}

#[cfg(test)]
mod tests {
    use super::Expiry::{Age, Size};
    use super::*;
    use crate::id::{LeaderEpoch, PartitionIndex};
    use crate::metadata::Record;
    use crate::metadata::record::{ConfigRecord, ConfigResource, LeaderRecovery, PartitionRecord};

    const DAY: u64 = 24;

    fn id(number: u8) -> TopicId {
        TopicId([number; 16])
    }

    /// Topic 4 is compacted, 5 is deleted, and 8 is unknown.
    fn image() -> Image {
        let mut image = Image::default();
        for (number, name, value) in [
            (1, "retention.ms", "-1"),
            (2, "retention.ms", "1"),
            (3, "retention.ms", "18000000"),
            (4, "cleanup.policy", "compact"),
            (5, "retention.ms", "-1"),
        ] {
            let resource_name = format!("t{number}");
            let topic = Record::Topic { name: resource_name.as_str().into(), id: id(number) };
            let config = Record::Config(ConfigRecord {
                resource: ConfigResource::Topic,
                resource_name,
                name: name.to_owned(),
                value: Some(value.to_owned()),
            });
            [topic, config].iter().for_each(|record| image.replay(record).unwrap());
        }
        image.replay(&Record::RemoveTopic(id(5))).unwrap();
        image
    }

    /// With a partition of one topic on the brokers 1 and 2.
    fn image_with(topic: u8, leader: i32, isr: &[i32]) -> Image {
        let state = PartitionRecord {
            topic: id(topic),
            index: PartitionIndex(0),
            replicas: vec![BrokerId(1), BrokerId(2)],
            isr: isr.iter().copied().map(BrokerId).collect(),
            removing: Vec::new(),
            adding: Vec::new(),
            leader: BrokerId(leader),
            recovery: LeaderRecovery::Recovered,
            leader_epoch: LeaderEpoch(0),
            partition_epoch: 0,
            directories: Vec::new(),
            eligible_leaders: None,
            last_eligible_leaders: None,
        };
        let mut image = image();
        image.replay(&Record::Partition(state)).unwrap();
        image
    }

    fn set(kind: KeptKind, hours: u64) -> KeptSet {
        KeptSet { kind, age_ms: hours * HOUR_MS, bytes: 0 }
    }

    #[test]
    fn files_that_may_be_the_only_copy_go_once_their_topics_would_have_lost_the_records() {
        let unplaced = |topic| KeptKind::Unplaced(id(topic));
        let journal = |losses: &[u8]| KeptKind::Journal(losses.iter().copied().map(id).collect());
        for (kind, hours, is_due) in [
            (unplaced(3), 4, false),
            (unplaced(3), 5, true),
            (unplaced(2), 0, false),
            (unplaced(1), 999 * DAY, false),
            (unplaced(4), 999 * DAY, false),
            (unplaced(8), 999 * DAY, false),
            (journal(&[]), 30 * DAY - 1, false),
            (journal(&[]), 30 * DAY, true),
            (journal(&[3, 5]), 30 * DAY, true),
            (journal(&[3, 1]), 999 * DAY, false),
            (journal(&[8]), 999 * DAY, false),
        ] {
            let sets = [set(kind, hours)];
            let expired = expired_sets(&sets, &image(), &LogConfig::default());
            assert_eq!(expired == [(0, Age)], is_due, "{sets:?}");
        }
    }

    #[test]
    fn an_old_log_stays_while_its_topic_lacks_a_leader_or_a_replica() {
        for (topic, leader, isr, is_due) in [
            (3, 1, &[1, 2][..], true),
            (3, 1, &[1], false),
            (3, -1, &[1, 2], false),
            (2, -1, &[1], true),
        ] {
            let sets = [set(KeptKind::Unplaced(id(3)), 999 * DAY)];
            let expired =
                expired_sets(&sets, &image_with(topic, leader, isr), &LogConfig::default());
            assert_eq!(expired == [(0, Age)], is_due, "{topic} {leader} {isr:?}");
        }
    }

    #[test]
    fn a_journal_stays_while_a_replica_is_behind_or_a_topic_is_unknown() {
        // The leader and the ISR of a partition on the brokers 1 and 2, and an orphan's topic.
        for (leader, isr, orphan, is_due) in [
            (1, &[1, 2][..], 1, true),
            (1, &[1, 2], 5, true),
            (1, &[1, 2], 8, false),
            (1, &[1], 1, false),
            (-1, &[1, 2], 1, false),
        ] {
            let image = image_with(1, leader, isr);
            let journal = set(KeptKind::Journal(Vec::new()), 30 * DAY);
            let sets = [journal, set(KeptKind::Unplaced(id(orphan)), 0)];
            let expired = expired_sets(&sets, &image, &LogConfig::default());
            assert_eq!(expired == [(0, Age)], is_due, "{leader} {isr:?} {orphan}");
        }
    }

    #[test]
    fn kept_records_of_known_topics_go_with_their_age_and_their_size() {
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
        let sets = rows.map(|(topic, is_uncommitted, hours, gib, _)| {
            let kind = if is_uncommitted { KeptKind::Uncommitted } else { KeptKind::Committed };
            KeptSet { bytes: gib << 30, ..set(kind(id(topic)), hours) }
        });
        let expired = expired_sets(&sets, &image(), &LogConfig::default());
        for (at, row) in rows.iter().enumerate() {
            assert_eq!(expired.iter().find(|one| one.0 == at).map(|one| one.1), row.4, "{row:?}");
        }
    }
}
