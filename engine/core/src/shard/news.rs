//! What partitions tell, and what effects and jobs have come to, goes to whoever waits for it.

use std::mem;

use crate::id::{EffectId, Now};
use crate::io::context::Context;
use crate::io::effect::Effects;
use crate::io::event::Outcome;
use crate::io::job::Finished;
use crate::io::request::Reply;
use crate::partition::{PartitionNews, Waiter};
use crate::shard::Shard;
use crate::storage::LogSlot;

impl Shard {
    /// Acts, and then takes in what the shard has said to itself, in order.
    pub(super) fn within(
        &mut self,
        now: Now,
        effects: &mut Effects,
        act: impl FnOnce(&mut Shard, &mut Context<'_>),
    ) {
        let (own, gates) = (mem::take(&mut self.own), mem::take(&mut self.gates));
        let (placement, names) = (self.partitions.placement().clone(), self.names);
        let (shard, is_fenced) = (self.id, self.registering.is_fenced());
        let (broker_epoch, fx) = (self.registering.broker_epoch(), effects);
        let cx =
            &mut Context { shard, placement, is_fenced, broker_epoch, now, fx, own, gates, names };
        act(self, cx);
        while self.route_next(cx) {}
        (self.own, self.gates) = (mem::take(&mut cx.own), mem::take(&mut cx.gates));
        self.names = cx.names;
    }

    /// Takes in the next thing that one part of the shard has for another; whether there was any.
    fn route_next(&mut self, cx: &mut Context<'_>) -> bool {
        if let Some(news) = self.partitions.next_news(cx) {
            self.on_news(news, cx);
        } else if let Some((partition, outlook)) = self.repairs.next_blocked() {
            self.lanes.on_repair_blocked(partition, outlook, &mut self.partitions, cx);
        } else if let Some(message) = cx.own.pop_front() {
            self.on_message(self.id, message, cx);
        } else {
            return false;
        }
        true
    }

    pub(super) fn on_news(&mut self, news: PartitionNews, cx: &mut Context<'_>) {
        match news {
            PartitionNews::Decided(Waiter::Controller, result) => {
                if let Some(observer) = &mut self.observer {
                    observer.on_appended(result, cx);
                } else if let (Some(controller), Some(publisher)) =
                    (&mut self.controller, &mut self.publisher)
                {
                    if let Some((delta, defaults)) = controller.on_batch(result, cx) {
                        publisher.publish(&delta, &defaults, cx);
                    }
                    controller.snapshot_if_due(&mut self.partitions, cx);
                }
            }
            PartitionNews::Decided(Waiter::Coordinator { slot, number }, result) => {
                match self.groups.has(slot) {
                    true => self.groups.on_batch(slot, number, result, &mut self.partitions, cx),
                    false if self.share_states.has(slot) => {
                        self.share_states.on_batch(slot, number, result, &mut self.partitions, cx);
                    }
                    false => {
                        self.transactions.on_batch(slot, number, result, &mut self.partitions, cx);
                    }
                }
            }
            PartitionNews::Ended(slot, producer, end) => {
                self.groups.on_ended(slot, (producer, end), &mut self.partitions, cx);
            }
            PartitionNews::Decided(Waiter::Call { .. }, _) => {}
            PartitionNews::Reset(slot) => self.unload(slot, cx),
            PartitionNews::SetAside(partition) => self.delivery.forget_records(partition, cx),
            PartitionNews::Role(partition) => {
                self.lanes.on_role(partition, &mut self.partitions, cx);
                self.sealer.consider(partition, &self.partitions, cx.now.instant);
                self.tierer.consider(partition, &self.partitions, cx);
                self.follow_leadership(partition, cx);
                self.delivery.follow_role(partition, &self.partitions, cx);
                if let Some(watch) = &mut self.watch
                    && !self.lanes.revival().is_rebuilding(partition)
                {
                    watch.on_role(partition, &self.partitions, cx);
                }
            }
            PartitionNews::Restarted(partition, result) => {
                self.lanes.on_restarted(partition, result, &mut self.partitions, cx);
            }
            PartitionNews::Stopped(ticket) => {
                // Other shards may take longer; what a timer appended meanwhile would be flushed
                // by nobody.
                self.groups.end_timers();
                self.transactions.end_timers();
                self.share_states.end_timers();
                cx.reply(ticket, Reply::Stopped);
            }
        }
    }

    pub(super) fn on_done(&mut self, id: EffectId, outcome: Outcome, cx: &mut Context<'_>) {
        if let Some(outcome) = self.partitions.on_done(id, outcome, cx) {
            if self.delivery.awaits_file(id) {
                return self.delivery.on_done(id, outcome, &mut self.partitions, cx);
            }
            if self.scrubber.awaits(id) {
                if let Some(damaged) =
                    self.scrubber.on_done(id, outcome, self.partitions.storage_mut(), cx)
                {
                    self.repairs.on_damage(damaged, &self.partitions, cx);
                }
                return;
            }
            if let Some(snapshots) = self.controller.as_mut().and_then(|one| one.snapshots(id)) {
                return snapshots.on_written(&outcome, &mut self.partitions, cx);
            }
            if let Some(observer) = self.observer.as_mut().filter(|one| one.awaits_effect(id)) {
                return observer.on_done(&outcome, &mut self.partitions, cx);
            }
            if let Some(lifecycle) = self.lifecycle.as_mut().filter(|one| one.awaits_file(id)) {
                return lifecycle.on_file(&outcome, cx.now.instant);
            }
            if self.lanes.revival().awaits(id) {
                return self.lanes.revival_mut().on_moved((id, outcome), &mut self.partitions, cx);
            }
            match self.groups.label(id) {
                Some(_) => self.groups.on_done(id, outcome, &mut self.partitions, cx),
                None if self.share_states.label(id).is_some() => {
                    self.share_states.on_done(id, outcome, &mut self.partitions, cx);
                }
                None => self.transactions.on_done(id, outcome, &mut self.partitions, cx),
            }
        }
    }

    /// What coordinators know of a partition counts no more.
    pub(super) fn unload(&mut self, slot: LogSlot, cx: &mut Context<'_>) {
        self.groups.unload(slot, cx);
        self.transactions.unload(slot, cx);
        self.share_states.unload(slot, cx);
    }

    pub(super) fn on_finished(&mut self, id: EffectId, finished: Finished, cx: &mut Context<'_>) {
        if let (Some(observer), Some(publisher)) = (&mut self.observer, &mut self.publisher)
            && observer.awaits_effect(id)
        {
            return observer.on_finished(finished, &self.partitions, publisher, cx);
        }
        match finished {
            Finished::Found(found) => self.partitions.on_match(id, found, cx),
            Finished::Decided(decided, defaults) => {
                if let Some(controller) = &mut self.controller {
                    controller.on_decided(id, decided, defaults, &mut self.partitions, cx);
                }
            }
            Finished::Snapshot(encoded) => {
                if let Some(snapshots) = self.controller.as_mut().and_then(|one| one.snapshots(id))
                {
                    snapshots.on_encoded(encoded, &self.partitions, cx);
                }
            }
            Finished::Cleaned(worked) => self.partitions.on_worked(id, *worked, cx),
            Finished::DeadLetters(batch) => self.dead_letters.on_built(id, batch, cx),
            Finished::Copied(copied) => self.partitions.on_copied(id, copied),
            finished => self.groups.on_finished(id, finished, &mut self.partitions, cx),
        }
    }
}
