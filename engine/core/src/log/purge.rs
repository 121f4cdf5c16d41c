//! A log's *purged offset*: below it, compaction may have removed tombstones and transaction
//! markers, and has removed the records that they deleted. A replica that has such records and ends
//! below this offset cannot catch up from the log.

use crate::id::Offset;
use crate::log::Log;

impl Log {
    /// The purged offset. It is above the log end offset while a follower copies a purged log.
    #[must_use]
    pub fn purged_offset(&self) -> Offset {
        self.cleaning.purged
    }

    /// Segments were replaced by ones without the tombstones or markers below `until`.
    pub(crate) fn raise_purged(&mut self, until: Offset) {
        self.cleaning.purged = self.cleaning.purged.max(until);
    }

    /// The next batches come from a log with the purged offset `source`, or with 0 from producers.
    pub(crate) fn inherit_purged(&mut self, source: Offset) {
        let (start, end) = (self.watermarks.log_start(), self.watermarks.end().offset);
        let purged = &mut self.cleaning.purged;
        *purged = if start == end { source } else { source.max(end).min(*purged) };
    }
}
