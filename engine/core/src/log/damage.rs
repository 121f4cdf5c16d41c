//! The record of a log's damaged ranges. A segment keeps its own, so they go when its file does.

use std::ops::{Deref, Range};

use crate::file::SegmentId;
use crate::id::Offset;
use crate::log::{Cause, Log, ReadError};
use crate::position::Position;

/// Consecutive batches of one segment that cannot be served.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Damage {
    /// The file.
    pub segment: SegmentId,
    /// Where the first batch starts.
    pub at: u64,
    /// Where the last batch ends.
    pub end: u64,
    /// These batches, and no others, lie in `from..until`.
    pub from: Offset,
    /// The first offset that can be read again.
    pub until: Offset,
    /// What is wrong.
    pub cause: Cause,
}

/// The damaged ranges of one segment, in order and without overlaps.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DamagedRanges {
    ranges: Vec<Damage>,
    /// Whether the repair keeps finding no copy of some of their records.
    is_beyond_repair: bool,
}

impl Deref for DamagedRanges {
    type Target = [Damage];

    fn deref(&self) -> &[Damage] {
        &self.ranges
    }
}

impl From<Damage> for DamagedRanges {
    fn from(damage: Damage) -> DamagedRanges {
        DamagedRanges { ranges: vec![damage], is_beyond_repair: false }
    }
}

impl DamagedRanges {
    /// Records a range that a scan has found. Returns whether any of its bytes is new.
    pub(crate) fn record(&mut self, mut found: Damage) -> bool {
        let overlapping = self.ranges.partition_point(|known| known.end <= found.at)
            ..self.ranges.partition_point(|known| known.at < found.end);
        let known = &self.ranges[overlapping.clone()];
        let is_new = !known.iter().any(|known| known.at <= found.at && found.end <= known.end);
        // The scan knows nothing about bytes before its start, and has yet to judge later ones.
        if let Some(first) = known.first().filter(|first| first.at < found.at) {
            found = Damage { end: found.end, until: found.until, ..*first };
        }
        let rest = known.last().filter(|last| last.end > found.end);
        let rest = rest.map(|last| Damage { at: found.end, from: found.until, ..*last });
        self.ranges.splice(overlapping, [found].into_iter().chain(rest));
        is_new
    }

    /// A scan has found a sound batch. A range that starts with this batch shrinks.
    pub(crate) fn clear_batch(&mut self, bytes: Range<u64>, next_offset: Offset) {
        if let Ok(index) = self.ranges.binary_search_by_key(&bytes.start, |damage| damage.at) {
            let damage = &mut self.ranges[index];
            (damage.at, damage.from) = (bytes.end, next_offset);
            if damage.at >= damage.end {
                self.ranges.remove(index);
                self.is_beyond_repair &= !self.ranges.is_empty();
            }
        }
    }

    /// The segment is truncated to this size.
    pub(super) fn end_at(&mut self, bytes: u64) {
        self.ranges.retain(|damage| damage.end <= bytes);
    }

    /// The first damaged byte at or after `at`.
    fn first_from(&self, at: u64) -> Option<u64> {
        let next = self.ranges.get(self.ranges.partition_point(|damage| damage.end <= at))?;
        Some(next.at.max(at))
    }
}

impl Log {
    /// The damaged ranges in order, without those of deleted records.
    pub fn damage(&self) -> impl Iterator<Item = Damage> {
        self.damage_with_deleted().filter(|damage| damage.until > self.watermarks.log_start())
    }

    /// The same with those below the log start offset.
    pub(crate) fn damage_with_deleted(&self) -> impl Iterator<Item = Damage> {
        self.segments.iter().flat_map(|segment| segment.damage.iter()).copied()
    }

    /// The damaged ranges of one segment.
    pub(crate) fn damage_in(&self, base: Offset) -> &[Damage] {
        self.segment(base).map(|segment| &*segment.damage).unwrap_or_default()
    }

    /// The same for a scan, which records its results there.
    pub(crate) fn damage_mut(&mut self, base: Offset) -> &mut DamagedRanges {
        &mut self.segment_mut(base).expect("it was just scanned").damage
    }

    /// Where a reader of the file must stop: at `from` itself if that is damaged.
    pub(crate) fn next_damage(&self, from: Position) -> Option<Position> {
        if self.tail.serves(from) {
            return None;
        }
        let at = self.segment(from.segment)?.damage.first_from(from.at)?;
        Some(Position { at, ..from })
    }

    /// Whether the repair of the segment with an offset keeps finding no copy of its records.
    pub(crate) fn is_beyond_repair(&self, offset: Offset) -> bool {
        self.segment_of(offset).damage.is_beyond_repair
    }

    /// Notes that for the segment with an offset. It lasts as long as the file's damage.
    pub(crate) fn note_beyond_repair(&mut self, offset: Offset) {
        let base = self.segment_of(offset).base;
        self.segment_mut(base).expect("it was just found").damage.is_beyond_repair = true;
    }

    /// The error of a read in a damaged range at this offset. It is retriable while another replica
    /// may have the records. A follower has no choice but to wait for a repair or a skip.
    pub(crate) fn damage_error(&self, offset: Offset, is_replica: bool) -> ReadError {
        let may_pass = is_replica || !self.is_beyond_repair(offset);
        if self.is_replicated() && may_pass { ReadError::Offline } else { ReadError::Damaged }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::TopicPartition;

    /// Each record has one byte.
    fn damage((at, end): (u64, u64)) -> Damage {
        let segment = SegmentId::new(TopicPartition::METADATA, Offset::ZERO);
        let (from, until) = (Offset(at as i64), Offset(end as i64));
        Damage { segment, at, end, from, until, cause: Cause::Unreadable }
    }

    fn ranges(all: &[(u64, u64)]) -> DamagedRanges {
        DamagedRanges { ranges: all.iter().copied().map(damage).collect(), ..Default::default() }
    }

    #[test]
    fn a_found_range_replaces_only_the_bytes_that_were_scanned() {
        let rows = [
            ((2, 5), false, ranges(&[(2, 5), (7, 9)])),
            ((3, 4), false, ranges(&[(2, 4), (4, 5), (7, 9)])),
            ((5, 7), true, ranges(&[(2, 5), (5, 7), (7, 9)])),
            ((4, 8), true, ranges(&[(2, 8), (8, 9)])),
            ((0, 9), true, ranges(&[(0, 9)])),
        ];
        for (found, is_new, expected) in rows {
            let mut known = ranges(&[(2, 5), (7, 9)]);
            assert_eq!((known.record(damage(found)), known), (is_new, expected), "{found:?}");
        }
    }

    #[test]
    fn a_sound_batch_shrinks_a_range_only_from_its_start() {
        let rows = [(2, 3, ranges(&[(3, 5)])), (3, 4, ranges(&[(2, 5)])), (2, 5, ranges(&[]))];
        for (at, end, expected) in rows {
            let mut known = ranges(&[(2, 5)]);
            known.clear_batch(at..end, Offset(end as i64));
            assert_eq!(known, expected, "{at}..{end}");
        }
    }
}
