//! The threads of the copier's process. Each mirror copies on one thread and syncs on another, so
//! that a large round delays no record. Each check has a thread too.

use std::sync::Arc;
use std::time::Duration;
use std::{io, thread};

use corelog_client::nonblocking::Connector;
use corelog_config::mirror::Mirror;
use tokio::runtime::{Builder, Handle};
use tokio::sync::{oneshot, watch};
use tokio::time::timeout;

use crate::assignment::Assignment;
use crate::copy::Copier;
use crate::report::{Adopts, Answer, NodeReport, Problem, Round};
use crate::sync::{self, Syncer};

const STACK_BYTES: usize = 2 << 20;

/// The longest time for a check or a round that a command waits for.
pub const ORDER_TIME: Duration = Duration::from_secs(140);

/// Runs a future on a new thread, with a runtime that ends with the future.
fn spawn<F: Future<Output = ()>>(
    name: &str,
    work: impl FnOnce() -> F + Send + 'static,
) -> io::Result<oneshot::Receiver<io::Result<Handle>>> {
    let (sender, started) = oneshot::channel();
    let run = move || match Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => {
            _ = sender.send(Ok(runtime.handle().clone()));
            runtime.block_on(Box::pin(work()));
            // A name may still be being resolved.
            runtime.shutdown_background();
        }
        Err(error) => _ = sender.send(Err(error)),
    };
    thread::Builder::new().name(name.to_owned()).stack_size(STACK_BYTES).spawn(run)?;
    Ok(started)
}

/// A value whose tasks have a thread to themselves until the value is dropped.
struct OnThread<T> {
    value: T,
    runtime: Handle,
    _alive: oneshot::Sender<()>,
}

impl<T> OnThread<T> {
    async fn start(name: &str, make: impl FnOnce() -> T) -> io::Result<OnThread<T>> {
        let (_alive, dropped) = oneshot::channel();
        let started = spawn(name, || async { _ = dropped.await })?;
        let runtime = started.await.map_err(io::Error::other)??;
        let _inside = runtime.enter();
        Ok(OnThread { value: make(), runtime: runtime.clone(), _alive })
    }
}

/// A mirror at work. Dropping it ends its threads.
pub struct Running {
    work: watch::Sender<Arc<Assignment>>,
    copier: OnThread<Copier>,
    syncer: OnThread<Syncer>,
}

impl Running {
    /// The stacks of one mirror's threads.
    pub const STACK_BYTES: usize = 2 * STACK_BYTES;

    /// Starts both threads.
    pub async fn start(local: &Arc<dyn Connector>, first: Arc<Assignment>) -> io::Result<Running> {
        let work = watch::Sender::new(first);
        let copy = || Copier::start(local.clone(), work.subscribe());
        let copier = OnThread::start("corelog-copy", copy).await?;
        let sync = || Syncer::start(local.clone(), work.subscribe());
        let syncer = OnThread::start("corelog-sync", sync).await?;
        Ok(Running { work, copier, syncer })
    }

    /// Wakes the threads only for another assignment than the last.
    pub fn assign(&self, assignment: &Arc<Assignment>) {
        if !Arc::ptr_eq(&self.work.borrow(), assignment) {
            self.work.send_replace(assignment.clone());
        }
    }

    /// The reports of the copier and the sync.
    #[must_use]
    pub fn report(&self) -> NodeReport {
        NodeReport { sync: self.syncer.value.report(), ..self.copier.value.report() }
    }

    /// See [`Answer::Released`].
    #[must_use]
    pub fn released_ms(&self) -> Option<u64> {
        self.syncer.value.released_ms()
    }

    /// Waits for a round of the sync.
    pub async fn round(&self, round: Round) -> Answer {
        let answer = timeout(ORDER_TIME, self.syncer.value.round(round)).await;
        answer.unwrap_or_else(|_| Answer::Failed(overdue("sync")))
    }

    /// Resolves unless a thread is stuck.
    pub fn ping(&self) -> impl Future<Output = ()> + use<> {
        let tasks = [&self.copier.runtime, &self.syncer.runtime].map(|one| one.spawn(async {}));
        async {
            for task in tasks {
                _ = task.await;
            }
        }
    }
}

/// Runs [`sync::check`].
pub async fn check(
    local: Arc<dyn Connector>,
    (proposed, stored): (Mirror, Option<Arc<Assignment>>),
    adoption: Adopts,
) -> Answer {
    let (sender, result) = oneshot::channel();
    _ = spawn("corelog-check", move || async move {
        let check = Box::pin(sync::check(local, &proposed, stored.as_deref(), adoption));
        _ = sender.send(timeout(ORDER_TIME, check).await);
    });
    match result.await {
        Ok(Ok(checked)) => checked.map_or_else(Answer::Failed, Answer::Checked),
        Ok(Err(_)) => Answer::Failed(overdue("check")),
        Err(_) => {
            let remedy = "see what limits the node's threads and descriptors";
            Answer::Failed(Problem::fault("busy", "the check's thread cannot start", remedy))
        }
    }
}

fn overdue(what: &str) -> Problem {
    let problem = format!("the {what} has not ended within {} s", ORDER_TIME.as_secs());
    tracing::warn!(limit = "mirror-query", "limit reached: {problem}");
    Problem::fault("timeout", problem, "see whether the source is overloaded, and try again")
}
