//! A thread pool with one serial queue for each of its shards.
//!
//! The tasks of a queue run in order, one at a time. The pool grows up to one thread per queue, so
//! a long task delays no other queue, and shrinks when threads are idle. Only pool threads start
//! further threads: these inherit the affinity and priority, and no shard waits for a `clone`.

use std::collections::VecDeque;
use std::io;
use std::mem;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::{self, Thread};
use std::time::Duration;

use crate::threads::abort::AbortOnPanic;

/// Idle threads that a pool keeps: one for the next task, and one so that it need not grow then.
const SPARE_THREADS: usize = 2;

/// Further threads exit after this time without a task.
const IDLE_TIMEOUT: Duration = Duration::from_secs(1);

type Task = Box<dyn FnOnce() + Send>;

/// A pool. Dropping it waits until the queued tasks have run.
pub(super) struct Pool(Arc<Shared>);

/// Submits tasks to one queue of a pool.
#[derive(Clone)]
pub(super) struct Queue {
    pool: Arc<Shared>,
    index: usize,
}

struct Shared {
    name: &'static str,
    state: Mutex<State>,
    thread_exited: Condvar,
}

#[derive(Default)]
struct State {
    queues: Vec<QueueState>,
    /// Queues that have a task and no thread.
    ready: VecDeque<usize>,
    /// Parked threads. The last is woken first, so surplus threads reach their timeout.
    parked: Vec<Thread>,
    threads: usize,
    /// Threads that are running a task.
    busy: usize,
    /// Whether the last attempt to start a thread failed.
    is_limited: bool,
    is_stopping: bool,
}

#[derive(Default)]
struct QueueState {
    tasks: VecDeque<Task>,
    /// Whether the queue is ready or one of its tasks is running.
    is_scheduled: bool,
}

impl Pool {
    /// Starts a pool with one thread, which calls `prepare` first.
    ///
    /// # Errors
    /// When the thread cannot be started.
    pub(super) fn start(
        name: &'static str,
        prepare: impl FnOnce() + Send + 'static,
    ) -> io::Result<Pool> {
        let state = Mutex::new(State { threads: 1, ..State::default() });
        let shared = Arc::new(Shared { name, state, thread_exited: Condvar::new() });
        shared.spawn(prepare)?;
        Ok(Pool(shared))
    }

    /// Adds a queue.
    pub(super) fn queue(&self) -> Queue {
        self.0.add_queue()
    }
}

impl Drop for Pool {
    fn drop(&mut self) {
        let mut state = self.0.lock();
        state.is_stopping = true;
        state.parked.drain(..).for_each(|thread| thread.unpark());
        drop(self.0.thread_exited.wait_while(state, |state| state.threads > 0));
    }
}

impl Queue {
    /// Adds another queue to the pool.
    pub(super) fn sibling(&self) -> Queue {
        self.pool.add_queue()
    }

