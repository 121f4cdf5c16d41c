//! A replicated log whose closed segments lack bytes stays online: its other segments may be the
//! last copies of their records, and a repair fetches only the missing batches.

use std::collections::BTreeMap;

use crate::file::SegmentId;
use crate::id::TopicPartition;
use crate::log::{Cause, Damage, LogImage};
use crate::placement::Placement;

/// Whether a log has other replicas, and no rebuild may have begun to remove its files.
pub(super) fn is_repairable(partition: TopicPartition, placement: &Placement) -> bool {
    placement.image().partition(partition).is_some_and(|state| state.replicas.len() > 1)
        && !placement.is_recorded_offline(partition)
}

/// Records each such segment as damaged. The shard's first scan narrows the range.
pub(super) fn mark_short_segments(
    log: &mut LogImage,
    partition: TopicPartition,
    lengths: &BTreeMap<SegmentId, u64>,
) {
    // A log without any file is rebuilt.
    for one in log.segments.iter_mut().filter(|_| !lengths.is_empty()) {
        let segment = one.id(partition);
        let len = lengths.get(&segment).copied();
        if let Some(end) = one.end.filter(|end| len.unwrap_or(0) < end.bytes) {
            let cause = if len.is_some() { Cause::Truncated } else { Cause::Missing };
            let (from, until) = (one.base, end.next_offset);
            one.damage = vec![Damage { segment, at: 0, end: end.bytes, from, until, cause }];
        }
    }
}
