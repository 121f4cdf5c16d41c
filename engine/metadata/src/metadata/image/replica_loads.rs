//! The replicas that each broker is assigned, and the memory that they need.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::id::PartitionIndex;
use crate::metadata::image::topic::Topic;
use crate::metadata::record::BrokerId;

/// Replicas of one broker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReplicaLoad {
    /// Their number.
    pub replicas: u64,
    /// The other replicas of their partitions. Any election may make those followers of the broker.
    pub followers: u64,
}

impl ReplicaLoad {
    /// Bytes of an idle replica.
    pub const REPLICA_BYTES: u64 = 10 << 10;
    /// Bytes of a partition in two fetch sessions of a follower: a broken connection may hold one.
    pub const FOLLOWER_BYTES: u64 = 2 << 10;

    /// One replica of a partition that has so many.
    #[must_use]
    pub fn of_one(factor: usize) -> ReplicaLoad {
        ReplicaLoad { replicas: 1, followers: factor.saturating_sub(1) as u64 }
    }

    /// The part of `replica.memory.bytes` that the replicas take.
    #[must_use]
    pub fn bytes(self) -> u64 {
        self.replicas * ReplicaLoad::REPLICA_BYTES + self.followers * ReplicaLoad::FOLLOWER_BYTES
    }
}

/// The loads of the brokers that have replicas.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ReplicaLoads(Arc<BTreeMap<BrokerId, ReplicaLoad>>);

impl ReplicaLoads {
    pub(super) fn of(&self, broker: BrokerId) -> ReplicaLoad {
        self.0.get(&broker).copied().unwrap_or_default()
    }

    /// Counts new replicas of a partition in place of those that `topic` still has, if any.
    pub(super) fn assign(&mut self, topic: &Topic, index: PartitionIndex, new: &[BrokerId]) {
        let old = topic.partition(index).map_or(&[][..], |state| state.replicas);
        let loads = Arc::make_mut(&mut self.0);
        for broker in new {
            let load = loads.entry(*broker).or_default();
            load.replicas += 1;
            load.followers += ReplicaLoad::of_one(new.len()).followers;
        }
        for broker in old {
            let load = loads.get_mut(broker).expect("every replica is counted");
            load.replicas -= 1;
            load.followers -= ReplicaLoad::of_one(old.len()).followers;
            if load.replicas == 0 {
                loads.remove(broker);
            }
        }
    }
}
