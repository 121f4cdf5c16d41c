//! The invariants of a group coordinator.

use crate::group::coordinator::GroupCoordinator;
use crate::group::protocol::Kind;

impl GroupCoordinator {
    /// Panics unless every group is consistent. For tests: it visits every member and every
    /// transactional offset of a loaded coordinator.
    pub fn check_all(&self) {
        assert!(self.in_flight.iter().is_sorted_by_key(|batch| batch.number));
        self.pending.check_all();
        for group in self.groups.values() {
            match &group.kind {
                Kind::Classic(group) => assert!(group.is_consistent(), "{group:?}"),
                Kind::Share(group) => group.check_all(&self.timers),
                Kind::Streams(group) => group.check(&self.timers),
                Kind::Consumer(group) => {
                    assert!(group.is_consistent(), "{group:?}");
                    assert!(group.has_sessions(&self.timers), "a member never expires: {group:?}");
                }
            }
        }
    }
}
