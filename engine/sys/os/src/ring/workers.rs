//! The threads that perform the file operations of a ring on epoll.
//!
//! Writes and reads have separate pools, so that no commit queues behind a read. A pool grows on
//! demand and shrinks to one thread. An operation costs one futex wake, and one write to an eventfd
//! if the ring's thread sleeps.

use std::collections::VecDeque;
use std::io;
use std::mem;
use std::os::fd::OwnedFd;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::{self, Thread};
use std::time::Duration;

use super::{Completion, Op, blocking};
use crate::SharedFd;
use crate::cpu::{CoreId, pin_current_thread};
use crate::event::EventFd;

/// The indexes of the pools, and the names of their threads.
const WRITERS: usize = 0;
const READERS: usize = 1;
const NAMES: [&str; 2] = ["corelog-write", "corelog-read"];

/// The threads of a pool, unless a limit is set. For writes this is the queue depth at the device.
const MAX_THREADS: usize = 16;

const IDLE_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a drop waits for a hung device. The workers keep their buffers and the lock after that.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Default)]
struct Pool {
    queue: VecDeque<(Op, u64)>,
    max_threads: usize,
    threads: usize,
    /// Threads in a system call.
    busy: usize,
    /// A stack, so that surplus threads time out.
    parked: Vec<Thread>,
}

#[derive(Default)]
struct State {
    pools: [Pool; 2],
    finished: Vec<Completion<u64>>,
    /// Whether the next completion has to wake the ring's thread.
    is_sleeping: bool,
    is_closed: bool,
    cores: Option<Vec<CoreId>>,
    held: Option<OwnedFd>,
}

struct Shared {
    state: Mutex<State>,
    eventfd: EventFd,
    /// Signals the end of each operation once the pools are closed.
    drained: Condvar,
}

/// Both pools of a ring. Operations are known by numbers.
pub(super) struct Workers {
    shared: Arc<Shared>,
    failures: u64,
}

impl Workers {
    pub(super) fn new() -> io::Result<Workers> {
        let pools = NAMES.map(|_| Pool { max_threads: MAX_THREADS, ..Pool::default() });
        let state = Mutex::new(State { pools, ..State::default() });
        let shared = Shared { state, eventfd: EventFd::new()?, drained: Condvar::new() };
        Ok(Workers { shared: Arc::new(shared), failures: 0 })
    }

    pub(super) fn eventfd(&self) -> SharedFd {
        self.shared.eventfd.descriptor()
    }

    /// Threads that could not be created.
    pub(super) fn failures(&self) -> u64 {
        self.failures
    }

    #[cfg(test)]
    pub(super) fn busy(&self) -> usize {
        self.shared.lock().pools.iter().map(|pool| pool.busy).sum()
    }

    pub(super) fn limit_readers(&self, threads: usize) {
        self.shared.lock().pools[READERS].max_threads = threads.max(1);
    }

    /// Applies to the threads that start from now on.
    pub(super) fn place(&self, cores: &[CoreId]) {
        self.shared.lock().cores = Some(cores.to_vec());
    }

    /// A killed process closes its descriptors only after its last thread has left the kernel.
    pub(super) fn hold(&self, file: OwnedFd) -> io::Result<()> {
        let mut state = self.shared.lock();
        if state.held.is_some() {
            return Err(io::ErrorKind::ResourceBusy.into());
        }
        state.held = Some(file);
        Ok(())
    }

    pub(super) fn start(&mut self, op: Op, number: u64) {
        let index = match op {
            Op::Write { .. } | Op::WriteVectored { .. } | Op::SyncData { .. } => WRITERS,
            Op::Read { .. } | Op::Open { .. } | Op::SpliceIn { .. } => READERS,
            Op::Poll { .. } | Op::Cancel { .. } => unreachable!("{op:?} needs no worker"),
        };
        let mut state = self.shared.lock();
        let pool = &mut state.pools[index];
        pool.queue.push_back((op, number));
        // A thread that is neither busy nor parked is about to look at the queue.
        if pool.queue.len() <= pool.threads - pool.busy - pool.parked.len() {
            return;
        }
        if let Some(thread) = pool.parked.pop() {
            drop(state);
            thread.unpark();
        } else if pool.threads < pool.max_threads {
            pool.threads += 1;
            drop(state);
            self.spawn(index);
        }
    }

