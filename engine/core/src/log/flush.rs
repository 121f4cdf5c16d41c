//! From memory into segments: whole blocks, only bytes that are durable in the journal, one write
//! in flight. A block that is not full is written padded only to seal a segment, or to let the
//! journal go; then its next entry journals it again from its start.

use corelog_mem::{SlabSlice, align_up};

use crate::file::SegmentId;
use crate::id::Timestamp;
use crate::invariant;
use crate::log::{Flushing, Journaling, Log, SegmentWrite};
use crate::position::{Boundary, Position, SegmentEnd};

/// What to do with an unfinished last block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Finish {
    /// Leave it to memory and journal.
    WholeBlocks,
    /// Write it too, padded.
    Pad,
}

/// What a manifest may say of a log once a barrier has passed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SyncPoint {
    /// Everything before is in segments.
    pub position: Position,
    /// The last batch boundary at or before it.
    pub boundary: Boundary,
    /// The greatest timestamp of the segment before that: what comes later may not be durable.
    pub max_timestamp: Timestamp,
    /// The index file of that segment has all points before this position.
    pub indexed: u64,
}

impl Log {
    /// The next segment write of at most `limit` bytes (whole blocks); `None` when there is nothing
    /// to write, or something is in flight.
    pub fn next_write(&mut self, limit: u64, finish: Finish) -> Option<SegmentWrite> {
        if self.flushing != Flushing::Idle {
            return None;
        }
        let from = self.watermarks.flushed();
        let to = self.write_end(from, limit, finish).filter(|to| *to > from)?;
        let start = from.block_start();
        let whole = to.block_start();
        let mut bytes = Vec::new();
        if whole > start {
            bytes = self.tail.slices(start, whole);
        }
        if to > whole {
            bytes.push(self.tail.padded_block(whole, to));
        }
        if to > whole && self.closed_end(to).is_none_or(|end| end.position > to) {
            self.journal_from = whole;
        }
        self.flushing = Flushing::Writing(to);
        let len: usize = bytes.iter().map(|piece| piece.len()).sum();
        let is_whole = start.at + len as u64 == align_up(to.at as usize) as u64;
        self.check(is_whole && bytes.iter().all(SlabSlice::is_aligned), || {
            format!("memory has {len} bytes, or no whole blocks, of what lies in {start:?}..{to:?}")
        });
        let segment = self.segment_id(start.segment);
        Some(SegmentWrite { segment, at: start.at, bytes, reach: start.at })
    }

    /// Up to where bytes may be written now.
    fn write_end(&self, from: Position, limit: u64, finish: Finish) -> Option<Position> {
        let durable = self.watermarks.durable().position;
        let closed = self.closed_end(from).map(|end| end.position);
        let until = match closed {
            Some(end) if durable >= end => end,
            _ => durable,
        };
        if until.segment != from.segment {
            return None;
        }
        let until = self.next_direct(from).map_or(until, |direct| direct.min(until));
        let settled = self.commits == 0 && self.watermarks.journaled() == until;
        let pad = closed == Some(until) || (finish == Finish::Pad && settled);
        let limit = from.block_start().plus(limit);
        if until > limit {
            return Some(limit);
        }
        Some(if pad { until } else { until.block_start() })
    }

    /// The write in flight is complete.
    /// Returns the bytes to subtract from the disk's free space.
    pub fn written(&mut self) -> u64 {
        let (from, to) = (self.watermarks.flushed(), self.end_write());
        self.set_flushed(to);
        self.direct.room.consume(self.bytes_between(from, to), to)
    }

    /// The write in flight did not happen and may be tried again (the disk was full).
    pub fn not_written(&mut self) {
        self.end_write();
    }

    /// Where the write in flight, the only one, would have brought the log.
    fn end_write(&mut self) -> Position {
        match std::mem::replace(&mut self.flushing, Flushing::Idle) {
            Flushing::Writing(to) => to,
            other => {
                invariant::fail(self.partition, || format!("a write ends, but it is {other:?}"))
            }
        }
    }

    pub(super) fn set_flushed(&mut self, position: Position) {
        self.watermarks.set_flushed(position);
        let ends = [self.closed_end(position), Some(self.watermarks.end())];
        let end = ends.into_iter().flatten().find(|end| end.position == position);
        let batch = self
            .tail
            .last_start_to(position)
            .filter(|m| m.position > self.flushed_boundary.position);
        if let Some(end) = end {
            self.flushed_boundary = end;
            self.flushed_max =
                self.segment(position.segment).map_or(Timestamp::NONE, |s| s.max_timestamp);
        } else if let Some(batch) = batch {
            self.flushed_boundary = Boundary { offset: batch.offset, position: batch.position };
            self.flushed_max = batch.max_before;
        }
    }

