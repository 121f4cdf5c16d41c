//! The child's name, limits and signals.

use std::{fs, io, panic, process};

use corelog_http_listener::{COMPUTE_STACK_BYTES, Workers, compute_threads};
use rustix::process::{
    Resource, Rlimit, Signal, getrlimit, set_parent_process_death_signal, setrlimit,
};
use signal_hook::consts::SIGHUP;

/// The peak of one job on the worst schema within the limits, and the memory for everything else
/// meanwhile. The limit always has room for such a job on each thread.
const JOB_BYTES: usize = 272 << 20;
const BESIDE_JOBS_BYTES: usize = 128 << 20;

/// Applies them. Call it before any other thread serves.
pub(super) fn prepare(memory_bytes: u64) -> io::Result<DataLimit> {
    let report = panic::take_hook();
    panic::set_hook(Box::new(move |info| {
        report(info);
        process::abort();
    }));
    // The kernel has named the process `exe`.
    rustix::thread::set_name(c"corelog-service")?;
    // A stopped or stuck child would not see its control socket close, and would keep the ports.
    set_parent_process_death_signal(Some(Signal::KILL))?;
    // The broker reloads certificates and passes them on.
    signal_hook::flag::register(SIGHUP, Default::default())?;
    // A failed allocation ends only this process. After an OOM kill, systemd and Kubernetes would
    // stop the broker too.
    let stacks = (compute_threads() * COMPUTE_STACK_BYTES + Workers::STACK_BYTES) as u64;
    let heap = memory_bytes.max((compute_threads() * JOB_BYTES + BESIDE_JOBS_BYTES) as u64);
    let limit = DataLimit {
        heap,
        bytes: heap.saturating_add(stacks),
        inherited: getrlimit(Resource::Data),
    };
    limit.apply(0)?;
    // Without the file the kernel chooses its victim by size.
    _ = fs::write("/proc/self/oom_score_adj", "1000");
    Ok(limit)
}

/// `RLIMIT_DATA`, which also counts the whole stack of each thread.
#[derive(Clone, Copy)]
pub(super) struct DataLimit {
    pub(super) heap: u64,
    /// Without the stacks of the console's commands.
    bytes: u64,
    inherited: Rlimit,
}

impl DataLimit {
    /// Sets the limit with room for these stacks. Room for the most that may ever run would loosen
    /// the limit on the heap by gigabytes.
    pub(super) fn apply(self, stack_bytes: usize) -> io::Result<()> {
        let wanted = self.bytes.saturating_add(stack_bytes as u64);
        let current = Some(wanted.min(self.inherited.current.unwrap_or(u64::MAX)));
        Ok(setrlimit(Resource::Data, Rlimit { current, ..self.inherited })?)
    }
}

/// The limit of open descriptors, which the broker has raised.
pub(super) fn descriptors() -> usize {
    let limit = getrlimit(Resource::Nofile).current;
    limit.and_then(|limit| usize::try_from(limit).ok()).unwrap_or(usize::MAX)
}
