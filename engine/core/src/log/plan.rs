//! Reading: which bytes answer a read. Whole batches of one segment, at most `max_bytes` of them
//! unless the first alone is larger. What the index in memory does not tell is learnt from a window
//! of stored bytes, which the caller fetches.

use std::borrow::Cow;
use std::sync::Arc;

use crate::file::SegmentId;
use crate::id::{LeaderEpoch, Offset, ProducerId, Timestamp};
use crate::log::{
    EpochEnd, Expected, Index, Isolation, Log, NotLoaded, Piece, Points, ReadError, Segment,
};
use crate::position::{Boundary, Layout, Position};
use crate::record::BatchHeader;
use crate::record::batch::HEADER_LEN;

/// Bytes of a window.
const WINDOW: u32 = 64 << 10;

/// What a read wants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Want {
    /// The first offset wanted.
    pub offset: Offset,
    /// The epoch of the last record before it that the reader has, if it says so.
    pub last_epoch: Option<LeaderEpoch>,
    /// Bytes of whole batches.
    pub max_bytes: u32,
    /// Whether a first batch larger than that comes all the same.
    pub oversize: Oversize,
    /// Whether records of transactions that have not ended are wanted.
    pub isolation: Isolation,
}

/// What to do with a first batch that is larger than asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Oversize {
    /// Answer it whole, so that the reader gets on.
    Whole,
    /// Answer nothing.
    Nothing,
}

/// Stored bytes that must be looked at.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Window {
    /// In which layout of the log.
    pub layout: Layout,
    /// Where they start: a batch.
    pub position: Position,
    /// How many.
    pub len: u32,
    /// How many of them the file holds; what follows is in memory.
    pub stored: u32,
}

/// What a read has found.
#[derive(Clone, Debug, Default)]
pub struct Found {
    /// Whole batches; none when there is nothing to read.
    pub pieces: Vec<Piece>,
    /// Producers with the first offsets of their aborted transactions, some records of which may be
    /// among them. Only for those who want committed records alone.
    pub aborted: Vec<(ProducerId, Offset)>,
}

/// The next step of a read.
#[derive(Debug)]
pub enum Plan {
    /// This is the answer.
    Ready(Found),
    /// There is a batch, but it is larger than asked for ([`Oversize::Nothing`]).
    TooLarge,
    /// What the reader has read before is in the log no more.
    Diverged(EpochEnd),
    /// Look at this window, and plan again with [`Log::plan_in`].
    Look(Window),
    /// The index of this segment must be in memory first.
    NeedIndex(SegmentId),
}

impl Log {
    /// Plans a read.
    pub fn plan(&self, want: Want) -> Result<Plan, ReadError> {
        if let Some(end) = self.divergence(want)? {
            return Ok(Plan::Diverged(end));
        }
        self.check_range(want.offset)?;
        if want.offset >= self.readable(want.isolation).offset {
            return Ok(Plan::Ready(Found::default()));
        }
        if want.max_bytes == 0 && want.oversize == Oversize::Nothing {
            return Ok(Plan::TooLarge);
        }
        if let Some(batch) = self.tail.find(want.offset) {
            return Ok(self.answer(batch.position, want, None));
        }
        let segment = self.segment_of(want.offset);
        let damage = segment.damage.iter().rfind(|damage| damage.from <= want.offset);
        if damage.is_some_and(|damage| want.offset < damage.until) {
            return Err(self.damage_error(want.offset, want.isolation == Isolation::LogEnd));
        }
        let Ok(point) = segment.index.find(|points| points.by_offset(want.offset)) else {
            return Ok(Plan::NeedIndex(self.segment_id(segment.base)));
        };
        let start = Position { segment: segment.base, at: point.map_or(0, |point| point.at) };
        if let Some(damage) = damage.filter(|damage| damage.end > start.at) {
            return Ok(self.look(Position { at: damage.end, ..start }));
        }
        if point.is_some_and(|point| point.offset == want.offset) || want.offset == segment.base {
            return Ok(self.answer(start, want, None));
        }
        Ok(self.look(start))
    }

    /// Where a reader's records part from the log's, if they do (Kafka's `Partition.readRecords`).
    pub(super) fn divergence(&self, want: Want) -> Result<Option<EpochEnd>, ReadError> {
        let Some(last) = want.last_epoch else { return Ok(None) };
        let from = if self.lacks_epochs() { self.local_start() } else { self.log_start() };
        if want.offset < from {
            return Err(self.refusal(want.offset));
        }
        let end = self.end_of_epoch(last).ok_or_else(|| self.out_of_range())?;
        Ok((end.epoch < last || end.end < want.offset).then_some(end))
    }

