//! Recognizes a coordinator request that a network partition may have delayed beyond its retry.
//!
//! When the partition heals, the kernel delivers requests on connections that clients have given
//! up. If this broker is the coordinator again by then, an OffsetCommit would move an offset back,
//! and an EndTxn from before KIP-890 would end a later transaction. So the first such request of
//! a connection in a new leader epoch gets NOT_COORDINATOR, and so do those that were pipelined
//! behind it. A client that still waits retries them.

use std::cell::Cell;
use std::sync::Arc;

use corelog_core::group::name::partition_of;
use corelog_core::id::{Instant, LeaderEpoch, PartitionIndex, TopicPartition};
use corelog_core::metadata::Topic;

/// Requests that arrive this soon after a refused one were delayed with it. Clients wait about
/// 100 ms before a retry.
const BURST_MS: u64 = 50;

/// A coordinator's partition and its leader epoch.
type Coordinator = (TopicPartition, LeaderEpoch);

/// The coordinator at a connection's latest such request.
#[derive(Clone, Default)]
pub(crate) struct CoordinatorEpoch {
    latest: Cell<Option<Coordinator>>,
    refuses_until: Cell<Instant>,
}

impl CoordinatorEpoch {
    /// Records a request for the group or transactional id `key`, whose coordinator is a partition
    /// of `topic`. Returns whether it is to be refused.
    pub(crate) fn refuses(&self, topic: Option<&Arc<Topic>>, key: &str, now: Instant) -> bool {
        let Some(topic) = topic else { return false };
        let index = PartitionIndex(partition_of(key, topic.partitions));
        self.record((TopicPartition { topic: topic.id, index }, topic.epochs(index).leader), now)
    }

    fn record(&self, (partition, epoch): Coordinator, now: Instant) -> bool {
        let previous = self.latest.replace(Some((partition, epoch)));
        if previous.is_some_and(|previous| previous.0 == partition && previous.1 != epoch) {
            self.refuses_until.set(now.plus_ms(BURST_MS));
        }
        now < self.refuses_until.get()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_whole_burst_after_a_new_epoch_is_refused() {
        let connection = CoordinatorEpoch::default();
        // The millisecond, the leader epoch, and whether the request is refused.
        let rows = [
            (0, 3, false),
            (1, 3, false),
            (9_000, 5, true),
            (9_000, 5, true),
            (9_049, 5, true),
            (9_050, 5, false),
            (9_051, 6, true),
        ];
        for (ms, epoch, is_refused) in rows {
            let coordinator = (TopicPartition::METADATA, LeaderEpoch(epoch));
            assert_eq!(connection.record(coordinator, Instant(0).plus_ms(ms)), is_refused, "{ms}");
        }
    }
}
