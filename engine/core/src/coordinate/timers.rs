//! The times at which coordinators have something to do.

use crate::coordinate::{Coordinator, Coordinators};
use crate::id::Instant;
use crate::storage::LogSlot;

impl<C: Coordinator> Coordinators<C> {
    /// The shard stops: nothing happens of itself any more, and what others answer comes too late.
    pub(crate) fn end_timers(&mut self) {
        self.is_over = true;
        self.deadlines.clear();
        for unsent in self.markers.withdraw(|_| true) {
            self.asked.remove(&unsent.call);
        }
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        let timers = self.deadlines.first().map(|(at, _)| *at);
        [timers, self.due, self.markers.next_deadline()].into_iter().flatten().min()
    }

    pub(super) fn note_deadline(&mut self, slot: LogSlot) {
        let timeout_ms = self.write_timeout_ms();
        let Some(host) = self.hosts.get(&slot) else { return };
        let next = [host.coordinator.next_deadline(), host.timeout(timeout_ms)];
        self.set_deadline(slot, next.into_iter().flatten().min());
    }

    /// Replaces a coordinator's only timer.
    pub(super) fn set_deadline(&mut self, slot: LogSlot, next: Option<Instant>) {
        let Some(host) = self.hosts.get_mut(&slot) else { return };
        if let Some(before) = std::mem::replace(&mut host.deadline, next) {
            self.deadlines.remove(&(before, slot));
        }
        self.deadlines.extend(next.map(|at| (at, slot)));
    }
}
