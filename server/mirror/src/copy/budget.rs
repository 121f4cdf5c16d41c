//! Bounds the memory of fetched batches.
//!
//! A response is charged when its size is known, so a long poll costs nothing, and what cannot be
//! had yet waits in the socket.

use std::sync::Arc;

use tokio::sync::{Mutex, watch};

/// For one mirror, from a response's first byte until its batches are committed.
pub(super) const TOTAL: usize = 24 << 20;
/// For the responses that one broker is sending, which leaves room if that broker hangs. A larger
/// response is charged as this much: more than half, so that there is one at a time.
pub(super) const PER_BROKER: usize = 16 << 20;

/// Bytes that are lent in the order of asking.
pub(super) struct Budget {
    most: usize,
    used: watch::Sender<usize>,
    turn: Mutex<()>,
}

/// One holder's part of a budget.
pub(super) struct Charge {
    budget: Arc<Budget>,
    bytes: usize,
}

impl Budget {
    pub(super) fn new(most: usize) -> Arc<Budget> {
        Arc::new(Budget { most, used: watch::Sender::new(0), turn: Mutex::new(()) })
    }

    pub(super) async fn charge(self: &Arc<Self>, bytes: usize) -> Charge {
        let bytes = bytes.min(PER_BROKER);
        let _turn = self.turn.lock().await;
        let _ = self.used.subscribe().wait_for(|used| used + bytes <= self.most).await;
        self.overdraw(bytes)
    }

    /// For memory that is in use already.
    pub(super) fn overdraw(self: &Arc<Self>, bytes: usize) -> Charge {
        self.used.send_modify(|used| *used += bytes);
        Charge { budget: self.clone(), bytes }
    }

    /// Whether batches have grown so much that no more should be prepared.
    pub(super) fn is_exhausted(&self) -> bool {
        *self.used.borrow() > self.most + self.most / 4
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
            let budget = Budget::new(TOTAL);
            let held = budget.charge(first << 20).now_or_never().expect("the budget is unused");
            assert_eq!(budget.charge(second << 20).now_or_never().is_some(), fits);
            drop(held);
            assert!(budget.charge(second << 20).now_or_never().is_some());
        }
    }
}
