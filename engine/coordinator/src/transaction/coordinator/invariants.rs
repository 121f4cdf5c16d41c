//! The invariants of a transaction coordinator.

use crate::transaction::coordinator::end::Progress;
use crate::transaction::coordinator::memory::{partition_weight, weight};
use crate::transaction::coordinator::timers::Timer;
use crate::transaction::coordinator::{Held, Then, TransactionCoordinator};
use crate::transaction::state::{Stage, Transaction, TransactionalId};

impl TransactionCoordinator {
    /// Panics unless the id may go from its present state to `to`. Replayed records are not
    /// checked: compaction removes the states in between.
    pub(super) fn check_change(&self, id: &TransactionalId, to: Option<&Transaction>) {
        use Stage::{Empty, Ended, Ending, Ongoing};
        let from = self.held.get(id).map(|held| held.transaction.stage);
        let to = to.map(|transaction| transaction.stage);
        let is_allowed = match (from, to) {
            (None, to) => to == Some(Empty),
            (Some(Ended(before)), Some(Ended(end))) => end == before,
            (Some(Empty | Ended(_)), to) => !matches!(to, Some(Ended(_))),
            (Some(Ongoing), to) => matches!(to, Some(Ongoing | Ending(_))),
            (Some(Ending(end)), to) => to == Some(Ended(end)),
        };
        assert!(is_allowed, "{id:?} goes from {from:?} to {to:?}");
    }

    /// Panics unless every unfinished transaction has an event ahead that advances it. For tests:
    /// it visits every id of a loaded coordinator.
    pub fn check_all(&self) {
        assert!(self.in_flight.iter().is_sorted_by_key(|batch| batch.number));
        let weights = self.held.iter().map(|(id, held)| weight(id, &held.transaction));
        assert_eq!(self.charged, weights.sum::<u64>(), "memory charged for transactional ids");
        let weights = self.held.values().map(|held| partition_weight(&held.transaction));
        assert_eq!(self.partition_bytes, weights.sum::<u64>(), "memory charged for partitions");
        for (id, held) in &self.held {
            assert!(self.is_consistent(id, held), "{id:?} is stuck: {held:?}");
        }
    }

    fn is_consistent(&self, id: &TransactionalId, held: &Held) -> bool {
        let has_timer =
            |timer: fn(TransactionalId) -> Timer| self.timers.is_set(&timer(id.clone()));
        let is_idle = held.ending.waiting.is_empty() && !has_timer(Timer::Markers);
        match (held.transaction.stage, &held.ending.progress) {
            (Stage::Empty | Stage::Ended(_), Progress::Unsent) => is_idle,
            (Stage::Ongoing, Progress::Unsent) => is_idle && has_timer(Timer::Timeout),
            (Stage::Ending(_), Progress::Unsent) => {
                let mut pending = self.in_flight.iter().flat_map(|batch| &batch.then);
                let is_preparing = pending.any(|then| matches!(then, Then::Mark(of) if of == id));
                is_preparing != has_timer(Timer::Mark) && !has_timer(Timer::Markers)
            }
            (Stage::Ending(_), Progress::Sent(sent)) => match sent.failed.is_empty() {
                true => !sent.in_flight.is_empty() && !has_timer(Timer::Markers),
                false => has_timer(Timer::Markers) && sent.failed.is_disjoint(&sent.in_flight),
            },
            (Stage::Ending(_), Progress::Marked) => has_timer(Timer::Markers),
            (_, Progress::Sent(_) | Progress::Marked) => false,
        }
    }
}
