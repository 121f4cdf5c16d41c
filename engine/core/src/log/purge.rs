//! A log's *purged offset*: below it, compaction may have removed tombstones and transaction
//! markers, and has removed the records that they deleted. A replica that has such records and ends
//! below this offset cannot catch up from the log.

use crate::id::Offset;
use crate::log::Log;

/// The purged offset. It is above the log end offset while a follower copies a purged log.
#[must_use]
pub fn offset(log: &Log) -> Offset {
    log.cleaning.purged
}

/// A compaction has replaced segments without the tombstones or markers below `until`.
pub fn raise(log: &mut Log, until: Offset) {
    log.cleaning.purged = log.cleaning.purged.max(until);
}

/// The next batches come from a log with the purged offset `source`, or with 0 from producers.
pub fn continue_from(log: &mut Log, source: Offset) {
    let (start, end) = (log.watermarks.log_start(), log.watermarks.end().offset);
    log.cleaning.purged = if start == end { source } else { offset(log).min(source.max(end)) };
}
