//! The replication rules of one partition, as a pure machine.
//!
//! - `leader`: the high watermark and the ISR; `progress`: a leader's knowledge of one follower
//! - `presence`: the time of each follower's last fetch, of any partition
//! - `view`: the inputs of every decision
//! - `report`: the log lines about ISR changes

mod leader;
mod presence;
mod progress;
mod report;
#[cfg(test)]
mod tests;
mod view;

use crate::id::{LeaderEpoch, Offset};
use crate::metadata::record::BrokerId;

pub use crate::io::role::{ReplicaCounts, Role};
pub(crate) use leader::Leader;
pub(crate) use presence::Presence;
pub(crate) use progress::FollowerFetch;
pub(crate) use report::IsrReport;
pub(crate) use view::View;

/// A role with its state.
#[derive(Debug, Default)]
pub(crate) enum Replica {
    /// Neither leads nor follows.
    #[default]
    Idle,
    /// Leads, and is the only replica.
    Sole(LeaderEpoch),
    /// Leads other replicas.
    Leader(Box<Leader>),
    /// Is the leader, but has no followers and no clients yet.
    Held(LeaderEpoch),
    /// Follows.
    Follower {
        leader: BrokerId,
        epoch: LeaderEpoch,
        /// The highest high watermark that the leader has reported in this epoch.
        leaders_high: Offset,
    },
}

impl Replica {
    pub(crate) fn role(&self) -> Role {
        match *self {
            Replica::Idle => Role::None,
            Replica::Sole(epoch) => Role::Leader { epoch },
            Replica::Leader(ref leader) => Role::Leader { epoch: leader.epoch() },
            Replica::Held(epoch) => Role::Held { epoch },
            Replica::Follower { leader, epoch, .. } => Role::Follower { leader, epoch },
        }
    }

    pub(crate) fn leads(&self) -> bool {
        matches!(self, Replica::Sole(_) | Replica::Leader(_))
    }

    pub(crate) fn is_held(&self) -> bool {
        matches!(self, Replica::Held(_))
    }

    pub(crate) fn leader_mut(&mut self) -> Option<&mut Leader> {
        if let Replica::Leader(leader) = self { Some(leader) } else { None }
    }

    pub(crate) fn follows(&self) -> bool {
        matches!(self, Replica::Follower { .. })
    }

    /// The high watermark that the replicas' progress allows; never below the current one.
    pub(crate) fn high_watermark(&self, view: &View<'_>) -> Offset {
        match self {
            Replica::Idle | Replica::Held(_) | Replica::Sole(_) => view.high,
            Replica::Leader(leader) => leader.high_watermark(view),
            Replica::Follower { leaders_high, .. } => {
                view.durable.min(*leaders_high).max(view.high)
            }
        }
    }

    pub(crate) fn counts(&self, view: &View<'_>) -> ReplicaCounts {
        match self {
            Replica::Idle | Replica::Held(_) | Replica::Follower { .. } => ReplicaCounts::default(),
            Replica::Sole(_) => ReplicaCounts::SOLE,
            Replica::Leader(leader) => leader.counts(view),
        }
    }
}
