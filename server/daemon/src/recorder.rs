//! The thread that records the broker's last hour, for `corelog cluster activity` and the console.

use std::sync::Arc;
use std::time::Duration;
use std::{io, thread};

use corelog_config::broker::Config;
use corelog_metrics::collect::{RANKED_GROUPS, Recorder};
use corelog_metrics::monitor::Monitor;
use corelog_security::endpoint::NodeSecurity;
use tokio::runtime;

use super::control;
use super::refusal::Refusal;

const NAME: &str = "corelog-history";

/// Longer than a process runs.
const FOREVER: Duration = Duration::from_secs(100 * 365 * 86_400);

/// Starts the thread, and another one for its calls that wait for a disk.
///
/// # Errors
/// No thread can be started.
pub(crate) fn start(
    config: &Config,
    monitor: &Arc<Monitor>,
    security: &NodeSecurity,
) -> Result<(), Refusal> {
    let collector = control::collector(config, monitor.clone(), security, RANKED_GROUPS);
    let recorder = Recorder::new(monitor.clone(), collector);
    spawn(NAME, move || async move { recorder.run().await }).map_err(|error| {
        let remedy = "see what limits this process, such as its container";
        Refusal::new(format!("the thread of the history cannot start: {error}"), remedy)
    })
}

/// Runs a task that collects metrics on a thread of its own, with one more for calls that block.
pub(crate) fn spawn<F: Future<Output = ()>>(
    name: &str,
    task: impl FnOnce() -> F + Send + 'static,
) -> io::Result<()> {
    let mut builder = runtime::Builder::new_current_thread();
    builder.enable_io().enable_time().thread_name(name);
    let runtime = builder.max_blocking_threads(1).thread_keep_alive(FOREVER).build()?;
    // Tokio panics if it has no blocking thread and cannot create one, as at a limit of tasks.
    drop(runtime.spawn_blocking(|| ()));
    let run = move || runtime.block_on(Box::pin(task()));
    thread::Builder::new().name(name.to_owned()).spawn(run).map(drop)
}
