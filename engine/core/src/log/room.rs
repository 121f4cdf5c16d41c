//! The room that a segment's file is given ahead of its writes.

use corelog_mem::align_up;

use crate::file::SegmentId;
use crate::limits::DirectLimits;
use crate::log::Log;
use crate::position::Position;

/// Room on the disk for what is to be written to a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Allocation {
    /// Which segment.
    pub segment: SegmentId,
    /// Up to this position.
    pub until: u64,
    /// Bytes that its file has at least; if there are any, it is there.
    pub reach: u64,
    /// Whether its name is known to be durable.
    pub is_named: bool,
}

/// Up to here the file of a segment has room, and a name that is durable.
#[derive(Debug, Default)]
pub(super) struct Room(Position);

impl Room {
    pub(super) fn reaches(&self, until: Position) -> bool {
        self.0.segment == until.segment && self.0.at >= until.at
    }
}

impl Log {
    /// Bytes that the file of a segment has at least, or somebody has cut it.
    pub(super) fn reach(&self, segment: SegmentId) -> u64 {
        let flushed = self.watermarks.flushed();
        if flushed.segment == segment.base { flushed.at } else { 0 }
    }

    /// The room that a segment should be given: the next run is large, and there is none for it, or
    /// little behind it. As much as the segment has, to a point, so that small ones keep little.
    #[must_use]
    pub fn wants_room(&self, limits: DirectLimits) -> Option<Allocation> {
        let end = self.segment_boundary(self.watermarks.journaled());
        let next = self.next_run(end, limits)?.range.to;
        // No further than the segment will go.
        let most = align_up(self.config.segment_bytes as usize) as u64;
        let ahead = |bytes: u64| next.plus(bytes).at.min(most).max(next.at);
        let room = self.direct.room.0;
        let is_named = room.segment == next.segment && room.at > 0;
        let more = limits.room.min(next.at);
        let has_room = is_named && room.at >= ahead(more / 2);
        let segment = self.segment_id(next.segment);
        let until = align_up(ahead(more) as usize) as u64;
        // Preallocation must not fill a file with zeros that another process has truncated.
        let reach = self.reach(segment).max(if is_named { room.at } else { 0 });
        (!has_room).then_some(Allocation { segment, until, reach, is_named })
    }

    /// Whether what is to be journaled next belongs to this segment.
    #[must_use]
    pub fn goes_on_in(&self, segment: SegmentId) -> bool {
        self.segment_id(self.watermarks.journaled().segment) == segment
    }

    /// A segment's file has room up to there, if it still matters.
    pub fn set_room(&mut self, segment: SegmentId, until: u64) {
        if self.goes_on_in(segment) {
            self.direct.room.0 = Position { segment: segment.base, at: until };
        }
    }
}
