//! An image as the fewest records that add up to it, and what such records cannot say.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use crate::id::TopicId;
use crate::metadata::image::{Image, METADATA_VERSION};
use crate::metadata::record::{BrokerId, ClientQuotaRecord, NO_BROKER_EPOCH, Record};
use crate::sorted::Sorted;

/// Deleted topics that a snapshot remembers. Should files of an earlier one turn up, a start moves
/// them to `orphans/`.
const REMOVED: usize = if cfg!(test) { 3 } else { 50_000 };

/// Further ones that an image may hold, so that the search for the oldest is rare.
const REMOVED_SLACK: usize = if cfg!(test) { 2 } else { 1_000 };

/// Stands for the offset of a deletion that no record or snapshot has told of.
const VANISHED: u64 = 0;

/// What an image knows of the log before it.
#[derive(Debug)]
pub(in crate::metadata) struct History {
    pub version: u64,
    pub topics_version: u64,
    /// Topics, with the offsets of the records that deleted them.
    pub removed: Vec<(TopicId, u64)>,
}

impl Image {
    /// The records of a snapshot; `metadata.version` comes first.
    pub fn records(&self) -> impl Iterator<Item = Record> {
        let levels = self.features.iter().map(|(name, level)| (name.clone(), *level));
        let mut levels = Vec::from_iter(levels);
        levels.sort_by_key(|(name, _)| name != METADATA_VERSION);
        // Else the next start would turn them on.
        levels.extend(self.disabled.iter().map(|name| (name.clone(), 0)));
        let features = levels.into_iter().map(|(name, level)| Record::FeatureLevel { name, level });
        let quotas = self.quotas.iter().flat_map(|(entity, quotas)| {
            quotas.iter().map(|(key, value)| {
                let (entity, key, value) = (entity.clone(), key.clone(), Some(*value));
                Record::ClientQuota(ClientQuotaRecord { entity, key, value })
            })
        });
        let (broker, next) = (BrokerId::NONE, self.next_producer_id);
        let producer_ids = Record::ProducerIds { broker, broker_epoch: NO_BROKER_EPOCH, next };
        features
            .chain(self.kept.records())
            .chain(self.topics().flat_map(|topic| topic.records()))
            .chain(self.moves.records())
            .chain(quotas)
            .chain(self.changes.records())
            .chain((next.0 > 0).then_some(producer_ids))
    }

    /// This image of a fetched snapshot, with the topics that were removed up to `earlier` or have
    /// vanished since. Kafka's snapshots do not list them.
    pub(in crate::metadata) fn succeeding(mut self, earlier: &Image) -> Image {
        let vanished = earlier.by_id.iter().map(|topic| (topic.id, VANISHED));
        for (id, offset) in Vec::from_iter(earlier.removed.iter().copied().chain(vanished)) {
            if self.topic_by_id(id).is_none() && !self.was_removed(id) {
                self.remember_removal(id, offset);
            }
        }
        self
    }

    /// Whether a topic [was removed](Self::was_removed) at somebody's request. One that is merely
    /// missing from a snapshot may be unknown to a quorum that was recovered from an old voter.
    #[must_use]
    pub fn was_deleted(&self, id: TopicId) -> bool {
        self.removed.get(|(other, _)| other.cmp(&id)).is_some_and(|(_, at)| *at != VANISHED)
    }

    /// Notes that the record at `offset` has deleted a topic, and forgets the oldest deletions.
    pub(super) fn remember_removal(&mut self, id: TopicId, offset: u64) {
        self.removed.insert((id, offset), |(other, _)| other.cmp(&id));
        if self.removed.len() > REMOVED + REMOVED_SLACK {
            let mut all = Vec::from_iter(self.removed.iter().copied());
            all.select_nth_unstable_by_key(REMOVED, |(_, offset)| Reverse(*offset));
            for (oldest, _) in &all[REMOVED..] {
                self.removed.remove(|(other, _)| other.cmp(oldest));
            }
        }
    }

    /// The same metadata at a later offset, at which all topics count as changed.
    pub fn moved_to(self, version: u64) -> Image {
        assert!(version >= self.version, "version {version} is below {}", self.version);
        Image { version, topics_version: version, ..self }
    }

    /// Whether the records that are not about topics are the same in `other`.
    #[must_use]
    pub fn equals_except_topics(&self, other: &Image) -> bool {
        (&self.features, &self.quotas, self.next_producer_id, &self.kept)
            == (&other.features, &other.quotas, other.next_producer_id, &other.kept)
    }

    /// The topics that may differ in `other`. Fast if one image derives from the other.
    pub(in crate::metadata) fn changed_topics(&self, other: &Image) -> BTreeSet<TopicId> {
        let pairs = self.by_id.clone().compare(&other.by_id);
        pairs.filter_map(|[old, new]| Some(old.or(new)?.id)).collect()
    }

    pub(in crate::metadata) fn history(&self) -> History {
        let mut removed = Vec::from_iter(self.removed.iter().copied());
        removed.sort_unstable_by_key(|(_, offset)| Reverse(*offset));
        removed.truncate(REMOVED);
        History { version: self.version, topics_version: self.topics_version, removed }
    }

    pub(in crate::metadata) fn with_history(self, history: &History) -> Image {
        let mut removed = Sorted::default();
        for topic in &history.removed {
            removed.insert(*topic, |other| other.cmp(topic));
        }
        Image { version: history.version, topics_version: history.topics_version, removed, ..self }
    }
}
