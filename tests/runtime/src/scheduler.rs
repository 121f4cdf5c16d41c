//! The tasks, the timers and the clock of this thread.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

/// The clock's first value, which leaves room for times before the run.
pub(crate) const START: Duration = Duration::from_secs(86_400);

/// Polls at one instant from which on a task counts as spinning.
const MAX_POLLS: u32 = 1_000_000;

/// The id of the future that [`run`] was given.
const MAIN: u64 = 0;

type Task = Pin<Box<dyn Future<Output = ()>>>;

#[derive(Default)]
pub(crate) struct Scheduler {
    pub(crate) seed: u64,
    pub(crate) now: Duration,
    pub(crate) timers: BTreeMap<(Duration, u64), Waker>,
    tasks: BTreeMap<u64, (Task, Waker)>,
    runnable: VecDeque<u64>,
    last_id: u64,
}

impl Scheduler {
    pub(crate) fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }
}

thread_local! {
    static SCHEDULER: RefCell<Scheduler> = RefCell::default();
}

/// `step` must neither wake nor drop a task.
pub(crate) fn with<T>(step: impl FnOnce(&mut Scheduler) -> T) -> T {
    SCHEDULER.with_borrow_mut(step)
}

struct TaskId(u64);

impl Wake for TaskId {
    fn wake(self: Arc<Self>) {
        with(|it| {
            if !it.runnable.contains(&self.0) {
                it.runnable.push_back(self.0);
            }
        });
    }
}

fn woken(id: u64) -> Waker {
    let waker = Waker::from(Arc::new(TaskId(id)));
    waker.wake_by_ref();
    waker
}

pub(crate) fn reset(seed: u64) {
    let earlier = SCHEDULER.replace(Scheduler { seed, now: START, ..Scheduler::default() });
    assert!(earlier.tasks.is_empty(), "a thread has one runtime at a time");
}

pub(crate) fn spawn(task: Task) {
    let id = with(Scheduler::next_id);
    let waker = woken(id);
    with(|it| it.tasks.insert(id, (task, waker)));
}

pub(crate) fn drop_tasks() {
    while with(|it| it.tasks.pop_first()).is_some() {}
}

pub(crate) fn run<F: Future>(future: F) -> F::Output {
    let mut future = pin!(future);
    let (main, mut polls) = (woken(MAIN), 0);
    loop {
        polls += 1;
        assert!(polls < MAX_POLLS, "a task spins");
        match with(|it| it.runnable.pop_front()) {
            Some(MAIN) => {
                if let Poll::Ready(output) = future.as_mut().poll(&mut Context::from_waker(&main)) {
                    return output;
                }
            }
            Some(id) => {
                // A finished task may still be woken.
                let Some((mut task, waker)) = with(|it| it.tasks.remove(&id)) else { continue };
                if task.as_mut().poll(&mut Context::from_waker(&waker)).is_pending() {
                    with(|it| it.tasks.insert(id, (task, waker)));
                }
            }
            None => {
                let next = with(|it| it.timers.pop_first());
                let ((deadline, _), waker) = next.expect("all tasks wait, and none for a timer");
                with(|it| it.now = deadline);
                polls = 0;
                waker.wake();
            }
        }
    }
}
