//! The operator's `topic reclaim`, for the losses of which the controller cannot know.

use corelog_core::id::{ShardId, Ticket};
use corelog_core::io::event::Event;
use corelog_core::io::request::Request;
use corelog_core::metadata::Command;
use corelog_core::metadata::tiering::{LeaderHold, TieringCommand};

use super::{Cluster, Path};

/// The replies to these tickets are dropped.
const TICKETS: u64 = 1 << 59;

impl Cluster {
    /// Reclaims the partitions whose leaders report that they differ from the store, after a
    /// rollback of the only copy, or an unclean election while tiering was off.
    pub(super) fn reclaim_diverged(&mut self) {
        let Some(tiering) = &self.env.tiering else { return };
        let holds = self.audit.ledgers.iter().filter_map(|(partition, ledger)| {
            let (partition, epoch) = (*partition, ledger.state.leader_epoch);
            let is_due = !ledger.is_clean() && tiering.needs_reclaim(partition, epoch);
            is_due.then_some(LeaderHold { partition, epoch, least: epoch.next() })
        });
        let holds = Vec::from_iter(holds);
        if !holds.is_empty() {
            self.counters.count(Path::Reclaim);
            let request = Request::Metadata(Command::Tiering(TieringCommand::Hold(holds)));
            let event = Event::Request(Ticket(TICKETS | self.events), request);
            self.deliver(self.plan.brokers[0], ShardId(0), event);
        }
    }
}
