//! Recognizes a coordinator request that a network partition may have delayed beyond its retry.
//!
//! When the partition heals, the kernel delivers requests on connections that clients have given
//! up. If this broker is the coordinator again by then, an OffsetCommit would move an offset back,
//! and an EndTxn from before KIP-890 would end a later transaction. So the first such request of
//! a connection in a new leader epoch gets NOT_COORDINATOR. A client that still waits retries it.

use std::cell::Cell;
use std::sync::Arc;

use corelog_core::group::name::partition_of;
use corelog_core::id::{LeaderEpoch, PartitionIndex, TopicPartition};
use corelog_core::metadata::Topic;

/// The coordinator's partition and its leader epoch at a connection's latest such request.
#[derive(Clone, Default)]
pub(crate) struct CoordinatorEpoch(Cell<Option<(TopicPartition, LeaderEpoch)>>);

impl CoordinatorEpoch {
    /// Records a request for the group or transactional id `key`, whose coordinator is a partition
    /// of `topic`. Returns whether the leader epoch has changed since the previous request.
    pub(crate) fn has_changed(&self, topic: Option<&Arc<Topic>>, key: &str) -> bool {
        let Some(topic) = topic else { return false };
        let index = PartitionIndex(partition_of(key, topic.partitions));
        let (partition, epoch) =
            (TopicPartition { topic: topic.id, index }, topic.epochs(index).leader);
        let previous = self.0.replace(Some((partition, epoch)));
        previous.is_some_and(|previous| previous.0 == partition && previous.1 != epoch)
    }
}
