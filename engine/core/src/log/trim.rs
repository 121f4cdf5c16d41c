//! The deleted records at the front of a log's first segment. The cleaner *trims* such a segment:
//! it rewrites the segment without them.

use crate::id::{Offset, TopicPartition};
use crate::log::{Log, Source};

/// A segment that can be trimmed now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Trim {
    pub(crate) source: Source,
    /// The first offset that stays.
    pub(crate) start: Offset,
}

impl Log {
    /// The base offset of the first segment, if that may have deleted records.
    pub(crate) fn untrimmed(&self) -> Option<Offset> {
        let base = self.segments[0].base;
        let has_deleted = self.log_start() > base.max(self.cleaning.trimmed);
        (has_deleted && self.partition != TopicPartition::METADATA).then_some(base)
    }

    /// The first segment, if it has live records and meets the conditions of a compaction.
    pub(crate) fn trim(&self) -> Option<Trim> {
        let (first, start) = (&self.segments[0], self.log_start());
        let source = Source { segment: first.id(self.partition), end: first.end? };
        let is_ready = first.base < self.recorded.sync.position.segment
            && source.end.next_offset > self.watermarks.log_start()
            && source.end.next_offset <= self.last_stable().offset
            && first.damage.iter().all(|damage| damage.until <= start);
        is_ready.then_some(Trim { source, start })
    }

    /// No segment has a record before this offset.
    pub(crate) fn set_trimmed(&mut self, start: Offset) {
        self.cleaning.trimmed = start;
    }
}
