//! The topics that a shard's clients have used since the ledger last looked.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use corelog_core::id::TopicId;

/// What a client does with a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Use {
    Write,
    Read,
}

/// Indexed by [`Use`].
pub(super) type Marked = BTreeMap<TopicId, [bool; 2]>;

/// Behind a lock rather than a question, since a shard that stops answers none. Other threads hold
/// the lock only to swap the map, once in a few seconds.
#[derive(Debug, Default)]
#[repr(align(128))]
pub(crate) struct Marks(Mutex<Marked>);

impl Marks {
    pub(crate) fn set(&self, topic: TopicId, kind: Use) {
        self.lock().entry(topic).or_default()[kind as usize] = true;
    }

    pub(super) fn take(&self) -> Marked {
        std::mem::take(&mut self.lock())
    }

    fn lock(&self) -> MutexGuard<'_, Marked> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
