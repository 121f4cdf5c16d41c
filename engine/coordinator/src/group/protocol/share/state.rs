//! A share group's record of its state at the share coordinator. Each change has three steps: its
//! beginning is recorded, the share coordinator makes it, and its end is recorded. So after a
//! failover the record names every partition that may have state.

use std::collections::{BTreeMap, BTreeSet};

use crate::group::name::Epoch;
use crate::group::partitions::Partitions;
use crate::group::protocol::Turn;
use crate::group::protocol::share::ShareGroup;
use crate::group::protocol::share::audits::Audits;
use crate::group::record::Record;
use crate::group::record::share::{NamedPartitions, ShareEpoch, ShareRecord, StatePartitions};
use crate::id::{Offset, PartitionIndex, TopicId, TopicPartition};
use crate::metadata::{Image, Topic};
use crate::share::state::{NO_START, StateError};

/// Changes of a group's state at the share coordinator. No topic is in both fields.
#[derive(Debug, Default)]
pub(crate) struct Changes {
    /// Partitions to initialize, with their start offsets.
    pub(crate) starts: BTreeMap<TopicPartition, Offset>,
    /// Topics whose state is to be deleted.
    pub(crate) deletions: BTreeSet<TopicId>,
}

impl Changes {
    pub(crate) fn is_empty(&self) -> bool {
        self.starts.is_empty() && self.deletions.is_empty()
    }
}

impl ShareGroup {
    pub(super) fn is_initialized(&self, topic: &Topic) -> bool {
        let own = self.state.initialized.get(&topic.id);
        own.is_some_and(|own| own.indexes.len() >= topic.partitions as usize)
    }

    pub(crate) fn initialized(&self) -> Partitions {
        let topics = self.state.initialized.iter();
        topics.flat_map(|(id, own)| own.indexes.iter().map(move |index| (*id, *index))).collect()
    }

    /// Whether the group has offsets in a topic, or their deletion is unfinished.
    pub(crate) fn has_offsets(&self, topic: TopicId) -> bool {
        self.state.initialized.contains_key(&topic) || self.is_deleting(topic)
    }

    pub(crate) fn is_deleting(&self, topic: TopicId) -> bool {
        self.state.deleting.contains_key(&topic)
    }

    /// The topics in which the group may have state.
    pub(crate) fn state_topics(&self) -> BTreeSet<TopicId> {
        let StatePartitions { initializing, initialized, deleting } = &self.state;
        initializing.keys().chain(initialized.keys()).chain(deleting.keys()).copied().collect()
    }

    /// Unfinished deletions, and the subscribed partitions that lacked state at the last refresh.
    /// A topic is initialized only once its deletion is confirmed, or the two could cross.
    pub(crate) fn due_changes(&self, image: &Image) -> Changes {
        let deletions: BTreeSet<TopicId> = self.state.deleting.keys().copied().collect();
        let mut starts = BTreeMap::new();
        let topics = if self.lacks_state { self.subscribed(image) } else { Vec::new() };
        for topic in topics.into_iter().filter(|topic| !deletions.contains(&topic.id)) {
            let own = self.state.initialized.get(&topic.id);
            // Whatever an added partition holds is newer than the subscription.
            let start = if own.is_some() { Offset::ZERO } else { NO_START };
            let is_missing = |partition: &TopicPartition| {
                own.is_none_or(|own| !own.indexes.contains(&partition.index.0.cast_signed()))
            };
            starts.extend(topic.partitions_from(0).filter(is_missing).map(|one| (one, start)));
        }
        Changes { starts, deletions }
    }

    /// The partitions to audit now, if any. Where lost state had got to is unknown, so its
    /// replacement starts at offset 0 and skips no record.
    pub(crate) fn due_audit(&mut self, turn: &Turn<'_>) -> Changes {
        let mut changes = Changes::default();
        if !self.is_empty() && self.audits.take_due(turn.now.instant) {
            for (topic, index) in self.initialized().iter() {
                let one = TopicPartition { topic, index: PartitionIndex(index.cast_unsigned()) };
                changes.starts.extend(turn.image.has(one).then_some((one, Offset::ZERO)));
            }
        }
        changes
    }

