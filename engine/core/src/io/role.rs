//! The role of a replica, as other machines and metrics see it.

use crate::id::LeaderEpoch;
use crate::metadata::record::BrokerId;

/// The role of this broker's replica of a partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Role {
    /// The partition has no leader, is offline or not hosted, or the broker is not registered.
    #[default]
    None,
    /// It leads, and serves.
    Leader {
        /// The leader epoch.
        epoch: LeaderEpoch,
    },
    /// It leads, but serves nobody until it has compared its log with the object store.
    Held {
        /// The leader epoch.
        epoch: LeaderEpoch,
    },
    /// It follows.
    Follower {
        /// The leader.
        leader: BrokerId,
        /// The leader epoch.
        epoch: LeaderEpoch,
    },
}

impl Role {
    /// The epoch of a leader, whether it serves or is held.
    #[must_use]
    pub fn led_epoch(self) -> Option<LeaderEpoch> {
        match self {
            Role::Leader { epoch } | Role::Held { epoch } => Some(epoch),
            Role::None | Role::Follower { .. } => None,
        }
    }
}

/// A leader's view of its replicas, for metrics. All zero for other roles.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReplicaCounts {
    /// The assigned replicas, including `adding`.
    pub replicas: u16,
    /// The replicas that a reassignment adds.
    pub adding: u16,
    /// The size of the ISR.
    pub isr: u16,
    /// `min.insync.replicas`, or `replicas` if that is less.
    pub min_isr: u16,
    /// The offsets by which the slowest follower is behind the log end.
    pub max_lag: u64,
}

impl ReplicaCounts {
    /// The counts of a sole replica.
    pub const SOLE: ReplicaCounts =
        ReplicaCounts { replicas: 1, adding: 0, isr: 1, min_isr: 1, max_lag: 0 };
}
