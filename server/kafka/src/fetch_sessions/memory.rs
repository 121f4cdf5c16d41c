//! Counts the memory of fetch sessions: those of a shard's clients, or of a broker's followers.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use super::partitions::bytes_of;

/// What sessions may take together, and what they take. Clones share both.
#[derive(Clone, Default)]
pub(crate) struct SessionMemory(Arc<Counters>);

#[derive(Default)]
struct Counters {
    /// The sum of the shards' own parts.
    base: AtomicU64,
    /// What the broker's replicas add.
    reserved: AtomicU64,
    used: AtomicU64,
}

/// What one session takes. It counts until this is dropped: a request may use a session that the
/// cache has let go.
pub(super) struct SessionCharge {
    memory: SessionMemory,
    own: u64,
}

impl SessionMemory {
    pub(super) fn new(limit: u64) -> SessionMemory {
        SessionMemory::default().raised_by(limit)
    }

    pub(super) fn raised_by(self, bytes: u64) -> SessionMemory {
        self.0.base.fetch_add(bytes, Relaxed);
        self
    }

    /// Makes room for two sessions of so many follower replicas, each of a topic of its own. The
    /// room does not shrink, since shards and followers learn of a deletion at different times.
    pub(super) fn reserve(&self, followers: usize) {
        let bytes = 2 * bytes_of(followers, followers);
        if self.0.reserved.load(Relaxed) < bytes {
            self.0.reserved.fetch_max(bytes, Relaxed);
        }
    }

    pub(super) fn has_room(&self, bytes: u64) -> bool {
        let Counters { base, reserved, used } = &*self.0;
        used.load(Relaxed).saturating_add(bytes) <= base.load(Relaxed) + reserved.load(Relaxed)
    }

    pub(super) fn charge(&self) -> SessionCharge {
        SessionCharge { memory: self.clone(), own: 0 }
    }
}

impl SessionCharge {
    /// Sets what the session takes. Returns false if it has grown beyond the limit of all sessions.
    pub(super) fn settle(&mut self, bytes: u64) -> bool {
        let before = std::mem::replace(&mut self.own, bytes);
        if bytes != before {
            self.memory.0.used.fetch_add(bytes.wrapping_sub(before), Relaxed);
        }
        bytes <= before || self.memory.has_room(0)
    }
}

impl Drop for SessionCharge {
    fn drop(&mut self) {
        self.settle(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_session_takes_counts_until_it_is_gone() {
        let memory = SessionMemory::new(10);
        let (mut one, mut two) = (memory.charge(), memory.charge());
        assert!(one.settle(6) && two.settle(4) && !memory.has_room(1));
        assert!(!two.settle(5), "it has grown too large");
        assert!(one.settle(5) && memory.has_room(0));
        drop(two);
        assert!(memory.has_room(5) && !memory.has_room(6));
        drop(one);
        assert!(memory.has_room(10));
    }
}
