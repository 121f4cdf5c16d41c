//! The roles of a shard's replicas, for tests and the simulator.

use crate::id::TopicPartition;
use crate::metadata::record::BrokerId;
use crate::replica::Role;
use crate::shard::Shard;

impl Shard {
    /// The role of this shard's replica of a partition.
    #[must_use]
    pub fn role(&self, partition: TopicPartition) -> Role {
        self.partitions.role(partition)
    }

    /// The replicas that the leader's high watermark waits for; `None` unless this shard leads.
    #[must_use]
    pub fn maximal_isr(&self, partition: TopicPartition) -> Option<Vec<BrokerId>> {
        self.partitions.maximal_isr(partition)
    }
}
