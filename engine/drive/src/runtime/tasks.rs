//! The tasks of a shard, and how glommio's executor runs them.
//!
//! Glommio schedules the tasks, but it does not sleep: a sleep of its own costs ten system calls,
//! one in the shard's ring costs one. So the event loop is a task that is always ready. In each
//! turn it lets every other ready task run once ([`Tasks::run_ready`]); if there was none, it
//! sleeps in the ring. This takes three things:
//!
//! - Runs of tasks are counted, for the loop to know that there was none.
//! - A wake from another thread is a message to the shard's mailbox, which wakes the loop.
//!   Glommio's own waker would wake only glommio.
//! - Glommio's preemption timer never fires: it would have glommio look at its own rings, and sleep
//!   there. Tasks yield by themselves ([`Tasks::yield_if_needed`]).
//!
//! Without io_uring, [`fifo`] takes the place of glommio.

use std::cell::Cell;
use std::fmt;
use std::future::Future;
use std::io;
use std::mem;
use std::pin::Pin;
use std::ptr;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use corelog_core::id::Instant;
use corelog_os::ring::Backend;
use futures_lite::future::yield_now;
use glommio::{ExecutorJoinHandle, GlommioError, LocalExecutorBuilder, Placement, PoolPlacement};

use crate::runtime::fifo;
use crate::runtime::mailbox::{Mailbox, MailboxMessage};
use crate::runtime::stall::StallDetector;

/// A hundred years.
const NEVER: Duration = Duration::from_secs(100 * 365 * 24 * 60 * 60);

/// Memory and entries of glommio's own rings, which do nothing here: the least that it takes.
const EXECUTOR_MEMORY: usize = 64 << 10;
const EXECUTOR_RING: usize = 32;

/// Microseconds that tasks run before they yield to the event loop.
const SLICE_US: u64 = 1_000;

/// A task also yields after so many bytes of large batches or sends. The disk then writes while
/// the next requests arrive, and no commit waits for a whole fetch response. Smaller batches must
/// gather, or they would be written twice.
const SLICE_BYTES: usize = 192 << 10;
const LARGE_COPY_BYTES: usize = 64 << 10;

/// Calls of [`Tasks::yield_if_needed`] for each look at the clock.
const CALLS_PER_LOOK: u32 = 8;

thread_local! {
    /// The mailbox of the shard that runs on this thread.
    static MAILBOX: Cell<*const Mailbox> = const { Cell::new(ptr::null()) };
}

/// A thread with an executor.
pub(crate) enum Executor<T: Send + 'static> {
    Glommio(ExecutorJoinHandle<T>),
    Fifo(JoinHandle<T>),
}

impl<T: Send + 'static> Executor<T> {
    /// Starts a thread that runs `main`. The thread's name is `name` with a suffix.
    pub(crate) fn spawn<F: Future<Output = T> + 'static>(
        backend: Backend,
        name: &str,
        main: impl FnOnce() -> F + Send + 'static,
    ) -> io::Result<Executor<T>> {
        match backend {
            Backend::IoUring => builder(name).spawn(main).map(Executor::Glommio).map_err(io_error),
            Backend::Epoll => {
                let thread = thread::Builder::new().name(format!("{name}-epoll"));
                thread.spawn(move || fifo::run(main())).map(Executor::Fifo)
            }
        }
    }

    pub(crate) fn join(self) -> io::Result<T> {
        match self {
            Executor::Glommio(thread) => thread.join().map_err(io_error),
            Executor::Fifo(thread) => {
                thread.join().map_err(|_| io::Error::other("a task panicked"))
            }
        }
    }
}

fn io_error(error: GlommioError<()>) -> io::Error {
    io::Error::other(error.to_string())
}

/// The handle of a task. Dropping the handle cancels the task.
#[must_use]
pub(crate) enum Task {
    Glommio(glommio::Task<()>),
    Fifo(async_task::Task<()>),
}

impl Task {
    /// Lets the task run to its end.
    pub(crate) fn detach(self) {
        match self {
            Task::Glommio(task) => drop(task.detach()),
            Task::Fifo(task) => task.detach(),
        }
    }

    /// Cancels the task, and waits until its future is dropped.
    pub(crate) async fn cancel(self) {
        match self {
            Task::Glommio(task) => task.cancel().await,
            Task::Fifo(task) => task.cancel().await,
        };
    }
}

fn builder(name: &str) -> LocalExecutorBuilder {
    LocalExecutorBuilder::new(Placement::Unbound)
        .name(name)
        .io_memory(EXECUTOR_MEMORY)
        .ring_depth(EXECUTOR_RING)
        .preempt_timer(NEVER)
        // No thread for blocking calls: the helper threads make them.
        .blocking_thread_pool_placement(PoolPlacement::Custom(Vec::new()))
}

