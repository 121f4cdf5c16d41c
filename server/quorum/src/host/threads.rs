//! A thread that runs a tokio runtime.

use std::sync::mpsc;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;

use crate::error::QuorumError;

/// A runtime on its own thread. Dropping it ends its tasks and joins the thread.
#[derive(Debug)]
pub(super) struct Worker {
    pub(super) runtime: Handle,
    running: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
}

impl Worker {
    /// Blocking jobs run on further threads named `helpers`; the end waits `grace` for them.
    pub(super) fn start(name: &str, helpers: &str, grace: Duration) -> Result<Worker, QuorumError> {
        let failed = |error| {
            let fault = format!("cannot start the thread {name}: {error}");
            QuorumError::new(fault, "raise the limits on threads and open files")
        };
        let runtime = Builder::new_current_thread().enable_all().thread_name(helpers).build();
        let runtime = runtime.map_err(failed)?;
        let (handle, (stop, stopped)) = (runtime.handle().clone(), oneshot::channel());
        let thread = thread::Builder::new().name(name.to_owned()).spawn(move || {
            runtime.block_on(stopped).unwrap_or(());
            runtime.shutdown_timeout(grace);
        });
        Ok(Worker { runtime: handle, running: Some((stop, thread.map_err(failed)?)) })
    }

    /// The thread "quorum", whose helpers do the disk's I/O.
    pub(super) fn quorum() -> Result<Worker, QuorumError> {
        Worker::start("quorum", "quorum-files", Duration::from_secs(5))
    }

    /// Runs a task there, and blocks the calling thread until its end.
    pub(super) fn run<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> T {
        let (sender, receiver) = mpsc::channel();
        self.runtime.spawn(async move { drop(sender.send(task.await)) });
        receiver.recv().expect("a task of the quorum has panicked")
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.running.take() {
            drop(stop);
            // The panic hook has reported a panic.
            drop(thread.join());
        }
    }
}
