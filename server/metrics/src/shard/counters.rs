//! All counters of one shard.

use std::cell::RefCell;
use std::rc::Rc;

use corelog_core::io::effect::Notice;
use corelog_core::io::notice::ClusterNotice;
use corelog_core::io::notice::lane::LaneNotice;
use corelog_core::io::notice::repair::RepairNotice;
use corelog_core::io::notice::replica::ReplicaNotice;
use corelog_drive::ShardHandle;

use super::clients::ClientCounters;
use super::topics::TopicCounters;
use crate::clients::Roster;
use crate::monitor::Totals;
use crate::shares::GroupTotals;
use crate::usage::Marker;

/// Shared by the connections of a shard.
pub struct ShardCounters {
    pub(super) shard: ShardHandle,
    pub(super) totals: RefCell<Totals>,
    pub(super) topics: RefCell<TopicCounters>,
    pub(super) marker: Marker,
    pub(super) clients: RefCell<ClientCounters>,
    pub(super) roster: RefCell<Roster>,
}

impl ShardCounters {
    pub fn new(shard: ShardHandle, max_share_groups: usize) -> Rc<ShardCounters> {
        let (topics, marker, clients, roster) = Default::default();
        let shares = GroupTotals::new(max_share_groups);
        let totals = RefCell::new(Totals { shares, ..Totals::default() });
        Rc::new(ShardCounters { shard, totals, topics, marker, clients, roster })
    }

    /// Notes what the core tells once, and cannot be asked for.
    pub fn notice(&self, notice: &Notice) {
        let mut totals = self.totals.borrow_mut();
        match notice {
            Notice::DiskFull(_) => totals.full_directory = Some(self.shard.directory().0.into()),
            Notice::DiskFreed { .. } => totals.full_directory = None,
            Notice::Rebalanced(..) => totals.rebalances += 1,
            Notice::Balanced(plan) => {
                let (logs, connections) = plan.counts();
                totals.balanced_logs += logs;
                totals.balanced_connections += connections;
            }
            Notice::Damaged(..) => totals.damaged_batches += 1,
            Notice::Cluster(ClusterNotice::Lane(LaneNotice::Kept(..))) => {
                totals.committed_truncations += 1
            }
            Notice::LateTransaction(_) => totals.late_transactions += 1,
            Notice::Repair(
                _,
                RepairNotice::Patched(..) | RepairNotice::Copied(..) | RepairNotice::Rebuilt,
            ) => totals.repairs += 1,
            Notice::Repair(_, RepairNotice::Skipped(..)) => totals.skips += 1,
            Notice::Cluster(ClusterNotice::Replica(notice)) => {
                count_isr_change(&mut totals, notice)
            }
            _ => {}
        }
    }
}

fn count_isr_change(totals: &mut Totals, notice: &ReplicaNotice) {
    match notice {
        ReplicaNotice::IsrShrunk { .. } => totals.isr_shrinks += 1,
        ReplicaNotice::IsrExpanded { .. } => totals.isr_expansions += 1,
        ReplicaNotice::IsrChangeFailed { .. } => totals.failed_isr_updates += 1,
        ReplicaNotice::MoreIsrChanges { shrinks, expansions, failures } => {
            totals.isr_shrinks += shrinks;
            totals.isr_expansions += expansions;
            totals.failed_isr_updates += failures;
        }
    }
}
