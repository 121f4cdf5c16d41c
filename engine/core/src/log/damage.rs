//! The record of a log's damaged ranges. A segment keeps its own, so they go when its file does.

use crate::file::SegmentId;
use crate::id::Offset;
use crate::log::{Cause, Log, ReadError};
use crate::position::Position;
use crate::record::BatchHeader;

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

impl Damage {
    /// The damaged ranges of a log in order, without those of deleted records.
    pub fn of(log: &Log) -> impl Iterator<Item = Damage> {
        Damage::with_deleted(log).filter(|damage| damage.until > log.watermarks.log_start())
    }

    /// The same with those below the log start offset.
    pub(crate) fn with_deleted(log: &Log) -> impl Iterator<Item = Damage> {
        log.segments.iter().flat_map(|segment| &segment.damage).copied()
    }

    /// The damaged ranges of one segment.
    pub(crate) fn in_segment(log: &Log, base: Offset) -> &[Damage] {
        log.segment(base).map_or(&[], |segment| &segment.damage)
    }

    /// Where a reader of the file must stop: at `from` itself if that is damaged.
    pub(crate) fn stop(log: &Log, from: Position) -> Option<Position> {
        if log.tail.serves(from) {
            return None;
        }
        let all = Damage::in_segment(log, from.segment);
        let next = all.get(all.partition_point(|damage| damage.end <= from.at))?;
        Some(Position { at: next.at.max(from.at), ..from })
    }

    /// The error of a read in a damaged range. It is retriable if another replica exists.
    pub(crate) fn error(log: &Log) -> ReadError {
        if log.is_replicated() { ReadError::Offline } else { ReadError::Damaged }
    }

    /// Records a range that a scan has found. Returns whether any of its bytes is new.
    pub(crate) fn record(mut self, log: &mut Log) -> bool {
        let all = &mut log.segment_mut(self.segment.base).expect("it was just scanned").damage;
        let overlapping = all.partition_point(|known| known.end <= self.at)
            ..all.partition_point(|known| known.at < self.end);
        let known = &all[overlapping.clone()];
        let is_new = !known.iter().any(|known| known.at <= self.at && self.end <= known.end);
        // The scan knows nothing about bytes before its start, and has yet to judge later ones.
        if let Some(first) = known.first().filter(|first| first.at < self.at) {
            self = Damage { end: self.end, until: self.until, ..*first };
        }
        let rest = known.last().filter(|last| last.end > self.end);
        let rest = rest.map(|last| Damage { at: self.end, from: self.until, ..*last });
        all.splice(overlapping, [self].into_iter().chain(rest));
        is_new
    }

    /// A scan has found a sound batch. A range that starts with this batch shrinks.
    pub(crate) fn clear_batch(log: &mut Log, position: Position, header: &BatchHeader) {
        let all = &mut log.segment_mut(position.segment).expect("it was just scanned").damage;
        if let Ok(index) = all.binary_search_by_key(&position.at, |damage| damage.at) {
            let damage = &mut all[index];
            damage.at += header.total_len() as u64;
            damage.from = header.next_offset();
            if damage.at >= damage.end {
                all.remove(index);
            }
        }
    }
}
