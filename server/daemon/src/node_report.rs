//! The thread that makes the parts of this node's report for `corelog cluster bundle`, one at a
//! time.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use corelog_config::broker::Config;
use corelog_config::machine::Machine;
use corelog_metrics::monitor::Monitor;
use corelog_metrics::names::Names;
use corelog_metrics::node_report::{self, Order, Part};
use corelog_metrics::{prometheus, version};
use corelog_security::endpoint::NodeSecurity;
use serde_json::json;
use tokio::sync::{Semaphore, mpsc};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::{control, cores, lines, recent_lines, recorder};

/// The time for one part.
const PATIENCE: Duration = Duration::from_secs(15);
/// Further metrics are left out.
const METRICS_BYTES: usize = 16 << 20;

/// Checks the host of a running node without changing anything, and returns JSON. It may block.
pub type Doctor = fn(Patient) -> Vec<u8>;

/// A running node, as its [`Doctor`] sees it.
pub struct Patient {
    /// The settings of its start.
    pub config: Config,
    /// What it could use before it pinned its threads.
    pub machine: Machine,
    /// The I/O backend of its shards, once they have started.
    pub backend: Option<&'static str>,
}

struct Reporter {
    config: Arc<Config>,
    monitor: Arc<Monitor>,
    security: Arc<NodeSecurity>,
    doctor: Doctor,
    machine: Machine,
    started: String,
}

/// Starts the thread, which inherits the cores of the calling one. A node runs without it too.
pub(crate) fn start(
    config: &Arc<Config>,
    monitor: &Arc<Monitor>,
    security: &Arc<NodeSecurity>,
    doctor: Doctor,
) {
    let Some(orders) = node_report::orders() else { return };
    let (config, monitor, security) = (config.clone(), monitor.clone(), security.clone());
    let (machine, started) = (cores::machine(), lines::time());
    let reporter = Reporter { config, monitor, security, doctor, machine, started };
    if let Err(error) = recorder::spawn("corelog-report", move || reporter.serve(orders)) {
        tracing::warn!(%error, "cannot start the thread for `corelog cluster bundle`");
    }
}

impl Reporter {
    async fn serve(self, mut orders: mpsc::Receiver<Order>) {
        while let Some(Order { part, reply }) = orders.recv().await {
            if !reply.is_closed() {
                let late = |_| Err(format!("the node has not made this within {PATIENCE:?}"));
                // The client may have gone.
                _ = reply.send(timeout(PATIENCE, self.make(part)).await.unwrap_or_else(late));
            }
        }
    }

    async fn make(&self, part: Part) -> Result<Bytes, String> {
        match part {
            Part::Version => Ok(format!("{:#}\n", self.version()).into()),
            Part::Log => Ok(recent_lines::text().into()),
            Part::Metrics => self.metrics().await.map(Bytes::from),
            Part::Doctor => self.examine().await.map(Bytes::from),
        }
    }

    fn version(&self) -> serde_json::Value {
        let system = rustix::system::uname();
        json!({
            "node": self.config.node_id,
            "version": version::VERSION,
            "commit": version::commit(),
            "host": system.nodename().to_string_lossy(),
            "kernel": system.release().to_string_lossy(),
            "architecture": std::env::consts::ARCH,
            "cores": self.machine.cores.len(),
            "memory_bytes": self.machine.memory_bytes,
            "started": self.started,
            "time": lines::time(),
            "displaced_log_lines": recent_lines::displaced(),
        })
    }

    /// A collector of its own leaves the averages of the HTTP listener's scrapes alone.
    async fn metrics(&self) -> Result<String, String> {
        let Reporter { config, monitor, security, .. } = self;
        let collector = control::collector(config, monitor.clone(), security, config.max_series);
        let scrape = collector.scrape_node().await.map_err(|problem| problem.reason)?;
        Ok(whole_lines(prometheus::text(&scrape, Names::Shown), METRICS_BYTES))
    }

    /// A check that hangs on a dead mount keeps its permit, so no others pile up behind it.
    async fn examine(&self) -> Result<Vec<u8>, String> {
        static RUNNING: Semaphore = Semaphore::const_new(1);
        let hangs = "an earlier check of the host has not ended; a file system may hang";
        let permit = RUNNING.try_acquire().map_err(|_| hangs)?;
        let (config, machine) = (Config::clone(&self.config), self.machine.clone());
        let patient = Patient { config, machine, backend: self.monitor.backend() };
        let doctor = self.doctor;
        spawn_blocking(move || (doctor(patient), permit).0).await.map_err(|why| why.to_string())
    }
}

/// The lines within so many bytes, and a comment if there were more.
fn whole_lines(mut text: String, most: usize) -> String {
    if text.len() > most {
        text.truncate(text[..text.floor_char_boundary(most)].rfind('\n').map_or(0, |end| end + 1));
        text.push_str("# Further metrics are left out.\n");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metrics_are_cut_between_lines() {
        for (most, kept) in [(9, "a 1\né 2\n"), (8, "a 1\n#"), (5, "a 1\n#"), (3, "#")] {
            let text = whole_lines("a 1\né 2\n".to_owned(), most);
            assert_eq!(text.split(" Further").next(), Some(kept), "{most}");
        }
    }
}
