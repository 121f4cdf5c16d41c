//! Counts the memory of all fetch sessions of a shard.

use std::cell::Cell;
use std::rc::Rc;

/// What sessions may take together, and what they take.
pub(super) struct SessionMemory {
    limit: u64,
    used: Rc<Cell<u64>>,
}

/// What one session takes. It counts until this is dropped: a request may use a session that the
/// cache has let go.
pub(super) struct SessionCharge {
    limit: u64,
    used: Rc<Cell<u64>>,
    own: u64,
}

impl SessionMemory {
    pub(super) fn new(limit: u64) -> SessionMemory {
        SessionMemory { limit, used: Rc::default() }
    }

    pub(super) fn has_room(&self, bytes: u64) -> bool {
        self.used.get().saturating_add(bytes) <= self.limit
    }

    pub(super) fn charge(&self) -> SessionCharge {
        SessionCharge { limit: self.limit, used: self.used.clone(), own: 0 }
    }
}

impl SessionCharge {
    /// Sets what the session takes. Whether all of them are within the limit then.
    pub(super) fn settle(&mut self, bytes: u64) -> bool {
        self.used.set(self.used.get() - self.own + bytes);
        self.own = bytes;
        self.used.get() <= self.limit
    }
}

impl Drop for SessionCharge {
    fn drop(&mut self) {
        self.used.set(self.used.get() - self.own);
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
