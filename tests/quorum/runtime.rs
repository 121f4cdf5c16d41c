//! The simulated runtime, with each task owned by a process that can be paused or killed.

use std::cell::Cell;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use corelog_quorum::platform::Thread;
use corelog_sim_runtime::{SimInstant, SimJoinHandle, SimRuntime, SimSleep};
use openraft::{AsyncRuntime, Instant};

use crate::world::{Host, World, has_failed, world};

/// An index into the world's processes.
pub(crate) type ProcessId = usize;

/// The process of the faults and of the checks, which never ends.
pub(crate) const HARNESS: ProcessId = 0;

type Owner = (ProcessId, Thread);

thread_local! {
    static CURRENT: Cell<Owner> = const { Cell::new((HARNESS, Thread::Quorum)) };
}

pub(crate) struct Process {
    pub(crate) host: Host,
    pub(crate) is_alive: bool,
    /// The times before which no task runs, and no task of the controller's thread.
    pub(crate) paused_until: u64,
    pub(crate) stalled_until: u64,
    /// The time before which single tasks are delayed for long.
    pub(crate) starved_until: u64,
}

impl Process {
    pub(crate) fn new(host: Host) -> Process {
        Process { host, is_alive: true, paused_until: 0, stalled_until: 0, starved_until: 0 }
    }
}

/// Microseconds since the start of the run.
pub(crate) fn now() -> u64 {
    SimInstant::now().elapsed_since_start().as_micros() as u64
}

pub(crate) fn sleep(us: u64) -> SimSleep {
    SimRuntime::sleep(Duration::from_micros(us))
}

/// The output of a future, unless it takes more than so many microseconds.
pub(crate) async fn within<F: Future + Send>(us: u64, future: F) -> Option<F::Output> {
    SimRuntime::timeout(Duration::from_micros(us), future).await.ok()
}

/// The process whose task is running.
pub(crate) fn current() -> ProcessId {
    CURRENT.get().0
}

pub(crate) fn spawn<F>(process: ProcessId, future: F) -> SimJoinHandle<F::Output>
where
    F: Future<Output: Send> + Send + 'static,
{
    spawn_on((process, Thread::Quorum), future)
}

pub(crate) fn spawn_on<F>(owner: Owner, future: F) -> SimJoinHandle<F::Output>
where
    F: Future<Output: Send> + Send + 'static,
{
    SimRuntime::spawn(Task { owner, future: Box::pin(future), delay: None })
}

struct Task<T> {
    owner: Owner,
    future: Pin<Box<dyn Future<Output = T> + Send>>,
    delay: Option<SimSleep>,
}

impl<T> Future for Task<T> {
    type Output = T;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<T> {
        loop {
            if let Some(delay) = &mut self.delay {
                ready!(Pin::new(delay).poll(cx));
            }
            let has_waited = self.delay.take().is_some();
            match world(|w| w.delay_of(self.owner, has_waited)) {
                // A killed process runs no destructors either.
                None => return Poll::Pending,
                Some(0) => break,
                Some(us) => self.delay = Some(sleep(us)),
            }
        }
        CURRENT.set(self.owner);
        self.future.as_mut().poll(cx)
    }
}

impl World {
    pub(crate) fn new_process(&mut self, host: Host) -> ProcessId {
        self.processes.push(Process::new(host));
        self.processes.len() - 1
    }

    /// The time for which a runnable task must wait; `None` if it never runs again.
    fn delay_of(&mut self, (id, thread): Owner, has_waited: bool) -> Option<u64> {
        let process = Some(&self.processes[id]).filter(|it| it.is_alive && !has_failed())?;
        let stalled_until = if thread == Thread::Controller { process.stalled_until } else { 0 };
        let until = process.paused_until.max(stalled_until);
        let now = now();
        Some(if until > now {
            until - now
        } else if has_waited || id == HARNESS {
            0
        } else if process.starved_until > now && self.rng.one_in(8) {
            let us = self.rng.spread(self.plan.unit / 100..=2 * self.plan.unit);
            self.disturb_for(us) - now
        } else if self.rng.one_in(self.weather.jitter) {
            self.rng.spread(1..=2_000)
        } else {
            0
        })
    }
}

/// Gives the tasks that openraft spawns to the process that spawns them.
#[derive(Debug)]
pub(crate) struct Runtime(SimRuntime);

impl AsyncRuntime for Runtime {
    type JoinError = <SimRuntime as AsyncRuntime>::JoinError;
    type JoinHandle<T: openraft::OptionalSend + 'static> = SimJoinHandle<T>;
    type Sleep = SimSleep;
    type Instant = SimInstant;
    type TimeoutError = corelog_sim_runtime::Elapsed;
    type Timeout<R, T: Future<Output = R> + openraft::OptionalSend> =
        corelog_sim_runtime::SimTimeout<T>;
    type ThreadLocalRng = <SimRuntime as AsyncRuntime>::ThreadLocalRng;
    type Mpsc = <SimRuntime as AsyncRuntime>::Mpsc;
    type Watch = <SimRuntime as AsyncRuntime>::Watch;
    type Oneshot = <SimRuntime as AsyncRuntime>::Oneshot;
    type Mutex<T: openraft::OptionalSend + 'static> = <SimRuntime as AsyncRuntime>::Mutex<T>;

    fn spawn<T>(future: T) -> Self::JoinHandle<T::Output>
    where
        T: Future + openraft::OptionalSend + 'static,
        T::Output: openraft::OptionalSend + 'static,
    {
        spawn(current(), future)
    }

    fn sleep(duration: Duration) -> SimSleep {
        SimRuntime::sleep(duration)
    }

    fn sleep_until(deadline: SimInstant) -> SimSleep {
        SimRuntime::sleep_until(deadline)
    }

    fn timeout<R, F>(duration: Duration, future: F) -> Self::Timeout<R, F>
    where
        F: Future<Output = R> + openraft::OptionalSend,
    {
        SimRuntime::timeout(duration, future)
    }

    fn timeout_at<R, F>(deadline: SimInstant, future: F) -> Self::Timeout<R, F>
    where
        F: Future<Output = R> + openraft::OptionalSend,
    {
        SimRuntime::timeout_at(deadline, future)
    }

    fn is_panic(error: &Self::JoinError) -> bool {
        SimRuntime::is_panic(error)
    }

    fn thread_rng() -> Self::ThreadLocalRng {
        SimRuntime::thread_rng()
    }

    fn new(threads: usize) -> Runtime {
        Runtime(SimRuntime::new(threads))
    }

    fn block_on<F: Future<Output = T>, T>(&mut self, future: F) -> T {
        self.0.block_on(future)
    }

    fn spawn_blocking<F, T>(job: F) -> impl Future<Output = io::Result<T>> + Send
    where
        F: FnOnce() -> T + Send + 'static,
        T: Send + 'static,
    {
        SimRuntime::spawn_blocking(job)
    }
}
