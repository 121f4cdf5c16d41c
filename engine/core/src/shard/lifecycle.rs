//! Connects the broker's lifecycle in a cluster to the rest of a shard.

use crate::id::{ShardId, Ticket, TopicPartition};
use crate::io::context::Context;
use crate::io::lifecycle::LifecycleMessage;
use crate::io::message::Message;
use crate::io::request::Reply;
use crate::lifecycle::{Lifecycle, find_log_ends};
use crate::metadata::record::BrokerId;
use crate::observer::Observer;
use crate::shard::Shard;

impl Shard {
    /// The lifecycle, for an event that only shard 0 of a cluster's broker gets.
    fn lifecycle(&mut self) -> &mut Lifecycle {
        self.lifecycle.as_mut().expect("shard 0 of a broker in a cluster")
    }

    pub(super) fn on_lifecycle_message(
        &mut self,
        from: ShardId,
        message: LifecycleMessage,
        cx: &mut Context<'_>,
    ) {
        let now = cx.now.instant;
        match message {
            LifecycleMessage::Probe => {
                if let Some(watch) = &mut self.watch {
                    let is_catching_up = self.lanes.is_catching_up();
                    watch.on_probe(self.partitions.storage(), is_catching_up, cx);
                }
            }
            LifecycleMessage::Effort(effort) => self.lifecycle().on_effort(from, effort),
            LifecycleMessage::Report(state) => self.lifecycle().on_report(from, state, now),
            LifecycleMessage::Partition(partition, health) => {
                self.lifecycle().on_partition(partition, health, now);
            }
            LifecycleMessage::Prefer(partition, directory) => {
                let id = cx.placement.directories()[usize::from(directory.0)];
                self.lifecycle.iter_mut().for_each(|lifecycle| lifecycle.prefer(partition, id));
            }
            LifecycleMessage::FindLogEnds(wanted) => {
                let found = find_log_ends(&wanted, &self.partitions);
                cx.send(from, Message::Lifecycle(LifecycleMessage::LogEnds(found)));
            }
            LifecycleMessage::LogEnds(found) => self.lifecycle().on_log_ends(found, now),
            LifecycleMessage::Unfenced => self.registering.serve(),
        }
    }

    /// A single node has no other replica that could lead.
    pub(super) fn on_declined(&mut self, partition: TopicPartition, is_declined: bool) {
        if let Some(lifecycle) = &mut self.lifecycle {
            lifecycle.decline(partition, is_declined);
        }
    }

    pub(super) fn on_overdue(&mut self, leader: BrokerId, shard: ShardId, is_overdue: bool) {
        self.lifecycle().links_mut().set_overdue(leader, shard, is_overdue);
    }

    /// Runs at the end of every turn, also of one that a deadline has caused.
    pub(super) fn advance_lifecycle(&mut self, cx: &mut Context<'_>) {
        if let Some(watch) = &mut self.watch {
            watch.end_of_turn(self.partitions.storage(), cx);
        }
        let Some(lifecycle) = &mut self.lifecycle else { return };
        let image = self.publisher.as_ref().expect("shard 0 publishes").applied();
        let observer = self.observer.as_mut().expect("shard 0 follows the metadata");
        lifecycle.advance(image, observer, &self.partitions, cx);
        if let Some(failure) = lifecycle.failure() {
            self.registering.exclude(failure);
        }
    }

    pub(super) fn on_leave(&mut self, ticket: Ticket, cx: &mut Context<'_>) {
        match &mut self.lifecycle {
            Some(lifecycle) => lifecycle.leave(ticket, cx.now.instant),
            None => cx.reply(ticket, Reply::Stopped),
        }
    }

    /// Tells each machine that the shard stops.
    pub(super) fn on_stop(&mut self, ticket: Ticket, cx: &mut Context<'_>) {
        self.lanes.stop();
        self.lifecycle.iter_mut().for_each(Lifecycle::stop);
        self.observer.iter_mut().for_each(Observer::stop);
        self.channel.iter_mut().for_each(|channel| channel.stop(cx));
        self.transactions.end_timers();
        self.verifier.stop();
        self.sealer.stop();
        self.reporter.stop();
        self.tierer.stop();
        self.delivery.stop(cx);
        self.persister.stop(cx);
        self.home.stop();
        self.partitions.storage_mut().stop(ticket);
    }
}
