//! A coordinator lives for one leader epoch of its partition: it loads when this broker becomes the
//! leader, and unloads when the epoch ends.

use crate::coordinate::load::Loading;
use crate::coordinate::{Coordinator, Coordinators, Host, Place, Refusal, Stage, refuse};
use crate::id::{LeaderEpoch, TopicPartition};
use crate::io::context::Context;
use crate::partition::Partitions;
use crate::replica::Role;
use crate::storage::LogSlot;

/// The slot and leader epoch of a partition that this shard leads.
pub(super) fn leading(
    partition: TopicPartition,
    partitions: &Partitions,
) -> Option<(LogSlot, LeaderEpoch)> {
    let Role::Leader { epoch } = partitions.role(partition) else { return None };
    Some((partitions.online(partition)?, epoch))
}

impl<C: Coordinator> Coordinators<C> {
    /// Loads the coordinators of this topic's partitions although nobody has asked them: they may
    /// have something to do that a restart has interrupted. One loads after another.
    pub(crate) fn begin_all(&mut self, topic: &str, partitions: &Partitions, cx: &Context<'_>) {
        let topic = self.image.topic(topic).cloned();
        for partition in topic.into_iter().flat_map(|topic| topic.partitions_from(0)) {
            self.begin_one(partition, partitions, cx);
        }
    }

    /// The same for one partition, if this shard leads it and it has no coordinator.
    pub(crate) fn begin_one(
        &mut self,
        of: TopicPartition,
        partitions: &Partitions,
        cx: &Context<'_>,
    ) {
        if let Some((slot, epoch)) = leading(of, partitions)
            && !self.hosts.contains_key(&slot)
        {
            self.begin(slot, (of, epoch), cx);
        }
    }

    /// A partition has come from another shard.
    pub(crate) fn take_over(&mut self, cx: &Context<'_>) {
        self.learn_published(cx);
    }

    pub(super) fn begin(
        &mut self,
        slot: LogSlot,
        (partition, epoch): (TopicPartition, LeaderEpoch),
        cx: &Context<'_>,
    ) {
        self.learn_published(cx);
        let mut host = Host::<C>::new(partition, &self.settings, self.place(epoch));
        host.coordinator.learn(&self.image);
        host.stage = Stage::Loading(Loading::default());
        self.hosts.insert(slot, host);
        self.go_on_later(cx.now, slot);
    }

    pub(super) fn place(&self, epoch: LeaderEpoch) -> Place {
        Place { epoch, is_in_cluster: self.cluster.is_some() }
    }

    /// Takes the shard's image if it is newer than those that requests have brought.
    pub(super) fn learn_published(&mut self, cx: &Context<'_>) {
        if cx.placement.image().version() > self.image.version() {
            self.image = cx.placement.image().clone();
        }
    }

    /// A partition of their topic may have another role or leader epoch. A single node loads on
    /// demand instead.
    pub(crate) fn follow_role(
        &mut self,
        partition: TopicPartition,
        partitions: &Partitions,
        cx: &mut Context<'_>,
    ) {
        self.unload_if_deposed(partition, partitions, cx);
        // A repair announces the role again.
        if let Some(slot) = partitions.slot(partition) {
            self.retry_ms.remove(&slot);
        }
        let has_failed = |slot: &LogSlot| {
            self.hosts.get(slot).is_some_and(|host| matches!(host.stage, Stage::Failed(_)))
        };
        if let Some(slot) = partitions.slot(partition).filter(has_failed)
            && let Some((_, epoch)) = leading(partition, partitions)
            && !self.is_over
        {
            self.unload(slot, cx);
            self.begin(slot, (partition, epoch), cx);
        }
        if self.cluster.is_some() && !self.is_over {
            self.begin_one(partition, partitions, cx);
        }
    }

    pub(super) fn unload_if_deposed(
        &mut self,
        partition: TopicPartition,
        partitions: &Partitions,
        cx: &mut Context<'_>,
    ) {
        let Some(slot) = partitions.slot(partition) else { return };
        let epoch = leading(partition, partitions).map(|(_, epoch)| epoch);
        if self.hosts.get(&slot).is_some_and(|host| Some(host.epoch) != epoch) {
            self.unload(slot, cx);
        }
    }

    /// Drops a partition's coordinator and its calls. Requests that wait get NOT_COORDINATOR.
    pub(crate) fn unload(&mut self, slot: LogSlot, cx: &mut Context<'_>) {
        let Some(host) = self.hosts.remove(&slot) else { return };
        self.retry_ms.remove(&slot);
        self.deadlines.retain(|(_, other)| *other != slot);
        self.unfinished.retain(|other| *other != slot);
        self.due.take_if(|_| self.unfinished.is_empty());
        self.abandon_calls(slot, cx);
        if !host.writes.is_empty() {
            *self.orphaned_writes.entry(slot).or_default() += host.writes.len();
        }
        let waiting = self.backlog.take(slot);
        for call in host.askers.into_values().map(|(call, _)| call).chain(waiting) {
            refuse::<C>(call, Refusal::NotHere, cx);
        }
    }
}