    /// Goes on with a read: `bytes` were found at the window's position. If the log was cut
    /// or cleaned meanwhile, from the beginning.
    pub fn plan_in(&self, want: Want, window: Window, bytes: &[u8]) -> Result<Plan, ReadError> {
        if window.layout != self.layout {
            return self.plan(want);
        }
        let Some(bytes) = self.complete(window, bytes) else {
            return Ok(self.look(window.position));
        };
        let mut at = 0;
        while let Some(header) = header_at(&bytes, at)? {
            if header.next_offset() > want.offset {
                let start = window.position.plus(at as u64);
                return Ok(self.answer(start, want, Some(&bytes[at..])));
            }
            at += header.total_len();
        }
        let behind = window.position.plus(at as u64);
        if behind >= self.readable_end(behind) {
            // The segment's last offsets have no records.
            let next = self.next_segment(behind);
            let nothing = Plan::Ready(Found::default());
            return Ok(next.map_or(nothing, |next| self.answer(next, want, None)));
        }
        if at == 0 {
            return Err(ReadError::Damaged);
        }
        Ok(self.look(behind))
    }

    fn look(&self, position: Position) -> Plan {
        Plan::Look(self.window(position, WINDOW))
    }

    /// A window of `len` bytes, or up to a damaged range. Behind what is flushed, the file holds
    /// padding or nothing.
    #[must_use]
    pub fn window(&self, position: Position, len: u32) -> Window {
        let sound = self.next_damage(position).map_or(u64::MAX, |stop| stop.at - position.at);
        let len = sound.min(u64::from(len)) as u32;
        let flushed = self.watermarks.flushed();
        let stored = match flushed.segment == position.segment {
            true => flushed.at.saturating_sub(position.at).min(u64::from(len)) as u32,
            false => len,
        };
        Window { layout: self.layout, position, len, stored }
    }

