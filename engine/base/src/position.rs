//! Positions in a partition's log: which segment, and how far into its file.

use bytes::{BufMut, BytesMut};

use crate::id::{Offset, Timestamp};
use crate::little_endian::Fields;

/// A byte position in a partition. Later segments compare greater.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Position {
    /// The segment's base offset.
    pub segment: Offset,
    /// Bytes from the start of the segment's file.
    pub at: u64,
}

impl Position {
    /// The first byte of a segment.
    #[must_use]
    pub fn start_of(segment: Offset) -> Position {
        Position { segment, at: 0 }
    }

    /// `bytes` further in the same segment.
    #[must_use]
    pub fn plus(self, bytes: u64) -> Position {
        Position { at: self.at + bytes, ..self }
    }

    /// The start of the block that holds this position.
    #[must_use]
    pub fn block_start(self) -> Position {
        Position { at: self.at - self.at % corelog_mem::BLOCK as u64, ..self }
    }
}

/// Which life of a partition's log a journal entry belongs to. Replay prefers the higher one, and a
/// higher one cuts lower ones at its start (ARCHITECTURE.md, invariant 9).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LogVersion {
    /// The broker start that made it.
    pub start: u32,
    /// Raised within one start at a move to another shard or a truncation.
    pub change: u32,
}

/// Which layout of a log's segments: positions mean the same as long as it is the same.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Layout(pub u64);

impl Layout {
    /// The one after this.
    #[must_use]
    pub fn next(self) -> Layout {
        Layout(self.0 + 1)
    }
}

/// A batch boundary: the offset behind the batches before it, and where they end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Boundary {
    /// The offset of the batch that starts or will start here.
    pub offset: Offset,
    /// Where it starts.
    pub position: Position,
}

/// Where a segment that takes no more bytes ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SegmentEnd {
    /// The offset behind its last record: the next segment's base.
    pub next_offset: Offset,
    /// Bytes of its file.
    pub bytes: u64,
}

/// One batch start of a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Point {
    /// The batch's base offset.
    pub offset: Offset,
    /// Where it starts in the segment's file, in bytes.
    pub at: u64,
    /// The greatest timestamp in the segment before this batch; [`Timestamp::NONE`] at its start.
    pub max_before: Timestamp,
    /// Of the batches between this one and the next point, in a segment with gaps.
    pub checksum: OffsetChecksum,
}

impl Point {
    /// A point without a checksum.
    #[must_use]
    pub fn new(offset: Offset, at: u64, max_before: Timestamp) -> Point {
        Point { offset, at, max_before, checksum: OffsetChecksum::NONE }
    }

    /// The start of the last batch whose base offset it covers.
    #[must_use]
    pub fn last_covered(&self) -> u64 {
        self.at + u64::from(self.checksum.last)
    }
}

/// A checksum of the base offsets of consecutive batches after an index point.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OffsetChecksum {
    /// Bytes from the point to the last of these batches.
    pub last: u16,
    /// The XOR of their hashes.
    pub sum: u32,
}

impl OffsetChecksum {
    /// Covers no batch.
    pub const NONE: OffsetChecksum = OffsetChecksum { last: 0, sum: 0 };

    /// Adds the batch at `distance` bytes from the point; `None` if that is too far.
    pub fn with(self, distance: u64, base: Offset) -> Option<OffsetChecksum> {
        let sum = self.sum ^ OffsetChecksum::hash(distance, base);
        Some(OffsetChecksum { last: u16::try_from(distance).ok()?, sum })
    }

    /// The contribution of one batch to the sum.
    pub fn hash(distance: u64, base: Offset) -> u32 {
        mix(mix(distance) ^ base.0.cast_unsigned()) as u32
    }
}

/// The finalizer of SplitMix64. Index files and other brokers depend on its values.
pub fn mix(x: u64) -> u64 {
    let x = (x ^ (x >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let x = (x ^ (x >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    x ^ (x >> 31)
}

/// No segment is longer, nor anything in one: so that positions from a disk can be summed up.
const LONGEST: u64 = 1 << 40;

/// An offset, unless it is none.
pub fn get_offset(fields: &mut Fields<'_>) -> Option<Offset> {
    fields.i64().map(Offset).filter(|offset| *offset >= Offset::ZERO)
}

/// Bytes from the start of a segment, unless none has them.
pub fn get_length(fields: &mut Fields<'_>) -> Option<u64> {
    fields.u64().filter(|at| *at <= LONGEST)
}

/// Reads a position.
pub fn get_position(fields: &mut Fields<'_>) -> Option<Position> {
    Some(Position { segment: get_offset(fields)?, at: get_length(fields)? })
}

/// One point without its checksum: 24 bytes.
pub fn put_point(out: &mut BytesMut, point: &Point) {
    out.put_i64_le(point.offset.0);
    out.put_u64_le(point.at);
    out.put_i64_le(point.max_before.0);
}

/// The inverse of [`put_point`].
pub fn get_point(fields: &mut Fields<'_>) -> Option<Point> {
    let (offset, at) = (get_offset(fields)?, get_length(fields)?);
    Some(Point::new(offset, at, Timestamp(fields.i64()?)))
}
