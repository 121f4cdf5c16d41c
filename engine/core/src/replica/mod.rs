//! The replication rules of one partition.

use crate::id::LeaderEpoch;
use crate::metadata::record::BrokerId;

/// The role of this broker's replica of a partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Role {
    /// The partition has no leader, is offline or not hosted, or the broker is not registered.
    #[default]
    None,
    /// It leads.
    Leader {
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
