//! Recognizes a request to or from a coordinator that a network partition may have delayed beyond
//! its retry.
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
use corelog_drive::SILENCE_MS;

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

/// Refuses markers that follow a silence on their connection. The refusal ends the silence, so a
/// coordinator that still waits succeeds with its retry.
#[derive(Default)]
pub(crate) struct LateMarkers {
    /// Each doubles the permitted silence, so that retries over a slow link get through.
    refusals_in_a_row: Cell<u32>,
}

impl LateMarkers {
    /// Records a request that came `silent_ms` after the last response. Returns whether to refuse
    /// the request.
    pub(crate) fn refuses(&self, silent_ms: u64) -> bool {
        let refusals = self.refusals_in_a_row.get();
        let is_refused = silent_ms >= SILENCE_MS.saturating_mul(2_u64.saturating_pow(refusals));
        self.refusals_in_a_row.set(if is_refused { refusals.saturating_add(1) } else { 0 });
        is_refused
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markers_after_a_silence_are_refused_until_a_retry_is_quick_enough() {
        // The silence before each request of a connection, and whether the request is refused.
        let rows: [&[(u64, bool)]; 4] = [
            &[(0, false), (999, false), (1_000, true), (1, false), (1_000, true)],
            // A slow link.
            &[(2_500, true), (2_500, true), (2_500, false), (2_500, true)],
            // The retry is delayed too.
            &[(1_000, true), (30_000, true)],
            // A closed connection.
            &[(u64::MAX, true); 70],
        ];
        for row in rows {
            let connection = LateMarkers::default();
            for &(silent_ms, is_refused) in row {
                assert_eq!(connection.refuses(silent_ms), is_refused, "{row:?}");
            }
        }
    }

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
