//! Copies the partitions of one mirror that this node leads.
//!
//! `partition` decides about one partition, and `table` holds them all. The modules after those are
//! tasks, which take their work from the table and bring back the results.

mod budget;
mod compaction;
mod lag;
mod pacer;
mod patience;
mod place;
mod problems;
mod repartition;
mod route;
mod sample;

mod partition;
mod session;
mod table;
mod unreadable;

mod checkpoints;
mod lane;
mod locator;
mod router;
mod verify;
mod writer;

use std::sync::Arc;
use std::time::Duration;

use corelog_client::nonblocking::{Connector, Identity, Pool};
use corelog_config::mirror::{Mirror, State};
use tokio::sync::watch;
use tokio::task::JoinSet;

use self::table::Shared;
pub use self::verify::{Verified, unmirrored, verify};
use crate::assignment::Assignment;
use crate::report::NodeReport;

const TICK: Duration = Duration::from_millis(100);
const TICK_WITH_LIMIT: Duration = Duration::from_millis(20);

/// Whether the copier needs this value among the topic's own configs: it knows no broker's
/// defaults.
pub(crate) fn needs_config(topic: &str, is_compacted: bool, name: &str, value: &str) -> bool {
    match name {
        "cleanup.policy" => is_compacted,
        "delete.retention.ms" => is_compacted && value.parse() != Ok(compaction::DEFAULT_RETENTION),
        "retention.ms" | "retention.bytes" => repartition::is_repartition(topic),
        _ => false,
    }
}

/// The tasks that copy, which need a runtime of one thread. Dropping it ends them.
pub struct Copier {
    shared: Arc<Shared>,
    work: watch::Receiver<Arc<Assignment>>,
    _tasks: JoinSet<()>,
}

impl Copier {
    /// Follows every change of the assignment, also of the source's address and credentials.
    #[must_use]
    pub fn start(local: Arc<dyn Connector>, work: watch::Receiver<Arc<Assignment>>) -> Copier {
        let shared = Shared::new(Pool::new(local).client(Identity::Node));
        let mut tasks = JoinSet::new();
        tasks.spawn(follow(shared.clone(), work.clone()));
        tasks.spawn(tick(shared.clone()));
        tasks.spawn(checkpoints::run(shared.clone()));
        tasks.spawn(locator::run(shared.clone()));
        tasks.spawn(writer::trim(shared.clone()));
        for line in writer::LINES {
            tasks.spawn(writer::append(shared.clone(), line));
        }
        Copier { shared, work, _tasks: tasks }
    }

    /// Everything but the sync's part.
    #[must_use]
    pub fn report(&self) -> NodeReport {
        let mut table = self.shared.table();
        table.assign(&self.work.borrow());
        table.report()
    }
}

async fn follow(shared: Arc<Shared>, mut changes: watch::Receiver<Arc<Assignment>>) {
    let (mut router, mut connected) = (JoinSet::new(), None);
    loop {
        let work = {
            // Read under the lock, as for a report, so that no assignment follows a newer one.
            let mut table = shared.table();
            table.assign(&changes.borrow_and_update());
            table.work.clone()
        };
        let Mirror { name, bootstrap, cluster_id, state, credentials, .. } = work.mirror.clone();
        let source =
            Mirror { name, bootstrap, cluster_id, state, credentials, ..Mirror::default() };
        if connected.as_ref() != Some(&source) {
            router.shutdown().await;
            shared.table().disconnect();
            if source.state == State::Active {
                router.spawn(router::run(shared.clone(), source.clone()));
            }
            connected = Some(source);
        }
        if changes.changed().await.is_err() {
            return;
        }
    }
}

async fn tick(shared: Arc<Shared>) {
    loop {
        let is_limited = shared.table().pacer.is_limited();
        tokio::time::sleep(if is_limited { TICK_WITH_LIMIT } else { TICK }).await;
        shared.table().tick();
    }
}
