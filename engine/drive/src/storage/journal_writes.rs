//! Counts the journal writes of all shards of a directory, so that long reads can yield to them.
//!
//! The counts are in one cache line, so shards write them only while somebody reads files.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use corelog_core::id::Instant;

/// Milliseconds after a read of a file for which writes are counted, at least.
const WATCH_MS: u64 = 60_000;

/// The counts of one directory. They order no memory, and only time reads.
#[derive(Debug, Default)]
pub(crate) struct JournalWrites {
    begun: AtomicU64,
    ended: AtomicU64,
    watched_until_us: AtomicU64,
}

/// Counts as a write in flight until it is dropped.
pub(crate) struct CountedWrite(Option<Arc<JournalWrites>>);

impl Drop for CountedWrite {
    fn drop(&mut self) {
        if let Some(writes) = &self.0 {
            writes.ended.fetch_add(1, Relaxed);
        }
    }
}

impl JournalWrites {
    /// A read of a file begins.
    pub(crate) fn watch(&self, now: Instant) {
        if self.watched_until_us.load(Relaxed) < now.plus_ms(WATCH_MS).0 {
            self.watched_until_us.store(now.plus_ms(2 * WATCH_MS).0, Relaxed);
        }
    }

    pub(crate) fn begin(self: &Arc<Self>, now: Instant) -> CountedWrite {
        if self.watched_until_us.load(Relaxed) <= now.0 {
            return CountedWrite(None);
        }
        self.begun.fetch_add(1, Relaxed);
        CountedWrite(Some(self.clone()))
    }

    /// The writes that have begun, and those that have ended.
    pub(crate) fn counts(&self) -> (u64, u64) {
        (self.begun.load(Relaxed), self.ended.load(Relaxed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_count_only_while_files_are_read() {
        let writes = Arc::new(JournalWrites::default());
        for (ms, reads, count) in
            [(1, false, 0), (2, true, 1), (WATCH_MS, false, 2), (3 * WATCH_MS, false, 2)]
        {
            let (now, (_, ended)) = (Instant(0).plus_ms(ms), writes.counts());
            if reads {
                writes.watch(now);
            }
            let write = writes.begin(now);
            assert_eq!(writes.counts(), (count, ended), "{ms}");
            drop(write);
            assert_eq!(writes.counts(), (count, count), "{ms}");
        }
    }
}