/// Starts a shard's tasks and counts their runs. Stays on the shard's thread.
pub(crate) struct Tasks {
    backend: Backend,
    mailbox: Arc<Mailbox>,
    stall_detector: Rc<StallDetector>,
    runs: Cell<u64>,
    /// Calls of [`Tasks::yield_if_needed`].
    calls: Cell<u32>,
    slice_start: Cell<Instant>,
    /// Of the running task.
    slice_bytes: Cell<usize>,
}

impl Tasks {
    /// For the present thread, which has no others.
    pub(crate) fn new(
        backend: Backend,
        mailbox: Arc<Mailbox>,
        stall_detector: Rc<StallDetector>,
    ) -> Tasks {
        MAILBOX.set(Arc::as_ptr(&mailbox));
        let slice_start = Cell::new(stall_detector.now());
        let (runs, calls, slice_bytes) = Default::default();
        Tasks { backend, mailbox, stall_detector, runs, calls, slice_start, slice_bytes }
    }

    /// Starts a task.
    pub(crate) fn spawn(self: &Rc<Self>, future: impl Future<Output = ()> + 'static) -> Task {
        let future = Box::pin(future);
        let task = CountedTask { tasks: self.clone(), waker: None, future };
        match self.backend {
            Backend::IoUring => Task::Glommio(glommio::spawn_local(task)),
            Backend::Epoll => Task::Fifo(fifo::spawn(task)),
        }
    }

    /// Runs every task that is ready; whether there was one. For the event loop.
    pub(crate) async fn run_ready(&self) -> bool {
        let before = self.runs.get();
        self.slice_start.set(self.stall_detector.now());
        self.stall_detector.start_step();
        yield_now().await;
        self.runs.get() != before
    }

    /// Lets the event loop and the other tasks run, if tasks have had their time, or this one its
    /// bytes.
    pub(crate) async fn yield_if_late(&self) {
        if self.slice_bytes.get() >= SLICE_BYTES || self.is_late() {
            yield_now().await;
        }
    }

    /// The same between pieces of work so short that a look at the clock takes as long.
    pub(crate) async fn yield_if_needed(&self) {
        let calls = self.calls.get().wrapping_add(1);
        self.calls.set(calls);
        if calls.is_multiple_of(CALLS_PER_LOOK) {
            self.yield_if_late().await;
        }
    }

    /// A task has submitted a batch, or has sent a piece, of so many bytes.
    pub(crate) fn count_copy(&self, bytes: usize) {
        if bytes >= LARGE_COPY_BYTES {
            self.slice_bytes.update(|sum| sum + bytes);
        }
    }

    /// Whether tasks have had their time.
    pub(crate) fn is_late(&self) -> bool {
        self.stall_detector.now().0.saturating_sub(self.slice_start.get().0) >= SLICE_US
    }

    /// Steps of the shard that took too long.
    pub(crate) fn stalls(&self) -> u64 {
        self.stall_detector.stalls()
    }

    /// Says what the running task does, for the log if it takes too long.
    pub(crate) fn set_label(&self, label: &'static str) {
        self.stall_detector.set_label(label);
    }
}

/// What a task did in one run.
struct TaskLabel(&'static str);

impl fmt::Display for TaskLabel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            "" => f.write_str("a connection"),
            label => write!(f, "a connection, {label}"),
        }
    }
}

/// A task whose runs are counted and timed, and whose wakers may go to other threads.
struct CountedTask<F> {
    tasks: Rc<Tasks>,
    waker: Option<(Arc<TaskWaker>, Waker)>,
    future: Pin<Box<F>>,
}

impl<F: Future<Output = ()>> Future for CountedTask<F> {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let this = &mut *self;
        this.tasks.runs.set(this.tasks.runs.get() + 1);
        this.tasks.slice_bytes.set(0);
        let is_current = |(own, _): &(Arc<TaskWaker>, Waker)| own.local.will_wake(cx.waker());
        if !this.waker.as_ref().is_some_and(is_current) {
            let mailbox = this.tasks.mailbox.clone();
            let own = Arc::new(TaskWaker { mailbox, local: cx.waker().clone() });
            this.waker = Some((own.clone(), own.into()));
        }
        let (_, waker) = this.waker.as_ref().expect("it was just made");
        let polled = this.future.as_mut().poll(&mut Context::from_waker(waker));
        let label = this.tasks.stall_detector.take_label();
        this.tasks.stall_detector.end_step(|| TaskLabel(label));
        polled
    }
}

/// Wakes a task from any thread. Glommio's waker is used, and dropped, on the shard's thread alone:
/// what other threads do to it waits until glommio sleeps.
struct TaskWaker {
    mailbox: Arc<Mailbox>,
    local: Waker,
}

