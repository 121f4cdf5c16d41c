//! How a run is asked to end, from any thread.

use std::sync::atomic::{AtomicU8, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use crate::runtime::mailbox::Mailbox;

/// How urgently.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Urgency {
    /// Not at all: go on.
    None,
    /// Finish what is in flight and write everything down.
    Graceful,
    /// Leave everything to the next start's recovery.
    AtOnce,
}

/// Asks a run to end. Clones ask the same run.
#[derive(Clone, Debug, Default)]
pub struct Stop(Arc<StopState>);

#[derive(Debug, Default)]
struct StopState {
    urgency: AtomicU8,
    shards: Mutex<Vec<Arc<Mailbox>>>,
}

impl Stop {
    /// For one run.
    #[must_use]
    pub fn new() -> Stop {
        Stop::default()
    }

    /// Ends the run gracefully: no new connections, requests in flight are answered (for ten
    /// seconds at most), everything is written to its segments. Asked a second time it is
    /// [`now`](Self::now).
    pub fn request(&self) {
        let (none, graceful) = (Urgency::None as u8, Urgency::Graceful as u8);
        let first =
            self.0.urgency.compare_exchange(none, graceful, Ordering::SeqCst, Ordering::SeqCst);
        if first.is_err() {
            self.0.urgency.store(Urgency::AtOnce as u8, Ordering::SeqCst);
        }
        self.wake_shards();
    }

    /// Ends the run gracefully, unless it is ending already.
    pub(crate) fn request_once(&self) {
        if self.0.urgency.fetch_max(Urgency::Graceful as u8, Ordering::SeqCst) == 0 {
            self.wake_shards();
        }
    }

    /// Ends the run at once, as a crash would, but for an error code.
    pub fn now(&self) {
        self.0.urgency.store(Urgency::AtOnce as u8, Ordering::SeqCst);
        self.wake_shards();
    }

    /// Whether the run was asked to end.
    #[must_use]
    pub fn is_requested(&self) -> bool {
        self.urgency() != Urgency::None
    }

    pub(crate) fn urgency(&self) -> Urgency {
        match self.0.urgency.load(Ordering::SeqCst) {
            0 => Urgency::None,
            1 => Urgency::Graceful,
            _ => Urgency::AtOnce,
        }
    }

    /// Sets the shards to wake.
    pub(crate) fn set_shards(&self, shards: &[Arc<Mailbox>]) {
        *self.0.shards.lock().unwrap_or_else(PoisonError::into_inner) = shards.to_vec();
    }

    /// Wakes every shard, to look at the urgency.
    pub(crate) fn wake_shards(&self) {
        for shard in self.0.shards.lock().unwrap_or_else(PoisonError::into_inner).iter() {
            shard.wake();
        }
    }
}
