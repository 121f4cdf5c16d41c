//! What happens at which time if nothing happens before, and ids that nobody uses.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use crate::id::{Instant, Now};
use crate::transaction::coordinator::{TransactionCoordinator, Turn};
use crate::transaction::state::{Stage, TransactionalId};

/// Ids that are looked at in one step.
const AT_ONCE: usize = if cfg!(test) { 3 } else { 1_000 };

/// Milliseconds between two such steps.
const PAUSE_MS: u64 = 10;

/// What a timer is for. Each thing has at most one; setting it again replaces it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Timer {
    /// A transaction has been open for too long.
    Timeout(TransactionalId),
    /// A transaction was ending when the partition was read: it goes on to.
    Mark(TransactionalId),
    /// Markers are written again.
    Markers(TransactionalId),
    /// Requests stop waiting for markers.
    Late(TransactionalId),
    /// Ids that nobody uses are looked for.
    Expiry,
}

/// All timers of a coordinator.
#[derive(Debug, Default)]
pub(super) struct Timers {
    times: BTreeMap<Timer, Instant>,
    order: BTreeSet<(Instant, Timer)>,
}

impl Timers {
    pub(super) fn set(&mut self, timer: Timer, at: Instant) {
        self.cancel(&timer);
        self.order.insert((at, timer.clone()));
        self.times.insert(timer, at);
    }

    pub(super) fn cancel(&mut self, timer: &Timer) {
        if let Some(at) = self.times.remove(timer) {
            self.order.remove(&(at, timer.clone()));
        }
    }

    pub(super) fn is_set(&self, timer: &Timer) -> bool {
        self.times.contains_key(timer)
    }

    pub(super) fn next(&self) -> Option<Instant> {
        self.order.first().map(|(at, _)| *at)
    }

    pub(super) fn due(&mut self, now: Instant) -> Option<Timer> {
        let timer = self.order.first().filter(|(at, _)| *at <= now)?.1.clone();
        self.cancel(&timer);
        Some(timer)
    }
}

impl TransactionCoordinator {
    /// Forgets ids that nobody has used for long, of some more.
    pub(super) fn expire(&mut self, now: Now, turn: &mut Turn) {
        let after = Bound::Excluded(self.expire_from.clone());
        let some = self.held.range((after, Bound::Unbounded)).take(AT_ONCE);
        let (mut seen, mut last, mut expired) = (0, TransactionalId::default(), Vec::new());
        for (id, held) in some {
            (seen, last) = (seen + 1, id.clone());
            let transaction = &held.transaction;
            let unused = now.wall.ms_since(transaction.updated).max(0).unsigned_abs();
            let is_over = matches!(transaction.stage, Stage::Empty | Stage::Ended(_));
            if is_over && unused >= self.settings.expiration_ms {
                expired.push(id.clone());
            }
        }
        expired.iter().for_each(|id| self.change(id, None, turn));
        let is_through = seen < AT_ONCE;
        self.expire_from = if is_through { TransactionalId::default() } else { last };
        let pause = if is_through { self.settings.expiry_interval_ms } else { PAUSE_MS };
        self.timers.set(Timer::Expiry, now.instant.plus_ms(pause));
    }
}
