//! A shard: one core's share of the broker, as a state machine. `step` takes one event, and
//! `end_of_turn` commits what has happened since the last one; both only fill [`Effects`].
//!
//! It consists of machines that know nothing of each other but what is below them, and routes
//! events and messages to them: the [`Home`] of its connections, the [`Partitions`] placed on it
//! with their storage, the [`Coordinators`] of groups, and on shard 0 the [`ActiveController`] and
//! the [`Publisher`]. They talk in messages, which are queued even within one shard.

mod apply;
mod changes;
mod disk_reports;
pub mod holdings;
pub mod label;
mod news;
mod pressure;
pub mod registration;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::mem;

use crate::controller::ActiveController;
use crate::coordinate::Coordinators;
use crate::group::GroupCoordinator;
use crate::home::Home;
use crate::id::{Instant, Now, Offset, ShardId, TopicPartition};
use crate::io::context::{Context, Names};
use crate::io::effect::Effects;
use crate::io::event::Event;
use crate::io::message::{Message, OwnerCall, Pressure};
use crate::io::setup::ShardSetup;
use crate::partition::Partitions;
use crate::publisher::Publisher;
use crate::shard::apply::Applying;
use crate::shard::disk_reports::DiskReports;
use crate::shard::pressure::FullShards;
use crate::shard::registration::Registering;
use crate::transaction::TransactionCoordinator;

/// One core's share of the broker.
#[derive(Debug)]
pub struct Shard {
    id: ShardId,
    start: u32,
    home: Home,
    partitions: Partitions,
    groups: Coordinators<GroupCoordinator>,
    transactions: Coordinators<TransactionCoordinator>,
    /// On shard 0.
    controller: Option<ActiveController>,
    /// On shard 0.
    publisher: Option<Publisher>,
    applying: Applying,
    registering: Registering,
    disk_reports: DiskReports,
    full_shards: FullShards,
    names: Names,
    /// What the shard's machines say to each other. Empty between steps.
    own: VecDeque<Message>,
}

impl Shard {
    /// A shard with its partitions; call [`start`](Self::start) before the first event.
    #[must_use]
    pub fn new(setup: ShardSetup) -> Shard {
        let mut partitions = Partitions::new(&setup);
        let (placement, controller) = (setup.placement(), ActiveController::new(&setup));
        let disk_reports = DiskReports::new(placement.shards_of(setup.directory()).collect());
        let (publisher, applying) = (Publisher::new(&setup), Applying::new(&setup));
        setup.partitions.into_iter().for_each(|adopted| partitions.adopt(adopted));
        let shards = setup.shards;
        Shard {
            id: setup.id,
            start: setup.start,
            home: Home::new(shards),
            partitions,
            groups: Coordinators::new(setup.limits.groups, &setup.image),
            transactions: Coordinators::new(setup.limits.transactions, &setup.image),
            controller,
            publisher,
            applying,
            registering: Registering::new(setup.is_fenced, setup.registration),
            disk_reports,
            full_shards: FullShards::new(shards),
            names: Names::default(),
            own: VecDeque::new(),
        }
    }

    /// Wants what must happen before and beside the first request: journal files formatted, the
    /// broker registered. Requests must wait until [`standing`](Self::standing) allows them.
    pub fn start(&mut self, now: Now, effects: &mut Effects) {
        self.within(now, effects, |shard, cx| {
            shard.apply_limits(cx);
            shard.partitions.storage_mut().make_journal(cx);
            shard.start_registration(cx);
            shard.controller.iter_mut().for_each(|controller| controller.start(cx));
        });
    }

    /// Which shard this is.
    #[must_use]
    pub fn id(&self) -> ShardId {
        self.id
    }

    /// Takes in one event.
    pub fn step(&mut self, now: Now, event: Event, effects: &mut Effects) {
        self.within(now, effects, |shard, cx| match event {
            Event::Request(ticket, request) => {
                assert!(!cx.is_fenced, "a request has come before the broker is registered");
                shard.home.on_request(ticket, request, shard.partitions.storage(), cx);
            }
            Event::Cancel(ticket) => shard.home.cancel(ticket, cx),
            Event::Message(from, message) => shard.on_message(from, message, cx),
            Event::Done(id, outcome) => shard.on_done(id, outcome, cx),
            Event::Finished(id, finished) => shard.on_finished(id, finished, cx),
            Event::DiskFree(bytes) => shard.partitions.storage_mut().on_disk_free(bytes, cx),
            Event::MemoryFree(bytes) => shard.partitions.storage_mut().on_memory_free(bytes),
            Event::Tick => shard.on_tick(cx),
            Event::Stop(ticket) => {
                shard.transactions.end_timers();
                shard.partitions.storage_mut().stop(ticket);
            }
        });
    }

    /// Closes a turn: builds the commit, starts what has become due, wakes readers.
    pub fn end_of_turn(&mut self, now: Now, effects: &mut Effects) {
        self.within(now, effects, |shard, cx| {
            shard.partitions.end_of_turn(cx);
            shard.full_shards.end_of_turn(shard.partitions.storage(), cx);
            shard.disk_reports.end_of_turn(shard.partitions.storage(), cx);
        });
    }

