//! Counts the fetch sessions of all shards.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The number of sessions. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct SessionCount(Arc<AtomicUsize>);

/// One session, counted until this is dropped.
pub(super) struct Counted(Arc<AtomicUsize>);

impl SessionCount {
    pub(super) fn get(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }

    pub(super) fn add(&self) -> Counted {
        self.0.fetch_add(1, Ordering::Relaxed);
        Counted(self.0.clone())
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}
