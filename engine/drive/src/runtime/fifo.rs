//! The executor of a shard on epoll, where glommio cannot create its rings. It runs tasks in
//! glommio's order: a new task at once, and woken tasks first in, first out.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::future::Future;
use std::task::Waker;

use async_task::{Runnable, Task};

thread_local! {
    static READY: RefCell<VecDeque<Runnable>> = const { RefCell::new(VecDeque::new()) };
    /// The tasks whose futures exist, by their numbers.
    static ALIVE: RefCell<BTreeMap<u64, Waker>> = const { RefCell::new(BTreeMap::new()) };
    static SPAWNED: Cell<u64> = const { Cell::new(0) };
}

/// A task's entry in [`ALIVE`].
struct Registration(u64);

impl Drop for Registration {
    fn drop(&mut self) {
        // After a panic, the thread's destructors drop the tasks.
        drop(ALIVE.try_with(|alive| alive.borrow_mut().remove(&self.0)));
    }
}

/// Starts a task within [`run`]. Only this thread may wake the task.
pub(super) fn spawn<T: 'static>(future: impl Future<Output = T> + 'static) -> Task<T> {
    let number = SPAWNED.replace(SPAWNED.get() + 1);
    let registered = async move {
        let _registration = Registration(number);
        future.await
    };
    let schedule = |runnable: Runnable| READY.with_borrow_mut(|ready| ready.push_back(runnable));
    let (runnable, task) = async_task::spawn_local(registered, schedule);
    ALIVE.with_borrow_mut(|alive| alive.insert(number, runnable.waker()));
    runnable.run();
    task
}

/// Runs tasks until `main` ends, then drops the others: they hold the ring, and so the lock of a
/// directory.
///
/// # Panics
/// If no task is ready. The event loop always is, and sleeps in its ring.
pub(super) fn run<T: 'static>(main: impl Future<Output = T> + 'static) -> T {
    let next = || READY.with_borrow_mut(VecDeque::pop_front);
    let main = spawn(Box::pin(main));
    while !main.is_finished() {
        next().expect("the event loop is always ready").run();
    }
    ALIVE.take().into_values().for_each(Waker::wake);
    std::iter::from_fn(next).for_each(drop);
    futures_lite::future::block_on(main)
}

#[cfg(test)]
mod tests {
    use std::future::pending;
    use std::rc::Rc;

    use futures_lite::future::yield_now;

    use super::*;

    #[test]
    fn no_task_outlasts_the_run() {
        let ring = Rc::new(());
        let own = ring.clone();
        run(async move {
            let holder = |is_busy: bool| {
                let ring = own.clone();
                spawn(async move {
                    for _ in 0..100 * u32::from(is_busy) {
                        yield_now().await;
                    }
                    pending::<()>().await;
                    drop(ring);
                })
            };
            for is_busy in [false, true] {
                holder(is_busy).cancel().await;
                assert_eq!(Rc::strong_count(&own), 2);
            }
            for is_busy in [false, true] {
                holder(is_busy).detach();
                drop(holder(is_busy));
            }
        });
        assert_eq!(Rc::strong_count(&ring), 1);
    }
}
