//! What a panic does: it is logged, and ends the process. Whatever is in memory may be wrong then,
//! and the other shards would go on acknowledging; the next start goes by what is on disk.

use std::panic::{self, PanicHookInfo};
use std::process;
use std::thread;
use std::time::Duration;

use super::lines::LogLines;
use super::refusal::Refusal;

/// The module that logs panics.
pub(super) const MODULE: &str = module_path!();

/// How long the process may wait for whoever reads its log.
const PATIENCE: Duration = Duration::from_millis(100);

/// From now on, a panic of any thread ends the process with SIGABRT.
pub(super) fn install(lines: LogLines) {
    panic::set_hook(Box::new(move |panic| {
        tracing::error!("{}", words(panic));
        lines.wait_until_written(PATIENCE);
        process::abort();
    }));
}

fn words(panic: &PanicHookInfo<'_>) -> Refusal {
    let thread = thread::current();
    let thread = thread.name().unwrap_or("without a name");
    let event =
        corelog_drive::current_event().map_or(String::new(), |event| format!(", at {event}"));
    let place = panic.location().map_or(String::new(), |place| format!(" ({place})"));
    let why = panic.payload_as_str().unwrap_or("no reason given");
    Refusal::new(
        format!("thread {thread} panicked{event}: {why}{place}"),
        "the broker ends, since it can promise nothing any more: start it again, which recovers \
         what was acknowledged, and report this line",
    )
}
