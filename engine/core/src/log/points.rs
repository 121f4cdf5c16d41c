//! Points of a segment's sparse index: every so many bytes, which batch starts there and the
//! greatest timestamp before it. Derived from the batches.

use crate::id::{Offset, Timestamp};
use crate::position::{OffsetChecksum, Point};

/// A segment's points, ascending.
#[derive(Clone, Debug, Default, Eq)]
pub struct Points {
    all: Vec<Point>,
    /// Of the batches after the last point, if all of them were offered.
    running: Option<OffsetChecksum>,
    has_gaps: bool,
}

impl PartialEq for Points {
    fn eq(&self, other: &Points) -> bool {
        self.all == other.all
    }
}

impl Points {
    /// For a new file whose offsets may have gaps.
    #[must_use]
    pub fn with_gaps() -> Points {
        Points { has_gaps: true, ..Points::default() }
    }

    /// Notes a batch that starts at `at`. It gets a point if the last is `spacing` bytes behind.
    pub fn offer(&mut self, offset: Offset, at: u64, max_before: Timestamp, spacing: u64) {
        match self.all.last().filter(|last| at < last.at + spacing) {
            Some(last) => {
                self.running = self.running.and_then(|sum| sum.with(at - last.at, offset));
            }
            None => {
                self.all.push(Point::new(offset, at, max_before));
                self.running = Some(OffsetChecksum::NONE);
            }
        }
        if self.has_gaps {
            self.note_gap();
        }
    }

    /// Gives the last point and all later ones a checksum.
    pub fn note_gap(&mut self) {
        self.has_gaps = true;
        if let Some((last, running)) = self.all.last_mut().zip(self.running) {
            last.checksum = running;
        }
    }

    /// Ends the last point's checksum, since the next batch is not offered.
    pub fn note_damage(&mut self) {
        self.running = None;
    }

    /// Appends a point that a manifest or an index file holds; `false` when it is not ascending.
    #[must_use]
    pub fn restore(&mut self, point: Point) -> bool {
        let ascends = self.all.last().is_none_or(|l| l.at < point.at && l.offset < point.offset);
        if ascends {
            self.all.push(point);
            self.running = None;
        }
        ascends
    }

    /// The last point at or before `offset`.
    #[must_use]
    pub fn by_offset(&self, offset: Offset) -> Option<Point> {
        self.last_where(|point| point.offset <= offset)
    }

    /// The last point at or before a position in the file.
    #[must_use]
    pub fn by_position(&self, at: u64) -> Option<Point> {
        self.last_where(|point| point.at <= at)
    }

    /// The last point before which every timestamp is smaller than `timestamp`.
    #[must_use]
    pub fn by_timestamp(&self, timestamp: Timestamp) -> Option<Point> {
        self.last_where(|point| point.max_before < timestamp)
    }

    /// The first point from a position in the file on.
    #[must_use]
    pub fn first_from(&self, at: u64) -> Option<Point> {
        self.all.get(self.all.partition_point(|point| point.at < at)).copied()
    }

    fn last_where(&self, holds: impl Fn(&Point) -> bool) -> Option<Point> {
        self.all.partition_point(holds).checked_sub(1).map(|at| self.all[at])
    }

    /// The points in `from..to`, positions in the file.
    #[must_use]
    pub fn between(&self, from: u64, to: u64) -> &[Point] {
        let start = self.all.partition_point(|point| point.at < from);
        let end = self.all.partition_point(|point| point.at < to);
        &self.all[start..end.max(start)]
    }

    /// All points.
    #[must_use]
    pub fn all(&self) -> &[Point] {
        &self.all
    }

    /// Takes the points before a position away, and their memory.
    pub fn take_before(&mut self, at: u64) -> Points {
        let rest = self.all.split_off(self.all.partition_point(|point| point.at < at));
        Points { all: std::mem::replace(&mut self.all, rest), ..Points::default() }
    }

    /// Appends points that come behind these.
    pub fn append(&mut self, mut later: Points) {
        self.all.append(&mut later.all);
    }

    /// Bytes of memory that they take.
    #[must_use]
    pub fn memory(&self) -> u64 {
        (self.all.capacity() * size_of::<Point>()) as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::POINT_SPACING;

    #[test]
    fn points_are_spaced_and_found() {
        let mut points = Points::default();
        for batch in 0..100i64 {
            let (offset, at) = (Offset(batch * 10), batch as u64 * 10_000);
            points.offer(offset, at, Timestamp(batch * 100 - 1), POINT_SPACING);
        }
        let gaps: Vec<u64> = points.all().windows(2).map(|w| w[1].at - w[0].at).collect();
        assert!(gaps.iter().all(|gap| *gap == 70_000), "{gaps:?}");
        assert_eq!(points.by_offset(Offset(75)).map(|p| p.at), Some(70_000));
        assert_eq!(points.by_offset(Offset(69)).map(|p| p.at), Some(0));
        assert_eq!(points.by_position(139_999).map(|p| p.offset), Some(Offset(70)));
        assert_eq!(points.by_timestamp(Timestamp(699)).map(|p| p.at), Some(0));
        assert_eq!(points.by_timestamp(Timestamp(700)).map(|p| p.at), Some(70_000));
        assert_eq!(points.between(70_001, 210_001).len(), 2);
        assert_eq!(points.between(70_001, 140_000), []);
        assert_eq!(points.take_before(140_000).all().len(), 2);
        assert_eq!(points.all()[0].at, 140_000);
    }
}
