//! Threads with large stacks, for parsing and checking schemas.
//!
//! A thread cannot be stopped, so a job that exceeds its deadline ends the process. The broker
//! starts a new one.

use std::sync::LazyLock;
use std::time::Duration;
use std::{process, thread};

use tokio::runtime::{Builder, Runtime};
use tokio::sync::Semaphore;
use tokio::time::timeout;

use crate::error::ApiError;
use crate::log_gate::LogGate;

const MAX_THREADS: usize = 4;

/// The address space of each thread's stack. Only the pages in use take memory.
pub const COMPUTE_STACK_BYTES: usize = 64 << 20;

/// How long a job may wait for a thread, and how long it may run.
const QUEUE_TIME: Duration = Duration::from_secs(20);
const DEADLINE: Duration = Duration::from_secs(30);

struct Pool {
    /// Only its blocking threads are used. They end when idle, which frees their stacks.
    runtime: Runtime,
    threads: Semaphore,
}

static POOL: LazyLock<Pool> = LazyLock::new(|| {
    let threads = compute_threads();
    let mut builder = Builder::new_current_thread();
    builder.max_blocking_threads(threads).thread_stack_size(COMPUTE_STACK_BYTES);
    let runtime = builder.thread_name("corelog-compute").build();
    Pool { runtime: runtime.expect("it opens no descriptor"), threads: Semaphore::new(threads) }
});

/// How many jobs run at a time.
#[must_use]
pub fn compute_threads() -> usize {
    thread::available_parallelism().map_or(1, usize::from).clamp(2, MAX_THREADS)
}

/// Runs a job on one of the threads. The job runs to its end even if the future is dropped.
///
/// # Errors
/// 503 if no thread comes free in time; 500 if the job panics.
pub async fn compute<T: Send + 'static>(
    job: impl FnOnce() -> T + Send + 'static,
) -> Result<T, ApiError> {
    let permit = timeout(QUEUE_TIME, POOL.threads.acquire()).await.map_err(|_| overloaded())?;
    let running = POOL.runtime.spawn_blocking(job);
    let watched = tokio::spawn(async move {
        let _permit = permit;
        timeout(DEADLINE, running).await.unwrap_or_else(|_| give_up())
    });
    let result = watched.await.and_then(|result| result);
    result.map_err(|error| ApiError::new(500, format!("Processing the request failed: {error}")))
}

fn overloaded() -> ApiError {
    static LOG: LogGate = LogGate::new();
    if LOG.opens() {
        tracing::warn!("refused an HTTP request: all threads for schemas are busy");
    }
    ApiError::new(503, "All threads for schemas are busy; try again")
}

/// The broker logs what this process writes to standard error.
fn give_up() -> ! {
    eprintln!("a job on a schema has run for {} s, and cannot be stopped", DEADLINE.as_secs());
    process::exit(1)
}