    /// The readable bytes of a window, of which the file has given `stored`. `None` when memory
    /// behind those was flushed and evicted meanwhile: look again.
    #[must_use]
    pub fn complete<'a>(&self, window: Window, stored: &'a [u8]) -> Option<Cow<'a, [u8]>> {
        let readable = self.readable_end(window.position).at.saturating_sub(window.position.at);
        let len = readable.min(u64::from(window.len)) as usize;
        let stored = &stored[..stored.len().min(window.stored as usize).min(len)];
        let behind = window.position.plus(stored.len() as u64);
        if stored.len() == len {
            return Some(Cow::Borrowed(stored));
        }
        if self.tail.holds(behind) {
            let memory = self.tail.bytes(behind, window.position.plus(len as u64)).concat();
            return Some(Cow::Owned([stored, &memory].concat()));
        }
        let outdated = self.window(window.position, window.len).stored > window.stored;
        (!outdated).then_some(Cow::Borrowed(stored))
    }

    /// Whether the offset is one that can be read, now or next.
    pub fn check_range(&self, offset: Offset) -> Result<(), ReadError> {
        let readable =
            offset >= self.watermarks.log_start() && offset <= self.watermarks.end().offset;
        if readable { Ok(()) } else { Err(self.refusal(offset)) }
    }

    /// With the offsets that can be read.
    pub(super) fn out_of_range(&self) -> ReadError {
        let (start, end) = (self.log_start(), self.high_watermark_offset());
        ReadError::OutOfRange { start, end }
    }

    /// The segment that holds an offset which is not before the log's start.
    pub(crate) fn segment_of(&self, offset: Offset) -> &Segment {
        let behind = self.segments.partition_point(|segment| segment.base <= offset);
        &self.segments[behind.saturating_sub(1)]
    }

    /// The answer that starts with the batch at `start`; `seen` are stored bytes from there on.
    fn answer(&self, start: Position, want: Want, seen: Option<&[u8]>) -> Plan {
        let limit = start.plus(u64::from(want.max_bytes));
        let (bound, mut end) = (self.readable(want.isolation), self.readable_end(start));
        if end <= start {
            return Plan::Ready(Found::default());
        }
        match self.next_damage(start) {
            // The look fails with the right error.
            Some(stop) if stop == start => return self.look(start),
            stop => end = stop.unwrap_or(end),
        }
        if seen.is_none() && self.lacks_index(start) {
            return Plan::NeedIndex(self.segment_id(start.segment));
        }
        // Otherwise only the batches' headers tell where the bound is.
        if start < bound.position {
            end = end.min(bound.position);
            let cut = if end <= limit { Some(end) } else { self.known_cut(start, limit) };
            if let Some(cut) = cut.and_then(|cut| self.verifiable_end(start, cut)) {
                return self.found(start, cut, bound.offset, want);
            }
        }
        let mut gathered = Vec::new();
        let seen = seen.or_else(|| {
            let len = u64::from(WINDOW).min(end.at - start.at);
            self.tail.serves(start).then(|| {
                gathered = self.tail.bytes(start, start.plus(len)).concat();
                &gathered[..]
            })
        });
        match seen {
            Some(bytes) => self.walk(start, Boundary { position: end, ..bound }, want, bytes),
            None => self.look(start),
        }
    }

    /// Where the batches of this segment end.
    fn readable_end(&self, start: Position) -> Position {
        self.segment_boundary(start).position
    }

    /// The last batch boundary behind `start` and not behind `limit` that the index knows.
    fn known_cut(&self, start: Position, limit: Position) -> Option<Position> {
        let batch = self.tail.last_start_to(limit).map(|batch| batch.position);
        let at = limit.at;
        let segment = self.segment(start.segment);
        let point = segment.and_then(|s| s.index.find(|points| points.by_position(at)).ok());
        let point = point.flatten().map(|point| Position { segment: start.segment, at: point.at });
        batch.filter(|batch| batch.segment == start.segment).max(point).filter(|cut| *cut > start)
    }

    /// Cuts behind the last batch that fits, told by the headers in `bytes`.
    fn walk(&self, start: Position, end: Boundary, want: Want, bytes: &[u8]) -> Plan {
        let (mut len, mut until) = (0, end.offset);
        while let Ok(Some(header)) = header_at(bytes, len)
            && header.next_offset() <= end.offset
        {
            let next = len + header.total_len();
            if next > want.max_bytes as usize {
                match want.oversize {
                    Oversize::Whole if len == 0 => (len, until) = (next, header.next_offset()),
                    Oversize::Nothing if len == 0 => return Plan::TooLarge,
                    _ => {}
                }
                break;
            }
            (len, until) = (next, header.next_offset());
        }
        self.found(start, start.plus(len as u64).min(end.position), until, want)
    }

    /// The answer `from..to`, whose offsets are below `until`.
    fn found(&self, from: Position, to: Position, until: Offset, want: Want) -> Plan {
        if to <= from {
            return Plan::Ready(Found::default());
        }
        let aborted = match want.isolation {
            Isolation::ReadUncommitted | Isolation::LogEnd => Vec::new(),
            Isolation::ReadCommitted => self.aborted(want.offset, self.offset_behind(to)),
        };
        Plan::Ready(Found { pieces: self.pieces(from, to, until), aborted })
    }

    /// The offset of the batch at `to`, or of one that is not far behind it.
    fn offset_behind(&self, to: Position) -> Offset {
        let in_memory = self.tail.first_start_from(to);
        if let Some(batch) = in_memory.filter(|batch| batch.position.segment == to.segment) {
            return batch.offset;
        }
        let end = self.closed_end(to).map_or(self.watermarks.end().offset, |end| end.offset);
        let point = self.segment(to.segment).and_then(|segment| segment.index.first_from(to.at));
        point.map_or(end, |point| point.offset)
    }

    /// The pieces of `from..to`: the file before memory starts, memory behind.
    pub(super) fn pieces(&self, from: Position, to: Position, until: Offset) -> Vec<Piece> {
        let memory = self.tail.verified_start().map_or(to, |start| start.max(from).min(to));
        let mut pieces = Vec::new();
        if from < memory {
            let segment = self.segment_id(from.segment);
            let readable = self.next_damage(from).unwrap_or(self.readable_end(from)).max(to);
            let flushed =
                self.tail.verified_start().map_or(readable, |start| start.min(readable)).at;
            let len = memory.at - from.at;
            let lease = self.segment(from.segment).map(|segment| segment.lease.clone());
            let lease = lease.unwrap_or_default();
            let directory = self.directory;
            let mut expected = Expected::of(self, from, to.at);
            expected.offsets.end = expected.offsets.end.min(until);
            let (at, expected) = (from.at, Arc::new(expected));
            pieces.push(Piece::File { directory, segment, at, len, flushed, lease, expected });
        }
        if memory < to {
            pieces.extend(self.tail.bytes(memory, to).into_iter().map(Piece::Memory));
        }
        pieces
    }

    /// Up to `len` stored bytes from a position on, if they are in memory.
    #[must_use]
    pub fn in_memory(&self, position: Position, len: u32) -> Option<Vec<u8>> {
        let end = self.readable_end(position).at.min(position.at + u64::from(len));
        let to = Position { at: end.max(position.at), ..position };
        self.tail.serves(position).then(|| self.tail.bytes(position, to).concat())
    }

    /// Where a search for the first record at or after `timestamp` and `from` starts: a batch
    /// before which all records are earlier. `None` when no record is that late.
    pub fn start_by_time(
        &self,
        timestamp: Timestamp,
        from: Offset,
    ) -> Option<Result<Position, SegmentId>> {
        let segment = self.segments.iter().find(|segment| segment.max_timestamp >= timestamp)?;
        Some(self.start_in(segment, timestamp, from))
    }

    /// The greatest timestamp that may be read; `None` when no record has one.
    #[must_use]
    pub fn newest_readable_timestamp(&self) -> Option<Timestamp> {
        let high = self.high_watermark();
        // What is appended behind the high watermark starts with the batch there, if there is any.
        let behind = self.tail.find(high.offset).filter(|batch| batch.position == high.position);
        let newest = self.segments.iter().map(|segment| match behind {
            Some(batch) if segment.base == high.position.segment => batch.max_before,
            _ if segment.base > high.position.segment => Timestamp::NONE,
            _ => segment.max_timestamp,
        });
        newest.max().filter(|newest| *newest > Timestamp::NONE)
    }

    fn start_in(
        &self,
        segment: &Segment,
        timestamp: Timestamp,
        from: Offset,
    ) -> Result<Position, SegmentId> {
        let search = |points: &Points| {
            let found = [points.by_timestamp(timestamp), points.by_offset(from)];
            found.into_iter().flatten().max_by_key(|point| point.at)
        };
        match segment.index.find(search) {
            Ok(point) => {
                let at = point.map_or(0, |point| point.at);
                Ok(Position { segment: segment.base, at })
            }
            Err(NotLoaded) => Err(self.segment_id(segment.base)),
        }
    }

    /// Whether a segment is there, and not deleted.
    #[must_use]
    pub fn has_segment(&self, base: Offset) -> bool {
        self.segment(base).is_some()
    }

    /// The segment behind this one, if it has a batch.
    #[must_use]
    pub fn next_segment(&self, position: Position) -> Option<Position> {
        let next = self.closed_end(position).map(|end| Position::start_of(end.offset))?;
        (next < self.watermarks.end().position).then_some(next)
    }

    /// Where reading ends in the segment of `position`.
    #[must_use]
    pub fn end_of_segment(&self, position: Position) -> Position {
        self.readable_end(position)
    }

    /// Position up to which the index file of a segment has all its points.
    #[must_use]
    pub fn indexed(&self, segment: Offset) -> Option<u64> {
        self.segment(segment).map(|segment| segment.index.stored())
    }

    /// Puts the points of a segment before `until` into memory; `false` when its index file has got
    /// more meanwhile.
    #[must_use]
    pub fn load_index(&mut self, segment: Offset, points: Points, until: u64) -> bool {
        self.segment_mut(segment).is_some_and(|segment| segment.index.load(points, until))
    }

    /// Lets go of what a segment's index file has: it is read again when it is needed.
    pub fn unload_index(&mut self, segment: Offset) {
        if let Some(segment) = self.segment_mut(segment) {
            segment.index.unload();
        }
    }

    /// Bytes of memory that what has been read of a segment's index file takes.
    #[must_use]
    pub fn index_bytes(&self, segment: Offset) -> u64 {
        let index = self.segment(segment).map(|segment| &segment.index);
        index.and_then(Index::loaded).map_or(0, Points::memory)
    }
}

/// The header of the batch at `at`; `None` when `bytes` end before it does.
fn header_at(bytes: &[u8], at: usize) -> Result<Option<BatchHeader>, ReadError> {
    match bytes.get(at..) {
        Some(rest) if rest.len() >= HEADER_LEN => {
            BatchHeader::parse(rest).map(Some).map_err(|_| ReadError::Damaged)
        }
        _ => Ok(None),
    }
}
