//! The threads of commands. Each command gets a new thread, so an unused console has none.

use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;

use corelog_http_listener::ApiError;
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, timeout_at};

use crate::commands::Effect;
use crate::limits::{THREAD_WAIT, refusal};
use crate::slots::{Lane, Slots};

/// The stack of the main thread, on which a command runs at a terminal.
const STACK_BYTES: usize = 8 << 20;
/// The stacks of the threads that one command starts.
const HELPER_STACK_BYTES: usize = 16 << 20;

/// Is told the address space of all stacks, before that grows and after it shrinks.
pub(crate) type StackReport = Box<dyn Fn(usize) + Send + Sync>;

pub(crate) struct Pool {
    slots: Mutex<Slots>,
    released: Notify,
    report_stacks: StackReport,
}

impl Pool {
    pub(crate) fn new(report_stacks: StackReport) -> Arc<Pool> {
        Arc::new(Pool { slots: Mutex::default(), released: Notify::new(), report_stacks })
    }

    /// Waits until the user may have a thread in this lane.
    pub(crate) async fn slot(
        self: &Arc<Pool>,
        lane: Lane,
        principal: &Arc<str>,
    ) -> Result<Slot, ApiError> {
        let deadline = Instant::now() + THREAD_WAIT;
        loop {
            let released = pin!(self.released.notified());
            if self.change(|slots| slots.take(lane, principal)) {
                return Ok(Slot { pool: self.clone(), lane, principal: principal.clone() });
            }
            timeout_at(deadline, released).await.map_err(|_| busy(lane, principal))?;
        }
    }

    /// Runs `work` on a thread of this lane, and waits for its result.
    pub(crate) async fn run<T: Send + 'static>(
        self: &Arc<Pool>,
        lane: Lane,
        principal: &Arc<str>,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, ApiError> {
        let (sender, result) = oneshot::channel();
        self.slot(lane, principal).await?.spawn(move || _ = sender.send(work()))?;
        Ok(result.await.expect("a panic ends the process"))
    }

    fn change<T>(&self, change: impl FnOnce(&mut Slots) -> T) -> T {
        let mut slots = self.slots();
        let result = change(&mut slots);
        (self.report_stacks)(slots.taken() * (STACK_BYTES + HELPER_STACK_BYTES));
        result
    }

    fn slots(&self) -> MutexGuard<'_, Slots> {
        self.slots.lock().expect("a panic ends the process")
    }
}

/// The right to one thread, until it is dropped.
pub(crate) struct Slot {
    pool: Arc<Pool>,
    lane: Lane,
    principal: Arc<str>,
}

impl Slot {
    /// Runs `work` on a new thread, which keeps the slot.
    pub(crate) fn spawn(self, work: impl FnOnce() + Send + 'static) -> Result<(), ApiError> {
        let thread = thread::Builder::new().name("corelog-command".to_owned());
        let spawned = thread.stack_size(STACK_BYTES).spawn(move || {
            work();
            drop(self);
        });
        spawned.map(drop).map_err(|error| {
            refusal(
                503,
                format!(
                    "The console cannot start a thread: {error}; try again, or raise the limit on \
                 tasks or services.memory.bytes"
                ),
            )
        })
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.pool.change(|slots| slots.release(self.lane, &self.principal));
        self.pool.released.notify_waiters();
    }
}

fn busy(lane: Lane, principal: &str) -> ApiError {
    let (what, remedy) = match lane {
        Lane::Parsing | Lane::Running(Effect::Reads) => ("commands", "try again"),
        Lane::Running(Effect::ReadsRecords) => {
            ("reads of records", "stop a live view or an export")
        }
        Lane::Running(Effect::Changes) => ("changes", "wait for a job, or cancel one"),
        Lane::SignOn | Lane::Renewal => ("requests to the identity provider", "try again"),
    };
    refusal(503, format!("The console runs too many {what} to start one for {principal}; {remedy}"))
}
