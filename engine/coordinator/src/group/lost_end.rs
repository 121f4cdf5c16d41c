//! Decides whether a committed offset lies behind records that its log has lost.
//!
//! A log that loses its end continues in a new leader epoch, and gives the lost offsets to new
//! records. A group that resumed at its committed offset would skip those. So a commit is stored
//! with the partition's leader epoch, and the first fetch of that offset in a later epoch asks the
//! leader where the stored epoch has ended.

use corelog_metadata::mirror;

use crate::group::record::Committed;
use crate::id::{LeaderEpoch, Offset, PartitionIndex, TopicPartition};
use crate::metadata::Image;

/// A partition and its leader epoch. A mirror or a restore sets the offsets of the topics that it
/// writes, and copies lost records again to their old offsets, so those topics have none.
#[must_use]
pub fn current_epoch(
    image: &Image,
    topic: &str,
    index: i32,
) -> Option<(TopicPartition, LeaderEpoch)> {
    let topic = image.topic(topic).filter(|topic| mirror::mirror_of(topic).is_none())?;
    let partition =
        TopicPartition { topic: topic.id, index: PartitionIndex(index.try_into().ok()?) };
    Some((partition, image.partition(partition)?.epochs.leader))
}

/// What a leader says about an offset that lies beyond the end of its epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Evidence {
    /// Where the epoch has ended.
    pub epoch_end: Offset,
    /// The high watermark, once it has reached the start of the leader's own epoch.
    pub high_watermark: Offset,
    /// The first record that is no older than the commit, or else the high watermark. A cluster
    /// needs this: a coordinator whose metadata lag stores too old an epoch, and the offset is
    /// right if all records before it are older than the commit.
    pub first_newer: Option<Offset>,
}

impl Committed {
    /// The epoch whose end must be checked before the offset is used in the epoch `current`.
    #[must_use]
    pub fn unchecked_epoch(&self, current: LeaderEpoch) -> Option<LeaderEpoch> {
        // Some clients send 0 for an unknown epoch, so theirs only counts if it is higher.
        let known = self.log_epoch.and(self.log_epoch.max(self.epoch));
        known.filter(|known| *known < current && self.offset > Offset::ZERO)
    }
}

impl Evidence {
    /// Where a group that has committed `offset` resumes. `None` while the log has never had a
    /// record: nothing can be skipped yet, and the offset may be meant for records still to come.
    #[must_use]
    pub fn resume_at(&self, offset: Offset) -> Option<Offset> {
        let was_readable =
            self.first_newer.is_some_and(|newer| offset <= newer.min(self.high_watermark));
        let resumed = if was_readable { offset } else { offset.min(self.epoch_end) };
        (self.high_watermark > Offset::ZERO).then_some(resumed)
    }
}
