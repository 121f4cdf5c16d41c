//! Groups in a partition from which the operator has dropped damaged records. A group that the
//! broker assigns is the sum of many records, and those that remain need not fit together. So the
//! load repairs each such group in memory:
//!
//! - A member that lacks its metadata is fenced, and so joins again or expires.
//! - The epochs of the group and of its target rise to those that the members have.
//! - The hash of the topics changes, so the next heartbeat stores a new epoch and assignment.

use crate::group::coordinator::GroupCoordinator;
use crate::group::protocol::Kind;

impl GroupCoordinator {
    /// The load passes damaged offsets that the operator has dropped.
    pub fn skipped(&mut self) {
        self.has_gaps = true;
    }

    pub(super) fn repair_groups(&mut self) {
        for group in self.groups.values_mut() {
            match &mut group.kind {
                // One record has the whole group.
                Kind::Classic(_) => {}
                Kind::Consumer(group) => group.repair(),
                Kind::Share(group) => group.repair(),
                Kind::Streams(group) => group.repair(),
            }
        }
    }
}
