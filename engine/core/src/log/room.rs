//! The room that a segment's file is given ahead of its writes.

use corelog_mem::{BLOCK, align_up};

use crate::file::SegmentId;
use crate::id::{Offset, TopicPartition};
use crate::limits::DirectLimits;
use crate::log::Log;
use crate::log::spares::SpareOffer;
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
    /// The same of its directory's name.
    pub has_directory: bool,
    /// Bytes that the segment is expected to reach, in whole blocks.
    pub full_len: u64,
}

/// The preallocated space of a log.
#[derive(Debug, Default)]
pub(super) struct Room {
    /// Up to here the file of a segment has room, and a name that is durable.
    end: Position,
    /// The next so many bytes to be flushed are already subtracted from the disk's free space.
    charged: u64,
    /// The base of the last segment that was to close early, for a spare.
    early: Option<Offset>,
}

impl Room {
    pub(super) fn closes_early(&self, segment: Offset) -> bool {
        self.early == Some(segment)
    }

    pub(super) fn reaches(&self, until: Position) -> bool {
        self.end.segment == until.segment && self.end.at >= until.at
    }

    /// So many more bytes are flushed, up to `to`. Returns those that no preallocation has covered.
    pub(super) fn consume(&mut self, bytes: u64, to: Position) -> u64 {
        let covered = self.charged.min(bytes);
        // A closed segment gives back its unused space.
        self.charged = if self.end > to { self.charged - covered } else { 0 };
        bytes - covered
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
    ///
    /// The successor of a large segment asks before its first write on either route, so that it can
    /// begin in a spare file.
    #[must_use]
    pub fn wants_room(&self, limits: DirectLimits) -> Option<Allocation> {
        let (journaled, room) = (self.watermarks.journaled(), self.direct.room.end);
        // Until the roll is durable, a crash would leave a file that belongs to no segment.
        if self.watermarks.durable().position.segment != journaled.segment {
            return None;
        }
        let end = self.segment_boundary(journaled);
        let is_named = room.segment == journaled.segment && room.at > 0;
        let run = self.next_run(end, limits).map(|run| run.range.to.at);
        let is_unwritten = self.watermarks.flushed() <= Position::start_of(journaled.segment);
        let begins = is_unwritten && !is_named && end.position.at > 0;
        if (run.is_none() && !begins) || self.partition == TopicPartition::METADATA {
            return None;
        }
        let previous = self.segments.iter().rev().find(|one| one.base < journaled.segment);
        let is_early = previous.is_some_and(|one| self.direct.room.closes_early(one.base));
        let previous = previous.and_then(|one| one.end).map_or(0, |end| end.bytes);
        if run.is_none() && (limits.room == 0 || previous < limits.room / 4) {
            return None;
        }
        let next = run.unwrap_or(BLOCK as u64);
        // Room that a segment was only given at its start is no sign of runs.
        let had_runs = room.at > BLOCK as u64 && (run.is_some() || room.at >= previous / 2);
        let more = limits.room.min(run.unwrap_or(0).max(if had_runs { previous } else { 0 }));
        // No further than the segment will go.
        let full_len = align_up(self.config.segment_bytes as usize) as u64;
        let ahead = |bytes: u64| (next + bytes).min(full_len).max(next);
        let has_room = is_named && room.at >= ahead(more / 2);
        let (segment, has_directory) = (self.segment_id(journaled.segment), room.at > 0);
        let until = align_up(ahead(more) as usize) as u64;
        // Preallocation must not fill a file with zeros that another process has truncated.
        let reach = self.reach(segment).max(if is_named { room.at } else { 0 });
        // A log that rolls by time fills no spare of `segment.bytes`.
        let likely = align_up(2 * previous as usize) as u64;
        let full_len = if previous == 0 || is_early { full_len } else { full_len.min(likely) };
        let allocation = Allocation { segment, until, reach, is_named, has_directory, full_len };
        (!has_room).then_some(allocation)
    }

    /// Whether what is to be journaled next belongs to this segment.
    #[must_use]
    pub fn goes_on_in(&self, segment: SegmentId) -> bool {
        self.segment_id(self.watermarks.journaled().segment) == segment
    }

    /// A segment's file has room up to there, if it still matters. Returns the bytes to subtract
    /// from the disk's free space.
    pub fn set_room(&mut self, segment: SegmentId, until: u64) -> u64 {
        if !self.goes_on_in(segment) {
            return 0;
        }
        let flushed = self.watermarks.flushed();
        let end = Position { segment: segment.base, at: until };
        let before = self.direct.room.charged;
        let charged = self.bytes_between(flushed, end.max(flushed)).max(before);
        self.direct.room = Room { end, charged, ..self.direct.room };
        charged - before
    }

    /// Whether a log's next flush would make the file of the segment that is being committed to.
    pub(crate) fn lacks_file(&self) -> bool {
        let start = Position::start_of(self.watermarks.durable().position.segment);
        self.watermarks.flushed() == start && !self.direct.room.reaches(start.plus(1))
    }

    /// Lets the next append roll, if the file suits the log's segments and no roll is near.
    pub(crate) fn consider_offer(&mut self, SpareOffer { segment, len }: SpareOffer) {
        let (end, full_len) = (self.watermarks.end().position, self.config.segment_bytes);
        let is_worthwhile = len >= full_len / 8 && len / 2 <= full_len && end.at <= full_len / 2;
        let is_active = self.segment_id(end.segment) == segment;
        if is_worthwhile && is_active && self.partition != TopicPartition::METADATA {
            self.direct.room.early = Some(segment.base);
        }
    }
}
