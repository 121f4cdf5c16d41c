//! Where a group is in each of its partitions.

use std::sync::Arc;

use corelog_core::group::lost_end::current_epoch;
use corelog_core::group::request as group;
use corelog_core::id::{Offset, PartitionIndex, TopicPartition};
use corelog_core::metadata::Image;

/// A group's position in a partition.
pub(super) struct Commit {
    pub(super) topic: Arc<str>,
    pub(super) partition: TopicPartition,
    /// The committed offset, or a share group's start offset.
    pub(super) offset: Offset,
    /// The records at or above the offset that a share group has finished.
    pub(super) finished: u32,
    /// Whether a share group has a record that waits for its dead letter.
    pub(super) has_due_letters: bool,
    /// A share group's records that wait for another delivery, if its coordinator tells.
    pub(super) waiting: Option<u32>,
    /// Whether the offset is from an earlier leader epoch, whose end the log may have lost.
    pub(super) is_unchecked: bool,
}

/// The waiting records of a share group that has started, if they are known in all its partitions.
pub(super) fn waiting(commits: &[Commit]) -> Option<u64> {
    let sum: Option<u64> = commits.iter().map(|one| one.waiting.map(u64::from)).sum();
    sum.filter(|_| !commits.is_empty())
}

pub(super) fn by_topic(commits: &[Commit]) -> impl Iterator<Item = &[Commit]> {
    commits.chunk_by(|one, next| one.partition.topic == next.partition.topic)
}

/// The committed offsets that mean something: in topics that exist, and not negative.
pub(super) fn commits(image: &Image, topics: &[group::TopicOffsets]) -> Vec<Commit> {
    let mut commits = Vec::new();
    for offsets in topics {
        let Some(topic) = image.topic(&offsets.topic) else { continue };
        commits.extend(offsets.partitions.iter().filter_map(|(index, committed)| {
            let current = current_epoch(image, &topic.name, *index);
            let index = PartitionIndex(u32::try_from(*index).ok()?);
            // Offsets of an earlier topic with the same name do not count.
            let own = committed.as_ref().filter(|one| one.topic.is_none_or(|id| id == topic.id))?;
            let offset = Some(own.offset).filter(|at| at.0 >= 0)?;
            let is_unchecked = current.is_some_and(|(_, now)| own.unchecked_epoch(now).is_some());
            let partition = TopicPartition { topic: topic.id, index };
            Some(Commit {
                topic: topic.name.clone(),
                partition,
                offset,
                finished: 0,
                has_due_letters: false,
                waiting: None,
                is_unchecked,
            })
        }));
    }
    commits
}
