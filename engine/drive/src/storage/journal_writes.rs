//! Counts the journal writes of all shards of a directory, so that long reads can yield to them.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// The counts of one directory. They order no memory, and only time reads.
#[derive(Debug, Default)]
pub(crate) struct JournalWrites {
    begun: AtomicU64,
    ended: AtomicU64,
}

/// Counts as a write in flight until it is dropped.
pub(crate) struct CountedWrite(Arc<JournalWrites>);

impl Drop for CountedWrite {
    fn drop(&mut self) {
        self.0.ended.fetch_add(1, Relaxed);
    }
}

impl JournalWrites {
    pub(crate) fn begin(self: &Arc<Self>) -> CountedWrite {
        self.begun.fetch_add(1, Relaxed);
        CountedWrite(self.clone())
    }

    /// The writes that have begun, and those that have ended.
    pub(crate) fn counts(&self) -> (u64, u64) {
        (self.begun.load(Relaxed), self.ended.load(Relaxed))
    }
}
