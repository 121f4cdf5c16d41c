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
            one.damage = Damage { segment, at: 0, end: end.bytes, from, until, cause }.into();
        }
    }
}

/// Whether a segment was marked for a missing file.
pub(super) fn lacks_file(log: &LogImage) -> bool {
    let mut damage = log.segments.iter().flat_map(|segment| segment.damage.iter());
    damage.any(|one| matches!(one.cause, Cause::Missing))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::boot::effect::BootEffect;
    use crate::boot::replay::Replay;
    use crate::id::Offset;
    use crate::position::{LogVersion, SegmentEnd};

    #[test]
    fn a_compacted_file_is_kept_if_the_listed_one_is_missing() {
        let partition = TopicPartition::METADATA;
        for is_missing in [false, true] {
            let mut log = LogImage::empty(LogVersion::default());
            log.roll(SegmentEnd { next_offset: Offset(2), bytes: 200 });
            let listed = log.segments[0].id(partition);
            let mut compacted = listed;
            compacted.generation.cleaning += 1;
            let mut replay = Replay::new(partition, log);
            replay.is_repairable = true;
            replay.note_files(&[(listed, 200), (compacted, 100)][usize::from(is_missing)..]);
            let fate = match replay.clear_up().as_slice() {
                [BootEffect::OrphanSegment(file)] => (*file, true),
                [BootEffect::RemoveSegment(file)] => (*file, false),
                other => panic!("{other:?}"),
            };
            assert_eq!(fate, (compacted, is_missing));
        }
    }
}
