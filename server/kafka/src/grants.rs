//! The rights that a connection was granted. Produce and Fetch repeat the same questions, so it
//! remembers them until the metadata change.

use std::cell::{Cell, OnceCell, RefCell};
use std::sync::Arc;

use corelog_core::id::TopicId;

/// Grants that a connection remembers. Further ones are decided each time.
const REMEMBERED: usize = 256;

/// A topic and the code of an operation.
pub(crate) type Grant = (TopicId, i8);

/// The rights that a connection was granted. Its principal never changes, but its groups may.
#[derive(Default)]
pub(crate) struct Grants {
    /// Its address as ACLs have it.
    pub(crate) host: OnceCell<Arc<str>>,
    /// The version of the image that granted them.
    version: Cell<u64>,
    /// Sorted.
    granted: RefCell<Vec<Grant>>,
}

impl Grants {
    /// Whether the image of this version grants a right. Asks `decide` unless that is known.
    pub(crate) fn check(&self, version: u64, grant: Grant, decide: impl FnOnce() -> bool) -> bool {
        let mut granted = self.granted.borrow_mut();
        if self.version.replace(version) != version {
            granted.clear();
        }
        let Err(place) = granted.binary_search(&grant) else { return true };
        let is_allowed = decide();
        if is_allowed && granted.len() < REMEMBERED {
            granted.insert(place, grant);
        }
        is_allowed
    }

    /// The client has logged in again.
    pub(crate) fn forget(&self) {
        self.granted.borrow_mut().clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_remembers_grants_of_one_image_and_no_denial() {
        let (grants, grant) =
            (Grants::default(), |id: usize| (TopicId((id as u128).to_be_bytes()), 3));
        assert!(!grants.check(1, grant(0), || false));
        assert!((0..=REMEMBERED).all(|id| grants.check(1, grant(id), || true)));
        assert!((0..REMEMBERED).all(|id| grants.check(1, grant(id), || unreachable!())));
        assert!(!grants.check(1, grant(REMEMBERED), || false));
        assert!(!grants.check(1, (grant(0).0, 4), || false));
        assert!(!grants.check(2, grant(0), || false));
    }
}