impl TaskWaker {
    fn is_on_shards_thread(&self) -> bool {
        ptr::eq(MAILBOX.get(), Arc::as_ptr(&self.mailbox))
    }
}

impl Wake for TaskWaker {
    fn wake(self: Arc<Self>) {
        if self.is_on_shards_thread() {
            self.local.wake_by_ref();
        } else {
            let mailbox = self.mailbox.clone();
            mailbox.send(MailboxMessage::WakeTask(self.into()));
        }
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if self.is_on_shards_thread() {
            self.local.wake_by_ref();
        } else {
            self.clone().wake();
        }
    }
}

impl Drop for TaskWaker {
    fn drop(&mut self) {
        if !self.is_on_shards_thread() {
            // The task has ended; its memory is freed when the shard is awake anyway.
            let local = mem::replace(&mut self.local, Waker::noop().clone());
            self.mailbox.push(MailboxMessage::WakeTask(local));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::Clock;
    use crate::runtime::oneshot::{Sender, channel};
    use corelog_core::id::ShardId;
    use futures_lite::future::poll_once;
    use std::cell::RefCell;

    fn in_executors(test: impl AsyncFnOnce(Backend) + Copy + Send + 'static) {
        for backend in Backend::ALL {
            let main = move || async move { test(backend).await };
            Executor::spawn(backend, "test", main).expect("an executor").join().expect("no panic");
        }
    }

    fn tasks(backend: Backend) -> (Rc<Tasks>, Arc<Mailbox>) {
        let mailbox = Arc::new(Mailbox::new().expect("a mailbox"));
        let detector = Rc::new(StallDetector::new(ShardId(0), Clock::start()));
        (Rc::new(Tasks::new(backend, mailbox.clone(), detector)), mailbox)
    }

    #[test]
    fn the_loop_knows_when_no_task_is_ready() {
        in_executors(async |backend| {
            let (tasks, _mailbox) = tasks(backend);
            let (sender, receiver) = channel();
            let sender = RefCell::new(Some(sender));
            // Both run to their first wait at once; then the second wakes the first.
            tasks.spawn(async move { receiver.await.expect("a value") }).detach();
            let send = move || sender.borrow_mut().take().map(|sender: Sender<()>| sender.send(()));
            tasks
                .spawn(async move {
                    yield_now().await;
                    send();
                })
                .detach();
            let mut turns = Vec::new();
            for _ in 0..5 {
                turns.push(tasks.run_ready().await);
            }
            assert_eq!(turns, [true, true, false, false, false]);
        });
    }

    #[test]
    fn a_task_yields_only_for_its_own_large_batches() {
        in_executors(async |backend| {
            let (tasks, _mailbox) = tasks(backend);
            for (kib, batches, yields) in [(100, 2, true), (100, 1, false), (16, 99, false)] {
                let (own, (sender, yielded)) = (tasks.clone(), channel());
                let _task = tasks.spawn(async move {
                    own.slice_start.set(Instant(u64::MAX));
                    (0..batches).for_each(|_| own.count_copy(kib << 10));
                    sender.send(poll_once(own.yield_if_late()).await.is_none());
                });
                assert_eq!(yielded.await.ok(), Some(yields), "{batches} of {kib} KiB");
            }
        });
    }

    #[test]
    fn a_wake_from_another_thread_comes_through_the_mailbox() {
        in_executors(async |backend| {
            let (tasks, mailbox) = tasks(backend);
            let (sender, receiver) = channel();
            let done = Rc::new(Cell::new(false));
            let set_done = done.clone();
            let task = async move {
                receiver.await.expect("a value");
                set_done.set(true);
            };
            tasks.spawn(task).detach();
            thread::spawn(move || sender.send(())).join().expect("no panic");
            assert!(!tasks.run_ready().await && !done.get(), "the task is not woken yet");
            match mailbox.pop() {
                Some(MailboxMessage::WakeTask(task)) => task.wake(),
                other => panic!("{other:?}"),
            }
            assert!(tasks.run_ready().await);
            assert!(done.get());
        });
    }

    #[test]
    fn a_waker_that_another_thread_drops_last_comes_back() {
        in_executors(async |backend| {
            let (tasks, mailbox) = tasks(backend);
            let kept = Rc::new(RefCell::new(None));
            let keep = kept.clone();
            let task = std::future::poll_fn(move |cx| {
                *keep.borrow_mut() = Some(cx.waker().clone());
                Poll::Ready(())
            });
            tasks.spawn(task).detach();
            let waker = kept.take().expect("it has run");
            assert!(mailbox.is_empty());
            thread::spawn(move || drop(waker)).join().expect("no panic");
            assert!(matches!(mailbox.pop(), Some(MailboxMessage::WakeTask(_))));
            assert!(mailbox.is_empty());
        });
    }
}
