//! Whole batches between two index points, for a reader that finds its offsets in the headers.

use bytes::Bytes;

use crate::file::SegmentId;
use crate::id::Offset;
use crate::log::{BatchCheck, Log, Piece, Segment};
use crate::position::Position;
use crate::producer::AbortedTransaction;

/// Consecutive batches of one segment. Holds a lease of its file.
#[derive(Clone, Debug)]
pub(crate) struct Span {
    pub(crate) start: Position,
    /// The offset at which the next span begins.
    pub(crate) next: Offset,
    pub(crate) pieces: Vec<Piece>,
    /// The aborted transactions that overlap the batches.
    pub(crate) aborted: Vec<AbortedTransaction>,
    /// Whether the segment has been rewritten.
    pub(crate) is_rewritten: bool,
}

/// Why there is no span.
#[derive(Clone, Copy, Debug)]
pub(crate) enum NoSpan {
    NeedsIndex(SegmentId),
    Damaged,
}

impl Log {
    pub(crate) fn segments(&self) -> &[Segment] {
        &self.segments
    }

    /// From the last known boundary before a local offset to the first after `bytes` more.
    pub(crate) fn span_at(&self, offset: Offset, bytes: u32) -> Result<Span, NoSpan> {
        let segment = self.segment_of(offset);
        let earlier = segment.damage.iter().rfind(|damage| damage.from <= offset);
        if earlier.is_some_and(|damage| offset < damage.until) {
            return Err(NoSpan::Damaged);
        }
        let point = segment.index.find(|points| points.by_offset(offset));
        let point = point.map_err(|_| NoSpan::NeedsIndex(self.segment_id(segment.base)))?;
        let at = point.map_or(0, |point| point.at).max(earlier.map_or(0, |damage| damage.end));
        let start = Position { segment: segment.base, at };
        let last = self.segment_boundary(start);
        let ends = [
            segment.index.first_from(at + u64::from(bytes.max(1))).map(|one| (one.at, one.offset)),
            segment.damage.iter().find(|one| one.from > offset).map(|one| (one.at, one.from)),
        ];
        let (end, next) =
            ends.into_iter().flatten().fold((last.position.at, last.offset), Ord::min);
        if next <= offset || end < at {
            return Err(NoSpan::Damaged);
        }
        Ok(Span {
            start,
            next,
            pieces: self.pieces(start, Position { at: end, ..start }, next),
            aborted: self.aborted.overlapping(offset, next).copied().collect(),
            is_rewritten: segment.generation.cleaning > 0,
        })
    }
}

impl Span {
    /// All its bytes, given those of its file piece; `None` if they fail their check. The result
    /// keeps no slab of the tail alive.
    pub(crate) fn verified(&self, file: &Bytes) -> Option<Bytes> {
        let memory = self.pieces.iter().filter_map(Piece::memory);
        let parts = Vec::from_iter([file].into_iter().chain(memory).map(|part| &part[..]));
        let bytes = if parts.len() == 1 { file.clone() } else { Bytes::from(parts.concat()) };
        let is_whole = bytes.len() as u64 == self.pieces.iter().map(Piece::len).sum::<u64>();
        let passes = BatchCheck::of(&self.pieces).is_none_or(|mut check| check.passes(&bytes));
        (is_whole && passes).then_some(bytes)
    }
}
