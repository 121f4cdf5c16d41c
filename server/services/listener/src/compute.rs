//! Threads with large stacks, for parsing and checking schemas.
//!
//! A thread cannot be stopped, so a job that exceeds its deadline ends the process. The broker
//! starts a new one.

use std::sync::{Arc, Barrier, OnceLock};
use std::time::Duration;
use std::{process, thread};

use tokio::runtime::{Builder, Runtime};
use tokio::time::timeout;

use crate::error::ApiError;
use crate::fair::FairSemaphore;
use crate::log_gate::LogGate;
use crate::tenant::Tenant;

const MAX_THREADS: usize = 4;

/// The address space of each thread's stack. Only the pages in use take memory.
pub const COMPUTE_STACK_BYTES: usize = 64 << 20;

/// How long a job may wait for a thread, and how long it may run.
const QUEUE_TIME: Duration = Duration::from_secs(20);
const DEADLINE: Duration = Duration::from_secs(30);

/// An idle thread ends after this time, which frees its stack.
const IDLE_TIME: Duration = Duration::from_secs(10);

struct Pool {
    /// Only its blocking threads are used.
    runtime: Runtime,
    threads: FairSemaphore,
}

static POOL: OnceLock<Pool> = OnceLock::new();

impl Pool {
    fn new(idle_time: Duration) -> Pool {
        let threads = compute_threads();
        let mut builder = Builder::new_current_thread();
        builder.max_blocking_threads(threads).thread_stack_size(COMPUTE_STACK_BYTES);
        let runtime = builder.thread_keep_alive(idle_time).thread_name("corelog-compute").build();
        Pool {
            runtime: runtime.expect("it opens no descriptor"),
            threads: FairSemaphore::new(threads),
        }
    }
}

/// Starts all threads for good, so that the heap cannot take the address space of their stacks.
///
/// # Panics
/// A job has run already.
pub fn keep_compute_threads() {
    let pool = Pool::new(Duration::from_secs(u32::MAX.into()));
    let all = Arc::new(Barrier::new(compute_threads()));
    for all in vec![all; compute_threads()] {
        pool.runtime.spawn_blocking(move || all.wait());
    }
    assert!(POOL.set(pool).is_ok(), "the threads are started before the first job");
}

/// How many jobs run at a time.
#[must_use]
pub fn compute_threads() -> usize {
    thread::available_parallelism().map_or(1, usize::from).clamp(2, MAX_THREADS)
}

/// Runs a job on one of the tenant's share of the threads. The job runs
/// to its end even if the future is dropped.
///
/// # Errors
/// 503 if no thread comes free in time; 500 if the job panics.
pub async fn compute<T: Send + 'static>(
    job: impl FnOnce() -> T + Send + 'static,
) -> Result<T, ApiError> {
    let pool = POOL.get_or_init(|| Pool::new(IDLE_TIME));
    let permit = timeout(QUEUE_TIME, pool.threads.acquire(1)).await.map_err(|_| overloaded())?;
    let running = pool.runtime.spawn_blocking(job);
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
        let user = Tenant::current().name();
        tracing::warn!(?user, "refused an HTTP request: all threads for schemas are busy");
    }
    ApiError::new(503, "All threads for schemas that this user may have are busy; try again")
}

/// The broker logs what this process writes to standard error.
fn give_up() -> ! {
    eprintln!("a job on a schema has run for {} s, and cannot be stopped", DEADLINE.as_secs());
    process::exit(1)
}
