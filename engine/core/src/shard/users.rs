//! The machines of a shard that use a log: when they let it go to another shard, and the state that
//! they send along.

use crate::autopilot::gauge::Gauge;
use crate::coordinate::{Coordinators, HandedCoordinator, Verifier};
use crate::delivery::Delivery;
use crate::group::GroupCoordinator;
use crate::id::{ShardId, TopicPartition};
use crate::io::context::Context;
use crate::io::handover::Baggage;
use crate::lanes::Lanes;
use crate::partition::Partitions;
use crate::replica::Replica;
use crate::shard::Shard;
use crate::share::state::StateCoordinator;
use crate::storage::LogSlot;
use crate::transaction::TransactionCoordinator;

/// Those machines, apart from the partitions.
#[derive(Debug)]
pub(super) struct Users<'a> {
    pub(super) groups: &'a mut Coordinators<GroupCoordinator>,
    pub(super) transactions: &'a mut Coordinators<TransactionCoordinator>,
    pub(super) share_states: &'a mut Coordinators<StateCoordinator>,
    pub(super) delivery: &'a mut Delivery,
    pub(super) verifier: &'a Verifier,
    pub(super) lanes: &'a Lanes,
}

/// The contents of a log's [`Baggage`].
#[derive(Debug)]
struct States {
    leader: Replica,
    gauge: Gauge,
    groups: Option<HandedCoordinator<GroupCoordinator>>,
    transactions: Option<HandedCoordinator<TransactionCoordinator>>,
    share_states: Option<HandedCoordinator<StateCoordinator>>,
}

impl Users<'_> {
    /// Whether a log's coordinator is being loaded, which may take long.
    pub(super) fn is_loading(&self, slot: LogSlot) -> bool {
        self.groups.is_loading(slot)
            || self.transactions.is_loading(slot)
            || self.share_states.is_loading(slot)
    }

    pub(super) fn is_coordinating(&self, slot: LogSlot) -> bool {
        self.groups.is_busy(slot)
            || self.transactions.is_busy(slot)
            || self.share_states.is_busy(slot)
    }

    /// Gives up their state of a drained log. Share-partitions go ahead of it.
    pub(super) fn hand_over(
        &mut self,
        (partition, slot): (TopicPartition, LogSlot),
        to: ShardId,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) -> Baggage {
        self.delivery.hand_over(partition, to, cx);
        Baggage::pack(States {
            leader: partitions.take_leader(slot),
            gauge: *partitions.storage_mut().gauge_mut(slot),
            groups: self.groups.hand_over(slot),
            transactions: self.transactions.hand_over(slot),
            share_states: self.share_states.hand_over(slot),
        })
    }
}

impl Shard {
    /// Serves the log that the storage has received, with the state that has come with it.
    pub(super) fn unpack(&mut self, slot: LogSlot, baggage: Baggage, cx: &Context<'_>) {
        let States { leader, gauge, groups, transactions, share_states } = baggage.unpack();
        *self.partitions.storage_mut().gauge_mut(slot) = gauge;
        self.partitions.serve_received(slot, leader);
        self.groups.receive(slot, groups, cx);
        self.transactions.receive(slot, transactions, cx);
        self.share_states.receive(slot, share_states, cx);
    }
}
