//! The roles of a shard's replicas.

#![allow(unused_variables, dead_code)]

use crate::id::{Offset, TopicPartition};
use crate::io::context::Context;
use crate::partition::Partitions;
use crate::replica::Role;
use crate::storage::LogSlot;

impl Partitions {
    /// The role of this shard's replica of a partition.
    pub(crate) fn role(&self, partition: TopicPartition) -> Role {
        let log = self.slot(partition).and_then(|slot| self.storage.log(slot).ok());
        log.map_or(Role::None, |log| Role::Leader { epoch: log.leader_epoch() })
    }

    /// A follower has learnt its leader's high watermark.
    pub(crate) fn follow_high_watermark(
        &mut self,
        slot: LogSlot,
        leaders: Offset,
        cx: &mut Context<'_>,
    ) {
    }
}
