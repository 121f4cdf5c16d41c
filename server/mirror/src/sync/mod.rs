//! Has one mirror's topics, configs, offsets and ACLs follow the source.

use std::sync::Arc;

use corelog_client::nonblocking::Connector;
use tokio::sync::watch;

use crate::assignment::Assignment;
use crate::report::{Answer, Checked, Problem, Round, SyncReport};

/// The task that syncs while this node is assigned to. Dropping it ends the task.
pub struct Syncer {}

impl Syncer {
    /// Follows every change of the assignment, also of the source's address and credentials.
    #[must_use]
    pub fn start(_local: Arc<dyn Connector>, _work: watch::Receiver<Arc<Assignment>>) -> Syncer {
        Syncer {}
    }

    /// Nothing unless this node runs the sync.
    #[must_use]
    pub fn report(&self) -> Option<SyncReport> {
        None
    }

    /// Runs a round. For a mirror that is not active, it only waits until no round runs.
    pub async fn round(&self, _round: Round) -> Answer {
        Answer::NotSyncing
    }
}

/// Tries the proposed settings. `stored` is the mirror before the change, if it exists.
pub async fn check(
    _local: Arc<dyn Connector>,
    _proposed: &corelog_config::mirror::Mirror,
    _stored: Option<&Assignment>,
    _adopts: bool,
) -> Result<Checked, Problem> {
    Err(Problem::default())
}
