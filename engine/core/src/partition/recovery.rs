//! Held leaders. The leader of a tiered partition that may lack committed records serves nobody
//! until it has compared its log with the store. The metadata decide who is held.

use crate::id::{LeaderEpoch, TopicPartition};
use crate::io::context::Context;
use crate::io::message::{METADATA_SHARD, Message};
use crate::io::peer::IsrChange;
use crate::io::request::{Acks, Append};
use crate::metadata::Command;
use crate::metadata::record::LeaderRecovery;
use crate::metadata::tiering::{LeaderHold, TieringCommand};
use crate::partition::Partitions;
use crate::replica::Role;

impl Partitions {
    /// Asks the controller to release a held leader, which then gets a new epoch. The request may
    /// be lost, so the caller repeats it.
    pub(crate) fn release_leader(&self, partition: TopicPartition, cx: &mut Context<'_>) {
        let Role::Held { epoch } = self.role(partition) else { return };
        let Some(state) = self.placement.image().partition(partition) else { return };
        if !self.replication.is_clustered() {
            return send(TieringCommand::Release(partition, epoch), cx);
        }
        let change = IsrChange {
            partition,
            leader_epoch: epoch,
            partition_epoch: state.epochs.partition,
            isr: vec![(self.placement.broker(), cx.broker_epoch)],
            recovery: LeaderRecovery::Recovered,
        };
        cx.send(METADATA_SHARD, Message::AlterIsr(vec![change]));
    }

    /// Asks likewise for an epoch of at least `least`, in which the leader stays held.
    pub(crate) fn raise_epoch(
        &self,
        partition: TopicPartition,
        least: LeaderEpoch,
        cx: &mut Context<'_>,
    ) {
        if let Role::Held { epoch } = self.role(partition) {
            send(TieringCommand::Hold(vec![LeaderHold { partition, epoch, least }]), cx);
        }
    }
}

fn send(command: TieringCommand, cx: &mut Context<'_>) {
    let call = cx.next_call();
    cx.send_command(call, Command::Tiering(command));
}

/// A transaction marker that a held leader takes. No follower fetches from that leader, so the
/// marker is acknowledged when it is durable.
pub(crate) fn marker(append: Append) -> Append {
    assert!(append.header.is_control(), "a held leader takes only markers");
    Append { acks: Acks::Leader, ..append }
}

/// Whether [`marker`] has made this append. Other markers have `acks=all`.
pub(super) fn is_marker(append: &Append) -> bool {
    append.acks == Acks::Leader && append.header.is_control() && !append.precondition.is_mirrored()
}
