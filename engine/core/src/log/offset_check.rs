//! Compares base offsets with the checksums of the index points. Nothing else shows that a batch
//! has moved within a gap: its CRC matches, and it overlaps no neighbour.

use crate::id::Offset;
use crate::log::{Cause, Damage, Expected, Log, Segment};
use crate::position::{OffsetChecksum, Point, Position};
use crate::record::BatchHeader;

/// The check of consecutive batches. It has no verdict on those before its first point.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct OffsetCheck(Option<(Point, OffsetChecksum)>);

impl OffsetCheck {
    /// Takes the next batch. Returns whether the index covers it, or the point that it contradicts.
    pub(crate) fn take(&mut self, points: &[Point], at: u64, base: Offset) -> Result<bool, Point> {
        if let Some(point) = point_at(points, at) {
            self.0 = (point.last_covered() > at).then_some((point, OffsetChecksum::NONE));
            return if point.offset == base { Ok(true) } else { Err(point) };
        }
        let Some((point, checksum)) = self.0.take() else { return Ok(false) };
        let checksum = checksum.with(at - point.at, base).ok_or(point)?;
        if at < point.last_covered() {
            self.0 = Some((point, checksum));
        } else if checksum != point.checksum {
            return Err(point);
        }
        Ok(true)
    }

    /// The point whose checksum needs further headers.
    pub(crate) fn pending(&self) -> Option<Point> {
        self.0.map(|(point, _)| point)
    }
}

pub(super) fn point_at(points: &[Point], at: u64) -> Option<Point> {
    points.binary_search_by_key(&at, |point| point.at).ok().map(|index| points[index])
}

impl Log {
    /// The last end up to `end` for a read from `start` that splits no checksum; `None` if there is
    /// none, or the index is not in memory.
    pub(super) fn verifiable_end(&self, start: Position, end: Position) -> Option<Position> {
        if self.tail.serves(start) {
            return Some(end);
        }
        let index = &self.segment(start.segment).filter(|_| !self.lacks_index(start))?.index;
        let last = index.find(|points| points.by_position(end.at - 1)).ok().flatten();
        let split = last.filter(|point| point.last_covered() >= end.at);
        Some(Position { at: split.map_or(end.at, |point| point.at), ..end })
            .filter(|end| *end > start)
    }

    /// Whether a read from `start` needs checksums that are not in memory.
    pub(super) fn lacks_index(&self, start: Position) -> bool {
        let lacks = |one: &Segment| {
            self.may_have_gaps(one)
                && one.index.find(|points| points.by_position(start.at)).is_err()
        };
        !self.tail.serves(start) && self.segment(start.segment).is_some_and(lacks)
    }
}

/// The damage among all batches from a point to the next: one batch if a single bit explains the
/// wrong checksum, and otherwise all but the first.
pub(super) fn locate(expected: &Expected, batches: &[(Position, BatchHeader)]) -> Option<Damage> {
    let ((start, first), rest) = batches.split_first()?;
    let point = point_at(&expected.points, start.at)?;
    let covered = &rest[..rest.partition_point(|(at, _)| at.at <= point.last_covered())];
    let found = covered.iter().try_fold(OffsetChecksum::NONE, |sum, (position, header)| {
        sum.with(position.at - point.at, header.base_offset)
    })?;
    // A truncation may have removed the last of them.
    if found.last != point.checksum.last || found == point.checksum {
        return None;
    }
    let (segment, (end, until)) = (expected.segment, expected.limit_after(point.at));
    let (at, from) = (rest.first()?.0.at, first.next_offset());
    let all = Damage { segment, at, end, from, until, cause: Cause::Offset };
    let single = covered.iter().enumerate().find_map(|(index, (Position { at, .. }, header))| {
        let next = rest.get(index + 1);
        let (end, until) = next.map_or((end, until), |(at, next)| (at.at, next.base_offset));
        let hash = |base| OffsetChecksum::hash(at - point.at, base);
        let wanted = found.sum ^ point.checksum.sum ^ hash(header.base_offset);
        let mut bases = (0..63).map(|bit| Offset(header.base_offset.0 ^ (1 << bit)));
        let gap = batches[index].1.next_offset()..until;
        let from = bases.find(|base| gap.contains(base) && hash(*base) == wanted)?;
        Some(Damage { at: *at, end, from, until, ..all })
    });
    Some(single.unwrap_or(all))
}