    /// Raises the group's epoch above a state epoch that an earlier group of this name has left.
    pub(crate) fn pass_epoch(&mut self, state_epoch: i32, turn: &mut Turn<'_>) {
        let epoch = self.epoch.epoch.max(Epoch(state_epoch)).next();
        self.write(ShareRecord::Epoch(Some(ShareEpoch { epoch, ..self.epoch })), turn);
    }

    /// Raises the group's epoch, unless this turn has done so. The result is a state epoch that
    /// fences every earlier initialization, also one that is still on its way.
    pub(crate) fn fresh_epoch(&mut self, turn: &mut Turn<'_>) -> i32 {
        let raises = |record: &Record| matches!(record, Record::Share(_, ShareRecord::Epoch(_)));
        if !turn.records.iter().any(raises) {
            let value = ShareEpoch { epoch: self.epoch.epoch.next(), ..self.epoch };
            self.write(ShareRecord::Epoch(Some(value)), turn);
        }
        self.epoch.epoch.0
    }

    /// Records the beginning of changes.
    pub(crate) fn begin(&mut self, changes: &Changes, turn: &mut Turn<'_>) {
        let mut state = self.state.clone();
        for partition in changes.starts.keys() {
            assert!(!self.is_deleting(partition.topic), "{partition:?} is being deleted");
            add(&mut state.initializing, *partition, turn.image);
        }
        for topic in &changes.deletions {
            begin_deletion(&mut state, *topic, turn.image);
        }
        self.write_state(state, turn);
    }

    /// Records the end of changes. A new topic counts as initialized only if none of its
    /// partitions has failed: the others would be taken for added ones, and start at offset 0.
    pub(crate) fn end(
        &mut self,
        changes: &Changes,
        failures: &BTreeMap<TopicPartition, StateError>,
        is_reset: bool,
        turn: &mut Turn<'_>,
    ) {
        let failed: BTreeSet<TopicId> = failures.keys().map(|one| one.topic).collect();
        let mut state = self.state.clone();
        for partition in changes.starts.keys() {
            let has_failed = match is_reset {
                true => failures.contains_key(partition),
                false => failed.contains(&partition.topic),
            };
            if !has_failed {
                add(&mut state.initialized, *partition, turn.image);
                if let Some(own) = state.initializing.get_mut(&partition.topic) {
                    own.indexes.remove(&partition.index.0.cast_signed());
                }
            }
        }
        state.initializing.retain(|_, own| !own.indexes.is_empty());
        state.deleting.retain(|id, _| !changes.deletions.contains(id) || failed.contains(id));
        // An earlier group of this name has left state whose epoch this group has not passed.
        for (TopicPartition { topic, .. }, error) in failures {
            if *error == StateError::FencedStateEpoch && !state.initialized.contains_key(topic) {
                begin_deletion(&mut state, *topic, turn.image);
            }
        }
        self.write_state(state, turn);
        self.audits = Audits::starting(turn.now.instant);
    }

    /// Leaves out the topics that have been deleted, whose state the share coordinator drops.
    fn write_state(&mut self, mut state: StatePartitions, turn: &mut Turn<'_>) {
        let exists = |id: &TopicId| turn.image.topic_by_id(*id).is_some();
        state.initializing.retain(|id, _| exists(id));
        state.initialized.retain(|id, _| exists(id));
        state.deleting.retain(|id, _| exists(id));
        self.write(ShareRecord::State(Some(state)), turn);
    }
}

fn add(topics: &mut BTreeMap<TopicId, NamedPartitions>, partition: TopicPartition, image: &Image) {
    let Some(topic) = image.topic_by_id(partition.topic) else { return };
    let new = || NamedPartitions { name: topic.name.clone(), indexes: BTreeSet::new() };
    topics.entry(topic.id).or_insert_with(new).indexes.insert(partition.index.0.cast_signed());
}

fn begin_deletion(state: &mut StatePartitions, id: TopicId, image: &Image) {
    state.initializing.remove(&id);
    state.initialized.remove(&id);
    state.deleting.extend(image.topic_by_id(id).map(|topic| (id, topic.name.clone())));
}
