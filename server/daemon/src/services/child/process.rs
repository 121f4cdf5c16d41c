//! The child's name, limits and signals.

use std::ffi::CStr;
use std::os::unix::net::UnixStream;
use std::{fs, io, panic, process};

use corelog_host::Host;
use rustix::process::{
    Resource, Rlimit, Signal, getrlimit, set_parent_process_death_signal, setrlimit,
};
use signal_hook::consts::{SIGHUP, SIGTERM};
use tokio::io::AsyncReadExt;

/// Applies them. Call it before any other thread serves.
pub(super) fn prepare(name: &CStr, heap: u64, stacks: usize) -> io::Result<DataLimit> {
    let report = panic::take_hook();
    panic::set_hook(Box::new(move |info| {
        report(info);
        process::abort();
    }));
    // The kernel has named the process `exe`.
    rustix::thread::set_name(name)?;
    // A stopped or stuck child would not see its control socket close, and would keep the ports.
    set_parent_process_death_signal(Some(Signal::KILL))?;
    // The broker reloads certificates and passes them on.
    signal_hook::flag::register(SIGHUP, Default::default())?;
    // A broker that is still starting has not raised this limit yet.
    let most = getrlimit(Resource::Nofile).maximum;
    _ = setrlimit(Resource::Nofile, Rlimit { current: most, maximum: most });
    // A failed allocation ends only this process, whereas an OOM kill may take the broker too.
    let limit = DataLimit {
        bytes: heap.saturating_add(stacks as u64),
        inherited: getrlimit(Resource::Data),
    };
    limit.apply(0)?;
    // Where the whole cgroup is killed, a high score would only draw the killer to the broker.
    if !Host::at("/".as_ref()).oom_kills_group() {
        // Without the file the kernel chooses its victim by size.
        _ = fs::write("/proc/self/oom_score_adj", "1000");
    }
    Ok(limit)
}

/// Resolves at SIGTERM, which the broker sends before it stops, and systemd sends to both.
pub(super) fn terminated() -> io::Result<impl Future<Output = ()>> {
    let (signals, sender) = UnixStream::pair()?;
    signal_hook::low_level::pipe::register(SIGTERM, sender)?;
    signals.set_nonblocking(true)?;
    let mut signals = tokio::net::UnixStream::from_std(signals)?;
    Ok(async move { _ = signals.read_u8().await })
}

/// `RLIMIT_DATA`, which also counts the whole stack of each thread.
#[derive(Clone, Copy)]
pub(super) struct DataLimit {
    /// Without the stacks of the console's commands, or of the mirrors.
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

/// The limit of open descriptors.
pub(super) fn descriptors() -> usize {
    let limit = getrlimit(Resource::Nofile).current;
    limit.and_then(|limit| usize::try_from(limit).ok()).unwrap_or(usize::MAX)
}
