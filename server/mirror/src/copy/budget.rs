//! Bounds the memory of fetched batches.
//!
//! A response is charged when its size is known, so a long poll costs nothing, and what cannot be
//! had yet waits in the socket. A source that hangs within a response keeps its charge, so a mirror
//! within its equal share of the process's budget never waits for other mirrors.

use std::pin::pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock};

use futures_util::future::select;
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
    /// How many budgets are parts of this one.
    parts: AtomicUsize,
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
        if let Some(whole) = &whole {
            whole.parts.fetch_add(1, Ordering::Relaxed);
        }
        let (parts, used, turn) = (AtomicUsize::new(0), watch::Sender::new(0), Mutex::new(()));
        Arc::new(Budget { most, largest, whole, parts, used, turn })
    }

    pub(super) fn of_mirror(process: &Arc<Budget>) -> Arc<Budget> {
        Budget::new(TOTAL, PER_BROKER, Some(process.clone()))
    }

    pub(super) fn of_broker() -> Arc<Budget> {
        Budget::new(PER_BROKER, PER_BROKER, None)
    }

    pub(super) async fn charge(self: &Arc<Self>, bytes: usize) -> Charge {
        // Kept to the end, so that `used` has no other charge that still awaits the whole.
        let _turn = self.turn.lock().await;
        let mut charge = self.await_room(bytes).await;
        if let Some(whole) = &self.whole {
            let uncounted = bytes - charge.bytes;
            let by_share = pin!(async {
                self.await_use(|used| used + uncounted <= whole.share()).await;
                whole.take(bytes)
            });
            let in_line = pin!(async {
                let _turn = whole.turn.lock().await;
                whole.await_room(bytes).await
            });
            charge.of_whole = Some(Box::new(select(by_share, in_line).await.factor_first().0));
        }
        charge
    }

    async fn await_room(self: &Arc<Self>, bytes: usize) -> Charge {
        let bytes = bytes.min(self.largest);
        self.await_use(|used| used + bytes <= self.most).await;
        self.take(bytes)
    }

    async fn await_use(&self, is_low: impl Fn(usize) -> bool) {
        let _ = self.used.subscribe().wait_for(move |used| is_low(*used)).await;
    }

    /// What each part may use, whatever the others hold.
    fn share(&self) -> usize {
        self.most / self.parts.load(Ordering::Relaxed).max(1)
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
        let used = *self.used.borrow();
        used > self.most + self.most / 4
            || self.whole.as_ref().is_some_and(|whole| used > whole.share() && whole.is_exhausted())
    }
}

impl Drop for Budget {
    fn drop(&mut self) {
        if let Some(whole) = &self.whole {
            whole.parts.fetch_sub(1, Ordering::Relaxed);
        }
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
            assert_eq!((held.len(), mirrors[0].is_exhausted()), (admitted, false));
            held.push(mirrors[0].overdraw(21 << 20));
            assert!(mirrors[0].is_exhausted() && !mirrors[63].is_exhausted());
            drop(held);
            assert!(mirrors.iter().chain([&process]).all(|one| *one.used.borrow() == 0));
        }
    }

    #[test]
    fn hung_sources_leave_another_mirror_its_share() {
        let process = Budget::new(48 << 20, 48 << 20, None);
        let [one, two, sound] = [(); 3].map(|()| Budget::of_mirror(&process));
        drop(Budget::of_mirror(&process));
        let _hung = [(&one, 16_usize), (&one, 8), (&two, 16), (&two, 7)]
            .map(|(mirror, size)| mirror.charge(size << 20).now_or_never().unwrap());
        let mut first_in_line = pin!(process.charge(4 << 20));
        assert!(first_in_line.as_mut().now_or_never().is_none());

        assert!(sound.charge(17 << 20).now_or_never().is_none());
        let share = sound.charge(16 << 20).now_or_never().expect("a third is its share");
        assert!(process.is_exhausted() && !sound.is_exhausted());
        let mut next = pin!(sound.charge(4 << 20));
        assert!(next.as_mut().now_or_never().is_none());
        drop(share);
        assert!(next.now_or_never().is_some());
    }
}
