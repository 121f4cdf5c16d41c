//! What an operator asks of a log: how large it is, why its oldest records are still there, and
//! what of it compaction has not seen.

use crate::id::{AgingTime, Offset, Timestamp};
use crate::log::Log;

/// A log as it is now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogDescription {
    /// Bytes of all its segments.
    pub bytes: u64,
    /// The segment that goes first.
    pub oldest: OldestSegment,
    /// Of a million bytes, so many have not been compacted; `None` if the log is not compacted.
    pub dirty: Option<u32>,
}

/// The oldest segment of a log, and what holds it. It goes by age or by size, whichever is first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OldestSegment {
    /// Its first offset.
    pub base: Offset,
    /// Its bytes.
    pub bytes: u64,
    /// Milliseconds until its newest record is older than the topic keeps records; `None` if no
    /// record is too old.
    pub expires_in_ms: Option<u64>,
    /// Bytes that the log has yet to get before it is larger than the topic may be without this
    /// segment; `None` if no log is too large.
    pub room: Option<u64>,
}

impl Log {
    /// Bytes of the segments that have records from this offset on.
    #[must_use]
    pub fn size_from(&self, offset: Offset) -> u64 {
        let closed = self.segments.iter().rev().filter_map(|segment| segment.end);
        let closed = closed.take_while(|end| end.next_offset > offset).map(|end| end.bytes);
        closed.sum::<u64>() + self.watermarks.end().position.at
    }

    /// The greatest timestamp of the last segment that has one.
    #[must_use]
    pub fn last_timestamp(&self) -> Timestamp {
        let mut all = self.segments.iter().map(|segment| segment.max_timestamp);
        all.rfind(|timestamp| *timestamp > Timestamp::NONE).unwrap_or(Timestamp::NONE)
    }

    /// Describes it; `now` is the time by which records grow old.
    #[must_use]
    pub fn describe(&self, now: AgingTime) -> LogDescription {
        let size = self.size();
        LogDescription {
            bytes: size,
            oldest: self.oldest_segment(now, size),
            dirty: self.config.compaction.compacts.then(|| self.dirty_share(now)),
        }
    }

    fn oldest_segment(&self, now: AgingTime, size: u64) -> OldestSegment {
        let (segment, config) = (&self.segments[0], &self.config);
        let retention =
            if config.tiering.is_enabled { config.local_retention() } else { config.retention };
        let bytes = segment.end.map_or(self.watermarks.end().position.at, |end| end.bytes);
        let (ms, most) = match retention.deletes {
            true => (retention.ms, retention.bytes),
            false => (None, None),
        };
        let grace_ms = if config.tiering.is_enabled { 0 } else { config.grace_ms(now) };
        OldestSegment {
            base: segment.base,
            bytes,
            expires_in_ms: ms.map(|ms| ms.saturating_sub(segment.age(now)).max(grace_ms)),
            room: most.map(|most| most.saturating_add(bytes).saturating_sub(size)),
        }
    }
}