    /// Runs `task` after the earlier tasks of this queue.
    pub(super) fn push(&self, task: impl FnOnce() + Send + 'static) {
        let task = Box::new(task);
        let mut state = self.pool.lock();
        let queue = &mut state.queues[self.index];
        queue.tasks.push_back(task);
        if mem::replace(&mut queue.is_scheduled, true) {
            return;
        }
        state.ready.push_back(self.index);
        let parked = state.parked.pop();
        drop(state);
        if let Some(thread) = parked {
            thread.unpark();
        }
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn add_queue(self: &Arc<Self>) -> Queue {
        let mut state = self.lock();
        state.queues.push(QueueState::default());
        Queue { pool: self.clone(), index: state.queues.len() - 1 }
    }

    fn spawn(self: &Arc<Self>, prepare: impl FnOnce() + Send + 'static) -> io::Result<()> {
        let shared = self.clone();
        let run = move || {
            let _abort = AbortOnPanic;
            prepare();
            shared.serve();
        };
        thread::Builder::new().name(self.name.to_owned()).spawn(run).map(drop)
    }

    fn serve(self: &Arc<Self>) {
        let (mut state, mut has_timed_out) = (self.lock(), false);
        loop {
            let is_surplus = has_timed_out && state.threads - state.busy > SPARE_THREADS;
            if let Some(index) = state.ready.pop_front() {
                (state, has_timed_out) = (self.run_next(state, index), false);
            } else if state.is_stopping || is_surplus {
                state.threads -= 1;
                return self.thread_exited.notify_all();
            } else {
                (state, has_timed_out) = self.park(state);
            }
        }
    }

    /// Runs the first task of a ready queue, without the lock.
    fn run_next<'a>(
        self: &'a Arc<Self>,
        mut state: MutexGuard<'a, State>,
        index: usize,
    ) -> MutexGuard<'a, State> {
        let task = state.queues[index].tasks.pop_front().expect("a ready queue has a task");
        state.busy += 1;
        let grows = state.busy == state.threads && state.threads < state.queues.len();
        state.threads += usize::from(grows);
        drop(state);
        if grows {
            self.grow();
        }
        task();
        let mut state = self.lock();
        state.busy -= 1;
        match state.queues[index].tasks.is_empty() {
            true => state.queues[index].is_scheduled = false,
            false => state.ready.push_back(index),
        }
        state
    }

    /// Starts a thread that is already counted. Without it, queues share the existing threads.
    fn grow(self: &Arc<Self>) {
        let started = self.spawn(|| {});
        let mut state = self.lock();
        state.threads -= usize::from(started.is_err());
        let was_limited = mem::replace(&mut state.is_limited, started.is_err());
        drop(state);
        if let Err(error) = started
            && !was_limited
        {
            tracing::warn!(
                pool = self.name,
                %error,
                "cannot start a helper thread, so shards wait for each other's tasks: {}",
                crate::ring::workers::REMEDY
            );
        }
    }

    /// Sleeps. Also returns whether the sleep ended without a task for this thread.
    fn park<'a>(&'a self, mut state: MutexGuard<'a, State>) -> (MutexGuard<'a, State>, bool) {
        let own = thread::current();
        state.parked.push(own.clone());
        let may_shrink = state.threads > SPARE_THREADS;
        drop(state);
        match may_shrink {
            true => thread::park_timeout(IDLE_TIMEOUT),
            false => thread::park(),
        }
        let mut state = self.lock();
        let before = state.parked.len();
        state.parked.retain(|parked| parked.id() != own.id());
        let has_timed_out = state.parked.len() < before;
        (state, has_timed_out)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;
    use std::sync::mpsc::channel;

    use corelog_os::cpu::{allowed_cores, pin_current_thread};

    use super::*;

    const QUEUES: usize = 8;

    #[test]
    fn each_queue_runs_in_order_and_a_drop_waits_for_all_tasks() {
        const TASKS: usize = 200;
        let pool = Pool::start("test", || {}).expect("a thread");
        let queues: Vec<_> = (0..QUEUES).map(|_| pool.queue()).collect();
        let done = Arc::new(Mutex::new(vec![Vec::new(); QUEUES]));
        for task in 0..TASKS {
            for (index, queue) in queues.iter().enumerate() {
                let done = done.clone();
                queue.push(move || done.lock().expect("no panic")[index].push(task));
            }
        }
        drop(pool);
        assert_eq!(*done.lock().expect("no panic"), vec![Vec::from_iter(0..TASKS); QUEUES]);
    }

    #[test]
    fn a_pool_grows_on_its_cores_while_tasks_block_and_then_shrinks() {
        let core = allowed_cores().expect("affinity")[0];
        let pin = move || pin_current_thread(&[core]).expect("an allowed core");
        let pool = Pool::start("test", pin).expect("a thread");
        let queues: Vec<_> = (0..QUEUES).map(|_| pool.queue()).collect();
        assert_eq!(pool.0.lock().threads, 1);
        let (all_running, (sender, affinities)) = (Arc::new(Barrier::new(QUEUES)), channel());
        for queue in &queues {
            let (all_running, sender) = (all_running.clone(), sender.clone());
            queue.push(move || {
                all_running.wait();
                sender.send(allowed_cores().expect("affinity")).expect("the test waits");
            });
        }
        assert_eq!(Vec::from_iter(affinities.iter().take(QUEUES)), vec![vec![core]; QUEUES]);
        let has_surplus = |state: &mut State| state.threads > SPARE_THREADS;
        let waited =
            pool.0.thread_exited.wait_timeout_while(pool.0.lock(), 60 * IDLE_TIMEOUT, has_surplus);
        assert_eq!(waited.expect("no panic").0.threads, SPARE_THREADS);
    }
}
