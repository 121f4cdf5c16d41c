//! What stored batches are compared with, and the ways in which they can differ from it.

use std::fmt;
use std::ops::Range;

use crate::file::SegmentId;
use crate::id::{LeaderEpoch, Offset};
use crate::log::Log;
use crate::position::{Point, Position};
use crate::record::BatchHeader;
use crate::record::batch::HEADER_LEN;

/// What is wrong with the first batch of a damaged range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// Its CRC does not match.
    Checksum,
    /// Its length or magic is impossible.
    Frame,
    /// Its offsets contradict its neighbours or the index.
    Offset,
    /// Its leader epoch contradicts the epoch table.
    Epoch,
    /// The device reports an error.
    Unreadable,
    /// The file ends too early.
    Truncated,
    /// The file does not exist.
    Missing,
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Cause::Checksum => "a batch does not match its checksum",
            Cause::Frame => "a batch has a wrong length or format",
            Cause::Offset => "a batch has a wrong offset",
            Cause::Epoch => "a batch has a wrong leader epoch",
            Cause::Unreadable => "the device cannot read the bytes",
            Cause::Truncated => "the file is truncated",
            Cause::Missing => "the file is missing",
        })
    }
}

/// What a log knows about some whole batches of a segment without reading them.
#[derive(Clone, Debug)]
pub struct Expected {
    /// Their file.
    pub segment: SegmentId,
    /// Their bytes in that file.
    pub bytes: Range<u64>,
    /// Bounds of their offsets.
    pub offsets: Range<Offset>,
    /// Index points among them.
    pub points: Vec<Point>,
    /// The starts of their leader epochs.
    pub epochs: Vec<(LeaderEpoch, Offset)>,
    /// Whether gaps between their offsets are common.
    pub is_compacted: bool,
}

impl Expected {
    /// The batches between two boundaries of a segment that the log has.
    #[must_use]
    pub fn of(log: &Log, from: Position, end: u64) -> Expected {
        let segment = log.segment(from.segment).expect("the log has the segment");
        let (index, damage) = (&segment.index, &segment.damage);
        let lower = [
            index.find(|points| points.by_position(from.at)).ok().flatten().map(|one| one.offset),
            log.tail.last_start_to(from).map(|batch| batch.offset),
            damage.iter().rfind(|damage| damage.end <= from.at).map(|damage| damage.until),
        ];
        let upper = [
            index.first_from(end).map(|point| point.offset),
            log.tail.first_start_from(Position { at: end, ..from }).map(|batch| batch.offset),
            damage.iter().find(|damage| damage.at >= end).map(|damage| damage.from),
        ];
        let lower = lower.into_iter().flatten().fold(segment.base, Offset::max);
        let upper =
            upper.into_iter().flatten().fold(log.segment_boundary(from).offset, Offset::min);
        let points = index.loaded().into_iter().chain([index.recent()]);
        let epochs = log.epochs.all();
        let first = epochs.partition_point(|(_, start)| *start <= lower).saturating_sub(1);
        Expected {
            segment: segment.id(log.partition),
            bytes: from.at..end,
            offsets: lower..upper,
            points: points.flat_map(|points| points.between(from.at, end)).copied().collect(),
            epochs: epochs[first..].iter().take_while(|one| one.1 < upper).copied().collect(),
            is_compacted: log.may_have_gaps(segment),
        }
    }

    /// The batches from a boundary to the present end of its segment.
    #[must_use]
    pub fn rest(log: &Log, from: Position) -> Expected {
        Expected::of(log, from, log.end_of_segment(from).at)
    }

    /// All batches of a segment. Points that are not in memory come from its index file.
    pub(crate) fn whole(log: &Log, base: Offset, index_file: &[u8]) -> Expected {
        let mut expected = Expected::rest(log, Position::start_of(base));
        let index = &log.segment_of(base).index;
        if index.loaded().is_none() && !index_file.is_empty() {
            let points = log.decode_index(base, index_file, index.stored()).points;
            let stored = points.between(0, index.stored().min(expected.bytes.end));
            expected.points = [stored, expected.points.as_slice()].concat();
        }
        expected
    }

    /// The first known boundary after `at`, and the bound of the offsets before that boundary.
    pub(super) fn limit_after(&self, at: u64) -> (u64, Offset) {
        let next = self.points.get(self.points.partition_point(|point| point.at <= at));
        next.map_or((self.bytes.end, self.offsets.end), |point| (point.at, point.offset))
    }

    /// Checks everything about a header that does not depend on the batch before it.
    pub(super) fn admit(&self, header: &BatchHeader, at: u64) -> Result<(), Cause> {
        let ((limit, upper), end) = (self.limit_after(at), at + header.total_len() as u64);
        if end != limit && end + HEADER_LEN as u64 > limit {
            return Err(Cause::Frame);
        }
        let point = self.points[..self.points.partition_point(|point| point.at <= at)].last();
        let fits_point = point.is_none_or(|point| match point.at == at {
            true => point.offset == header.base_offset,
            false => point.offset < header.base_offset,
        });
        if !fits_point || header.last_offset_delta < 0 || header.next_offset() > upper {
            return Err(Cause::Offset);
        }
        // The table starts at the log start offset, which may be inside a batch.
        let started = self.epochs.partition_point(|(_, start)| *start <= header.last_offset());
        match self.epochs[..started].last() {
            Some((epoch, _)) if *epoch != header.leader_epoch => Err(Cause::Epoch),
            _ => Ok(()),
        }
    }
}
