//! Replays the records of partitions, and counts their replicas by directory and by broker.

use std::sync::Arc;

use crate::id::{PartitionIndex, TopicId};
use crate::metadata::image::{Image, ReplayError, ReplicaLoad};
use crate::metadata::record::{BrokerId, DirectoryId, PartitionChange, PartitionRecord};

impl Image {
    /// The replicas that a broker is assigned.
    #[must_use]
    pub fn replica_load(&self, broker: BrokerId) -> ReplicaLoad {
        self.loads.of(broker)
    }

    pub(super) fn replay_partition(&mut self, record: &PartitionRecord) -> Result<(), ReplayError> {
        let (id, index) = (record.topic, record.index.0);
        let topic = self.topic_mut(id).ok_or(ReplayError::UnknownTopicId(id))?;
        if index > topic.partitions {
            topic.early.insert(index, record.clone());
            return Ok(());
        }
        let mut next = Some(record.clone());
        while let Some(record) = next {
            self.count_replicas(id, record.index, &record.replicas);
            let topic = self.topic_mut(id).expect("the topic exists");
            let (is_new, from) =
                (record.index.0 == topic.partitions, topic.directory(record.index));
            let to = record.directories.first().copied();
            topic.set_state(record);
            next = topic.early.remove(&topic.partitions);
            self.partitions += u64::from(is_new);
            self.reassign(from, to);
        }
        Ok(())
    }

    /// Counts a partition for the directory that it is in now.
    pub(super) fn reassign(&mut self, from: Option<DirectoryId>, to: Option<DirectoryId>) {
        if let Some(to) = to {
            *Arc::make_mut(&mut self.directories).entry(to).or_default() += 1;
        }
        from.into_iter().for_each(|from| self.unassign(from));
    }

    fn unassign(&mut self, from: DirectoryId) {
        let directories = Arc::make_mut(&mut self.directories);
        match directories.get_mut(&from) {
            Some(count @ 2..) => *count -= 1,
            _ => _ = directories.remove(&from),
        }
    }

    pub(super) fn replay_change(&mut self, change: &PartitionChange) -> Result<(), ReplayError> {
        let (id, index) = (change.topic, change.index.0);
        if let Some([_, Some(replicas), ..]) = change.replicas.as_ref().map(|new| &new.lists)
            && self.topic_by_id(id).is_some_and(|topic| index < topic.partitions)
        {
            self.count_replicas(id, change.index, replicas);
        }
        let topic = self.topic_mut(id).ok_or(ReplayError::UnknownTopicId(id))?;
        if index >= topic.partitions {
            return Err(ReplayError::PartitionGap { id, index, partitions: topic.partitions });
        }
        let from = topic.directory(change.index);
        topic.change(change);
        if let Some(directories) = &change.directories {
            self.reassign(from, directories.first().copied());
        }
        Ok(())
    }

    fn count_replicas(&mut self, id: TopicId, index: PartitionIndex, new: &[BrokerId]) {
        let topic = self.by_id.get(id).expect("the topic exists");
        self.loads.assign(topic, index, new);
    }
}
