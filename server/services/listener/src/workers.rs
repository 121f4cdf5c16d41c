//! The threads that serve connections, each with a runtime of its own.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::{future, io, thread};

use tokio::runtime::{Builder, Handle};
use tokio::task::JoinHandle;

const MAX_THREADS: usize = 4;
const STACK_BYTES: usize = 8 << 20;

fn threads() -> usize {
    thread::available_parallelism().map_or(1, usize::from).min(MAX_THREADS)
}

/// The threads. They run until the process ends.
pub struct Workers {
    runtimes: Vec<Handle>,
    next: AtomicUsize,
}

impl Workers {
    /// The address space of all stacks.
    #[must_use]
    pub fn stack_bytes() -> usize {
        threads() * STACK_BYTES
    }

    /// Starts a thread for each core, up to four.
    ///
    /// # Errors
    /// A thread or its runtime cannot be created.
    pub fn start() -> io::Result<Arc<Workers>> {
        let start = |_| {
            let runtime = Builder::new_current_thread().enable_all().build()?;
            let handle = runtime.handle().clone();
            let thread = thread::Builder::new().name("corelog-http".to_owned());
            let run = move || runtime.block_on(future::pending::<()>());
            thread.stack_size(STACK_BYTES).spawn(run).map(|_| handle)
        };
        let runtimes = (0..threads()).map(start).collect::<io::Result<_>>()?;
        Ok(Arc::new(Workers { runtimes, next: AtomicUsize::new(0) }))
    }

    /// Resolves when every thread has had a turn.
    pub async fn ping(&self) {
        for runtime in &self.runtimes {
            runtime.spawn(async {}).await.expect("an empty task does not fail");
        }
    }

    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
        self.runtimes[self.next.fetch_add(1, Ordering::Relaxed) % self.runtimes.len()].spawn(task)
    }
}
