//! Waits for the first of many futures, at a cost that does not depend on their number.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Wake, Waker};

/// Futures by key. Each wakes only when it is ready, and its output is dropped.
pub(super) struct PendingSet<F> {
    pending: BTreeMap<u64, F>,
    woken: Arc<Mutex<Woken>>,
}

#[derive(Default)]
struct Woken {
    /// Their futures may have been removed since.
    keys: Vec<u64>,
    task: Option<Waker>,
}

struct KeyWaker {
    key: u64,
    woken: Arc<Mutex<Woken>>,
}

fn lock(woken: &Mutex<Woken>) -> MutexGuard<'_, Woken> {
    woken.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Wake for KeyWaker {
    fn wake(self: Arc<Self>) {
        let mut woken = lock(&self.woken);
        woken.keys.push(self.key);
        let task = woken.task.take();
        drop(woken);
        task.into_iter().for_each(Waker::wake);
    }
}

impl<F: Future + Unpin> PendingSet<F> {
    pub(super) fn new() -> PendingSet<F> {
        PendingSet { pending: BTreeMap::new(), woken: Arc::default() }
    }

    /// Adds a future under a key that was never used.
    pub(super) fn insert(&mut self, key: u64, mut future: F) {
        let waker = Waker::from(Arc::new(KeyWaker { key, woken: self.woken.clone() }));
        if Pin::new(&mut future).poll(&mut Context::from_waker(&waker)).is_ready() {
            waker.wake();
        }
        self.pending.insert(key, future);
    }

    pub(super) fn contains(&self, key: u64) -> bool {
        self.pending.contains_key(&key)
    }

    pub(super) fn remove(&mut self, key: u64) {
        self.pending.remove(&key);
    }

    /// Removes a future that is ready, and returns its key.
    pub(super) fn pop_ready(&mut self) -> Option<u64> {
        loop {
            let key = lock(&self.woken).keys.pop()?;
            if self.pending.remove(&key).is_some() {
                return Some(key);
            }
        }
    }

    /// Whether a future is ready. The next one to become ready wakes the task.
    pub(super) fn has_ready(&self, cx: &Context<'_>) -> bool {
        let mut woken = lock(&self.woken);
        woken.task.get_or_insert_with(|| cx.waker().clone()).clone_from(cx.waker());
        woken.keys.iter().any(|key| self.contains(*key))
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::future::poll_fn;
    use std::task::Poll;

    use super::*;

    #[test]
    fn each_future_is_polled_once() {
        let (wakers, cx) = (RefCell::new(Vec::new()), Context::from_waker(Waker::noop()));
        let mut set = PendingSet::new();
        for key in 0..100 {
            let future = poll_fn(|cx| {
                wakers.borrow_mut().push(cx.waker().clone());
                Poll::<()>::Pending
            });
            set.insert(key, future);
        }
        set.remove(7);
        for (key, ready) in [(7, None), (8, Some(8)), (8, None), (99, Some(99))] {
            wakers.borrow()[key].wake_by_ref();
            assert_eq!((set.has_ready(&cx), set.pop_ready()), (ready.is_some(), ready), "{key}");
        }
        assert_eq!(wakers.borrow().len(), 100);
    }
}