    /// If the pool can get no thread at all, the caller performs the operation.
    fn spawn(&mut self, index: usize) {
        let (shared, name) = (self.shared.clone(), NAMES[index].to_owned());
        if thread::Builder::new().name(name).spawn(move || shared.work(index)).is_ok() {
            return;
        }
        self.failures += 1;
        let mut state = self.shared.lock();
        let pool = &mut state.pools[index];
        pool.threads -= 1;
        if pool.threads == 0
            && let Some((op, number)) = pool.queue.pop_front()
        {
            drop(state);
            let done = blocking::perform(op, number);
            self.shared.lock().finished.push(done);
        }
    }

    /// Asks for a wake-up at the next completion. Returns false if there is a completion already.
    pub(super) fn prepare_sleep(&self) -> bool {
        let mut state = self.shared.lock();
        state.is_sleeping = state.finished.is_empty();
        state.is_sleeping
    }

    /// Hands out the completions, and ends a sleep.
    pub(super) fn collect(&self, take: impl FnMut(Completion<u64>)) {
        let mut state = self.shared.lock();
        state.is_sleeping = false;
        state.finished.drain(..).for_each(take);
    }
}

impl Drop for Workers {
    fn drop(&mut self) {
        let mut state = self.shared.lock();
        state.is_closed = true;
        for pool in &mut state.pools {
            pool.queue.clear();
            pool.parked.drain(..).for_each(|thread| thread.unpark());
        }
        let is_busy = |state: &mut State| state.pools.iter().any(|pool| pool.busy > 0);
        let waited = self.shared.drained.wait_timeout_while(state, DRAIN_TIMEOUT, is_busy);
        let (mut state, _) = waited.unwrap_or_else(PoisonError::into_inner);
        state.finished.clear();
        if !is_busy(&mut state) {
            state.held = None;
        }
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn work(&self, index: usize) {
        let cores = self.lock().cores.clone();
        if let Some(cores) = cores {
            // If the cpuset has lost these cores, the thread keeps the cores of its creator.
            let _ = pin_current_thread(&cores);
        }
        while let Some((op, number)) = self.next(index) {
            let done = blocking::perform(op, number);
            let mut state = self.lock();
            state.pools[index].busy -= 1;
            state.finished.push(done);
            if state.is_closed {
                self.drained.notify_one();
            } else if mem::take(&mut state.is_sleeping) {
                drop(state);
                self.eventfd.notify().expect("an eventfd takes every write");
            }
        }
    }

    /// Waits for an operation. `None` ends the thread.
    fn next(&self, index: usize) -> Option<(Op, u64)> {
        let mut state = self.lock();
        while !state.is_closed {
            let pool = &mut state.pools[index];
            if let Some(next) = pool.queue.pop_front() {
                pool.busy += 1;
                return Some(next);
            }
            let (own, is_last) = (thread::current(), pool.threads == 1);
            let id = own.id();
            pool.parked.push(own);
            drop(state);
            match is_last {
                true => thread::park(),
                false => thread::park_timeout(IDLE_TIMEOUT),
            }
            state = self.lock();
            let pool = &mut state.pools[index];
            // A thread that is still listed was not woken for an operation.
            if let Some(at) = pool.parked.iter().position(|thread| thread.id() == id) {
                pool.parked.remove(at);
                if pool.threads > 1 && pool.queue.is_empty() {
                    pool.threads -= 1;
                    break;
                }
            }
        }
        None
    }
}
