//! Tells the operator when the kernel cannot create a worker for a ring.

use corelog_os::ring::Ring;

use crate::clock::Clock;
use crate::runtime::log_rate::LogRate;

/// The remedy for any thread that cannot be created.
pub(crate) const REMEDY: &str = "raise the limit of threads (ulimit -u; TasksMax and LimitNPROC in \
                                 the systemd unit; the container's pids limit)";

/// Warns for one ring, at most once a minute.
pub(crate) struct WorkerWarning {
    clock: Clock,
    rate: LogRate,
    seen: u64,
}

impl WorkerWarning {
    pub(crate) fn new() -> WorkerWarning {
        WorkerWarning { clock: Clock::start(), rate: LogRate::default(), seen: 0 }
    }

    /// Warns if the ring has lacked a worker since the last call.
    pub(crate) fn check<T>(&mut self, ring: &Ring<T>) {
        if ring.worker_failures() == self.seen {
            return;
        }
        self.seen = ring.worker_failures();
        if let Some(suppressed) = self.rate.admit(self.clock.instant()) {
            tracing::warn!(
                suppressed,
                "the kernel cannot create an {} worker, so disk I/O uses blocking system calls \
                 and is slower: {REMEDY}",
                ring.backend().name()
            );
        }
    }
}