    /// The closed segment that is flushed to its end and must now get its exact length.
    pub fn start_seal(&mut self) -> Option<(SegmentId, SegmentEnd)> {
        let flushed = self.watermarks.flushed();
        let segment = self.segment(flushed.segment)?;
        let end = segment.end.filter(|end| end.bytes == flushed.at)?;
        if self.flushing != Flushing::Idle
            || self.watermarks.durable().position.segment == flushed.segment
        {
            return None;
        }
        self.flushing = Flushing::Sealing;
        Some((self.segment_id(flushed.segment), end))
    }

    /// The segment has its exact length.
    pub fn seal_done(&mut self) {
        let before = std::mem::replace(&mut self.flushing, Flushing::Idle);
        self.check(before == Flushing::Sealing, || format!("a cut ends, but it is {before:?}"));
        let flushed = self.watermarks.flushed();
        if let Some(end) = self.closed_end(flushed) {
            let position = Position::start_of(end.offset);
            self.watermarks.set_flushed(position);
            self.flushed_boundary = Boundary { offset: end.offset, position };
            self.flushed_max = Timestamp::NONE;
        }
    }

    /// Whether segments have more than the manifest says.
    #[must_use]
    pub fn is_unsynced(&self) -> bool {
        self.watermarks.flushed() > self.watermarks.synced()
    }

    /// What a manifest may say once a barrier has passed that is issued after [`new_pages`] of its
    /// position are written; `None` when it says that already.
    ///
    /// [`new_pages`]: Self::new_pages
    #[must_use]
    pub fn next_sync(&self) -> Option<SyncPoint> {
        let position = self.watermarks.flushed();
        let (boundary, max_timestamp) = (self.flushed_boundary, self.flushed_max);
        let index = &self.segment(position.segment)?.index;
        let indexed = index.pages_until(position.at);
        let news = self.is_unsynced() || indexed > index.stored();
        news.then_some(SyncPoint { position, boundary, max_timestamp, indexed })
    }

    /// The same when those pages could not be written.
    #[must_use]
    pub fn without_pages(&self, sync: SyncPoint) -> SyncPoint {
        let indexed = self.segment(sync.position.segment).map_or(0, |s| s.index.stored());
        SyncPoint { indexed, ..sync }
    }

    /// Whether a closed segment is not flushed and sealed yet.
    #[must_use]
    pub fn is_closing(&self) -> bool {
        let flushed = self.watermarks.flushed();
        self.closed_end(flushed).is_some()
            && self.watermarks.durable().position.segment > flushed.segment
    }

    /// Durable bytes that could go to the segment as whole blocks.
    #[must_use]
    pub fn flushable(&self) -> u64 {
        let durable = self.watermarks.durable().position;
        let from = self.watermarks.flushed();
        self.bytes_between(from, durable.max(from))
    }

    /// What is in no segment, as entries, and the block that a failed write has perhaps torn: from
    /// a batch boundary on, since recovery reads whole batches; to the end, so that nothing that
    /// the journal still takes goes further.
    #[must_use]
    pub fn unflushed_entries(&self) -> Vec<Journaling> {
        let flushed = self.watermarks.flushed();
        let is_whole = self.segment_boundary(flushed).position == flushed;
        let mut from = match self.flushing {
            Flushing::Sealing => flushed,
            // Memory may have let go of it.
            Flushing::Idle if is_whole => flushed,
            Flushing::Idle | Flushing::Writing(_) => self.unflushed_floor(),
        };
        let mut found = Vec::new();
        loop {
            let closed = self.closed_end(from);
            let to = closed.unwrap_or(self.watermarks.end());
            if to.position > from {
                found.push(self.data_entry(from, to));
            }
            let Some(end) = closed else { return found };
            found.push(self.roll_entry(end));
            from = Position::start_of(end.offset);
        }
    }

    /// Memory covers everything from here on.
    fn unflushed_floor(&self) -> Position {
        self.watermarks.flushed().block_start().min(self.flushed_boundary.position)
    }

    /// Ends the process unless memory covers what is in no segment.
    pub(crate) fn check_covered(&self) {
        let (flushed, end) = (self.watermarks.flushed(), self.watermarks.end().position);
        let sealed = self.closed_end(flushed).filter(|end| end.position == flushed);
        let from = sealed.map_or(flushed, |end| Position::start_of(end.offset));
        let start = self.tail.start();
        self.check(from == end || self.tail.holds(from), || {
            format!("memory starts at {start:?}, segments end at {from:?}, the log at {end:?}")
        });
    }

    /// Gives memory back: the oldest slab whose bytes are all in the segment.
    pub fn evict(&mut self) -> Option<usize> {
        let keep = match self.flushing {
            Flushing::Idle => self.watermarks.flushed().min(self.flushed_boundary.position),
            Flushing::Writing(_) | Flushing::Sealing => self.unflushed_floor(),
        };
        let keep = keep.min(self.journal_floor());
        self.tail.evict_front(keep)
    }

    /// Memory from here on is still to be journaled.
    fn journal_floor(&self) -> Position {
        if self.has_unjournaled() { self.journal_from } else { self.watermarks.end().position }
    }
}
