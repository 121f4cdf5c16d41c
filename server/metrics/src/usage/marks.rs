//! The topics that a shard's clients have used since the ledger last looked.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use corelog_core::id::TopicId;

/// What a client does with a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Use {
    Write,
    Read,
}

/// Indexed by [`Use`].
pub(super) type Marked = BTreeMap<TopicId, [bool; 2]>;

/// Topics whose marks a [`Marker`] remembers, in 64 KiB. Busy ones that share a slot take the lock.
const SLOTS: usize = 1_024;

/// Behind a lock rather than a question, since a shard that stops answers none. Other threads hold
/// the lock only to swap the map, once in a few seconds.
#[derive(Debug, Default)]
#[repr(align(128))]
pub(crate) struct Marks {
    marked: Mutex<Marked>,
    /// How often the map was taken. It changes only under the lock.
    round: AtomicU64,
}

impl Marks {
    pub(super) fn take(&self) -> Marked {
        let mut marked = self.lock();
        self.round.fetch_add(1, Ordering::SeqCst);
        std::mem::take(&mut *marked)
    }

    fn lock(&self) -> MutexGuard<'_, Marked> {
        self.marked.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A topic, and the round in which it was marked.
type Slot = Cell<Option<(TopicId, u64)>>;

/// A shard's way to its marks. A mark that it remembers from this round costs no lock.
pub struct Marker {
    marks: Arc<Marks>,
    /// Indexed by the end of the topic's random id, and by [`Use`].
    slots: Vec<[Slot; 2]>,
}

impl Default for Marker {
    fn default() -> Marker {
        Marker { marks: Arc::default(), slots: vec![Default::default(); SLOTS] }
    }
}

impl Marker {
    pub(crate) fn marks(&self) -> Arc<Marks> {
        self.marks.clone()
    }

    /// A use that is skipped precedes the end of its round, and so the time that the mark gets.
    pub fn set(&self, topic: TopicId, kind: Use) {
        let mark = Some((topic, self.marks.round.load(Ordering::SeqCst)));
        let end = u16::from_be_bytes([topic.0[14], topic.0[15]]);
        let slot = &self.slots[usize::from(end) % SLOTS][kind as usize];
        if slot.replace(mark) != mark {
            self.marks.lock().entry(topic).or_default()[kind as usize] = true;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_round_has_its_own_uses_also_of_topics_that_share_a_slot() {
        let marker = Marker::default();
        let (one, other) = (TopicId([0; 16]), TopicId((SLOTS as u128).to_be_bytes()));
        for _ in 0..2 {
            marker.set(other, Use::Write);
            marker.set(one, Use::Write);
            marker.set(one, Use::Write);
            marker.set(one, Use::Read);
            let expected = Marked::from([(one, [true, true]), (other, [true, false])]);
            assert_eq!(marker.marks().take(), expected);
            assert!(marker.marks().take().is_empty());
        }
    }
}