    /// Acts, and then takes in what the shard has said to itself, in order.
    fn within(
        &mut self,
        now: Now,
        effects: &mut Effects,
        act: impl FnOnce(&mut Shard, &mut Context<'_>),
    ) {
        let (own, names) = (mem::take(&mut self.own), self.names);
        let placement = self.partitions.placement().clone();
        let (shard, is_fenced) = (self.id, self.registering.is_fenced());
        let cx = &mut Context { shard, placement, is_fenced, now, fx: effects, own, names };
        act(self, cx);
        while self.route_next(cx) {}
        (self.own, self.names) = (mem::take(&mut cx.own), cx.names);
    }

    /// Takes in the next thing that one part of the shard has for another; whether there was any.
    fn route_next(&mut self, cx: &mut Context<'_>) -> bool {
        if let Some(news) = self.partitions.next_news(cx) {
            self.on_news(news, cx);
        } else if let Some(message) = cx.own.pop_front() {
            self.on_message(self.id, message, cx);
        } else {
            return false;
        }
        true
    }

    /// When [`Event::Tick`] is wanted.
    #[must_use]
    pub fn next_deadline(&self) -> Option<Instant> {
        let parts = [
            self.home.next_deadline(),
            self.groups.next_deadline(),
            self.transactions.next_deadline(),
            self.partitions.next_deadline(),
            self.applying.next_deadline(),
            self.registering.next_deadline(),
            self.controller.as_ref().and_then(ActiveController::next_deadline),
            self.disk_reports.next_deadline(),
        ];
        parts.into_iter().flatten().min()
    }

    fn on_message(&mut self, from: ShardId, message: Message, cx: &mut Context<'_>) {
        let storage = self.partitions.storage_mut();
        match message {
            Message::Call(id, call) => self.partitions.on_call(OwnerCall { from, id }, call, cx),
            Message::Answer(id, answer) if self.groups.awaits(id) => {
                self.groups.on_answer(id, answer, &mut self.partitions, cx);
            }
            Message::Answer(id, answer) if self.transactions.awaits(id) => {
                self.transactions.on_answer(id, answer, &mut self.partitions, cx);
            }
            Message::Answer(id, answer) if storage.awaits(id) => {
                if let Some(stays) = storage.on_assigned(&answer, cx) {
                    self.take_over(stays, cx);
                }
            }
            Message::Answer(id, answer) if self.registering.awaits(id) => {
                self.registering.on_answer(answer, cx);
            }
            Message::Answer(id, answer) => self.home.on_answer(from, id, answer, cx),
            Message::Wake(id) => self.home.on_wake(id, cx),
            Message::Cancel(id) => self.on_cancel(OwnerCall { from, id }, cx),
            Message::Publish(delta) => {
                if self.applying.push(delta) {
                    self.apply_piece(cx);
                }
            }
            Message::Applied(version) => self.on_applied(from, version, cx),
            Message::Registered => self.on_registered(cx),
            Message::DirectoryOffline => self.on_directory_offline(from, cx),
            Message::ShardOffline => self.on_shard_offline(from, cx),
            Message::Move(partition, step) => storage.on_move_step((from, partition), step, cx),
            Message::MoveDone(result) => storage.on_move_done(result, cx),
            Message::Pressure(pressure) => self.full_shards.on_pressure(from, pressure),
            Message::Disk(intake) => self.on_intake(from, intake, cx),
            Message::Weigh => disk_reports::weigh(from, storage, cx),
            Message::Weighed(topics) => self.disk_reports.on_weighed(topics, storage, cx),
            Message::Command(id, command) => {
                let (controller, call) = (self.controller.as_mut(), OwnerCall { from, id });
                if let Some(controller) = controller {
                    controller.on_command(call, command, cx);
                }
            }
            Message::Group(id, call) => {
                let (partition, image, request) = (call.partition, call.image, call.request);
                let call = OwnerCall { from, id };
                let to = (partition, image);
                self.groups.on_request(call, to, request, &mut self.partitions, cx);
            }
            Message::Transaction(id, call) => {
                let (to, request) = ((call.partition, call.image), call.request);
                let call = OwnerCall { from, id };
                self.transactions.on_request(call, to, request, &mut self.partitions, cx);
            }
        }
    }

    /// Nobody waits for a call any more. What it appends is appended all the same, and what has
    /// begun to change the metadata, or groups, does.
    fn on_cancel(&mut self, call: OwnerCall, cx: &mut Context<'_>) {
        self.partitions.on_cancel(call, cx);
        if let Some(controller) = &mut self.controller {
            controller.on_cancel(call, cx);
        }
        self.groups.on_cancel(call, cx);
        self.transactions.on_cancel(call, cx);
    }

    fn on_tick(&mut self, cx: &mut Context<'_>) {
        self.home.on_tick(cx);
        self.partitions.on_tick(cx);
        self.groups.on_tick(&mut self.partitions, cx);
        self.transactions.on_tick(&mut self.partitions, cx);
        self.apply_piece(cx);
        self.registering.on_tick(self.partitions.storage().is_out_of_space(), cx);
        if let Some(controller) = &mut self.controller
            && controller.next_deadline().is_some_and(|due| due <= cx.now.instant)
        {
            controller.snapshot_if_due(&mut self.partitions, cx);
        }
        self.disk_reports.tell_operator(self.partitions.storage(), cx);
    }

    /// Ends the process unless what must hold between any two events does, sums over all partitions
    /// included. For tests: it looks at every partition.
    pub fn check(&self) {
        self.partitions.check_all();
        self.groups.check_all();
        self.transactions.check_all();
    }

    /// Whether requests that bring bytes are welcome, whichever shard they are for.
    #[must_use]
    pub fn pressure(&self) -> Pressure {
        self.full_shards.pressure(self.partitions.storage())
    }

    /// The offset behind what consumers may read; for tests and metrics.
    #[must_use]
    pub fn high_watermark(&self, partition: TopicPartition) -> Option<Offset> {
        self.partitions.high_watermark(partition)
    }

    /// Whether it should hear soon of free disk and memory, although nothing else happens.
    #[must_use]
    pub fn wants_measures(&self) -> bool {
        // With several directories, placement must know that an idle one has become full.
        self.partitions.storage().wants_measures()
            || self.partitions.placement().directories().len() > 1
    }
}
