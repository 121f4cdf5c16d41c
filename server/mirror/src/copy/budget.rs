//! Bounds the memory of fetched batches.
//!
//! A response is charged when its size is known, so a long poll costs nothing, and what cannot be
//! had yet waits in the socket.

use std::sync::{Arc, LazyLock};

use tokio::sync::{Mutex, watch};

use crate::batches::limits;

/// For one mirror, from a response's first byte until its batches are committed.
const TOTAL: usize = 24 << 20;
/// For the responses that one broker is sending, which leaves room if that broker hangs. A larger
/// response is charged as this much: more than half, so that there is one at a time.
const PER_BROKER: usize = 16 << 20;

/// Bytes that are lent in the order of asking.
pub(super) struct Budget {
    most: usize,
    /// A larger charge counts as this much, so that it can pass.
    largest: usize,
    /// The budget that this one is a part of.
    whole: Option<Arc<Budget>>,
    used: watch::Sender<usize>,
    turn: Mutex<()>,
}

/// One holder's part of a budget.
pub(super) struct Charge {
    budget: Arc<Budget>,
    bytes: usize,
    of_whole: Option<Box<Charge>>,
}

/// For all mirrors and checks. Each response counts with its real size.
pub(super) fn of_process() -> &'static Arc<Budget> {
    static BUDGET: LazyLock<Arc<Budget>> =
        LazyLock::new(|| Budget::new(limits().fetched, limits().fetched, None));
    &BUDGET
}

impl Budget {
    fn new(most: usize, largest: usize, whole: Option<Arc<Budget>>) -> Arc<Budget> {
        Arc::new(Budget { most, largest, whole, used: watch::Sender::new(0), turn: Mutex::new(()) })
    }

    pub(super) fn of_mirror(process: &Arc<Budget>) -> Arc<Budget> {
        Budget::new(TOTAL, PER_BROKER, Some(process.clone()))
    }

    pub(super) fn of_broker() -> Arc<Budget> {
        Budget::new(PER_BROKER, PER_BROKER, None)
    }

    pub(super) async fn charge(self: &Arc<Self>, bytes: usize) -> Charge {
        let mut charge = self.await_room(bytes).await;
        if let Some(whole) = &self.whole {
            charge.of_whole = Some(Box::new(whole.await_room(bytes).await));
        }
        charge
    }

    async fn await_room(self: &Arc<Self>, bytes: usize) -> Charge {
        let bytes = bytes.min(self.largest);
        let _turn = self.turn.lock().await;
        let _ = self.used.subscribe().wait_for(|used| used + bytes <= self.most).await;
        self.take(bytes)
    }

    fn take(self: &Arc<Self>, bytes: usize) -> Charge {
        self.used.send_modify(|used| *used += bytes);
        Charge { budget: self.clone(), bytes, of_whole: None }
    }

    /// For memory that is in use already.
    pub(super) fn overdraw(self: &Arc<Self>, bytes: usize) -> Charge {
        let mut charge = self.take(bytes);
        let whole = self.whole.as_ref().filter(|_| bytes > 0);
        charge.of_whole = whole.map(|whole| Box::new(whole.take(bytes)));
        charge
    }

    /// Whether batches have grown so much that no more should be prepared.
    pub(super) fn is_exhausted(&self) -> bool {
        *self.used.borrow() > self.most + self.most / 4
            || self.whole.as_ref().is_some_and(|whole| whole.is_exhausted())
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.budget.used.send_modify(|used| *used -= self.bytes);
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn any_response_passes_but_only_one_large_one_at_a_time() {
        for (first, second, fits) in
            [(10, 10, true), (20, 20, false), (99, 4, true), (99, 99, false)]
        {
            let budget = Budget::of_mirror(&Budget::new(1 << 30, 1 << 30, None));
            let held = budget.charge(first << 20).now_or_never().expect("the budget is unused");
            assert_eq!(budget.charge(second << 20).now_or_never().is_some(), fits);
            drop(held);
            assert!(budget.charge(second << 20).now_or_never().is_some());
        }
    }

    #[test]
    fn all_mirrors_stay_within_the_budget_of_the_process() {
        for (size, admitted) in [(4, 12), (10, 4), (20, 2), (99, 1)] {
            let process = Budget::new(48 << 20, 48 << 20, None);
            let mirrors = Vec::from_iter((0..64).map(|_| Budget::of_mirror(&process)));
            let charge = |mirror: &Arc<Budget>| mirror.charge(size << 20).now_or_never();
            let mut held = Vec::from_iter(mirrors.iter().filter_map(charge));
            assert_eq!((held.len(), mirrors[63].is_exhausted()), (admitted, false));
            held.push(mirrors[0].overdraw(21 << 20));
            assert!(mirrors[63].is_exhausted());
            drop(held);
            assert!(mirrors.iter().chain([&process]).all(|one| *one.used.borrow() == 0));
        }
    }
}
