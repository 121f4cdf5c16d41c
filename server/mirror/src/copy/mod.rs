//! Copies the partitions of one mirror that this node leads.

use std::sync::Arc;

use corelog_client::nonblocking::Connector;
use tokio::sync::watch;

use crate::assignment::Assignment;
use crate::report::NodeReport;

/// The tasks that copy. Dropping it ends them.
pub struct Copier {}

impl Copier {
    /// Follows every change of the assignment, also of the source's address and credentials.
    #[must_use]
    pub fn start(_local: Arc<dyn Connector>, _work: watch::Receiver<Arc<Assignment>>) -> Copier {
        Copier {}
    }

    /// Everything but the sync's part.
    #[must_use]
    pub fn report(&self) -> NodeReport {
        NodeReport::default()
    }
}
