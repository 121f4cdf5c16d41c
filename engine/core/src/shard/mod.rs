//! A shard: one core's share of the broker, as a state machine. `step` takes one event, and
//! `end_of_turn` commits what has happened since the last one; both only fill [`Effects`].
//!
//! It consists of machines that know nothing of each other but what is below them, and routes
//! events and messages to them: the [`Home`] of its connections, the [`Partitions`] placed on it
//! with their storage, the [`Coordinators`] of groups, and on shard 0 the [`ActiveController`] and
//! the [`Publisher`]. They talk in messages, which are queued even within one shard.

mod apply;
mod balance;
mod changes;
mod disk_balance;
mod disk_reports;
mod findings;
mod gatekeeper;
mod handover;
pub mod holdings;
pub mod label;
mod leadership;
mod lifecycle;
mod messages;
mod moves;
mod news;
pub mod observer;
mod peers;
mod pressure;
pub mod registration;
mod reporter;
mod roles;
mod takeover;
#[cfg(test)]
mod tests;
mod timers;
mod users;

use std::collections::VecDeque;

use crate::channel::ControllerChannel;
use crate::controller::ActiveController;
use crate::coordinate::{Coordinators, DeadLetterWriter, HighWatermarks, Persister, Verifier};
use crate::delivery::Delivery;
use crate::group::GroupCoordinator;
use crate::home::Home;
use crate::id::{Now, ShardId};
use crate::io::context::Names;
use crate::io::effect::Effects;
use crate::io::event::Event;
use crate::io::gates::Gates;
use crate::io::message::Message;
use crate::io::request::Request;
use crate::io::setup::ShardSetup;
use crate::lanes::Lanes;
use crate::lifecycle::{Lifecycle, Watch};
use crate::observer::Observer;
use crate::partition::Partitions;
use crate::placement::planner::Planner;
use crate::publisher::Publisher;
use crate::repair::Repairs;
use crate::scrub::Scrubber;
use crate::sealing::Sealer;
use crate::shard::apply::Applying;
use crate::shard::disk_reports::DiskReports;
use crate::shard::handover::Handovers;
use crate::shard::registration::Registering;
use crate::shard::reporter::Reporter;
use crate::shard::takeover::Takeovers;
use crate::share::state::StateCoordinator;
use crate::tiering::Tierer;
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
    share_states: Coordinators<StateCoordinator>,
    persister: Persister,
    delivery: Delivery,
    verifier: Verifier,
    high_watermarks: HighWatermarks,
    dead_letters: DeadLetterWriter,
    scrubber: Scrubber,
    sealer: Sealer,
    tierer: Tierer,
    /// On shard 0.
    controller: Option<ActiveController>,
    /// On shard 0.
    publisher: Option<Publisher>,
    /// On shard 0.
    planner: Option<Planner>,
    lanes: Lanes,
    repairs: Repairs,
    /// On shard 0 of a broker in a cluster, as are the next two.
    observer: Option<Observer>,
    channel: Option<ControllerChannel>,
    lifecycle: Option<Lifecycle>,
    watch: Option<Watch>,
    is_clustered: bool,
    applying: Applying,
    handovers: Handovers,
    takeovers: Takeovers,
    gates: Gates,
    registering: Registering,
    disk_reports: DiskReports,
    disks: disk_balance::Disks,
    reporter: Reporter,
    names: Names,
    /// What the shard's machines say to each other. Empty between steps.
    own: VecDeque<Message>,
}

impl Shard {
    /// A shard with its partitions; call [`start`](Self::start) before the first event.
    #[must_use]
    pub fn new(setup: ShardSetup) -> Shard {
        let (mut partitions, disks) = (Partitions::new(&setup), disk_balance::Disks::new(&setup));
        let (placement, controller) = (setup.placement(), ActiveController::new(&setup));
        let disk_reports = DiskReports::new(placement.shards_of(setup.directory()).collect());
        let (publisher, applying) = (Publisher::new(&setup), Applying::new(&setup));
        let (lanes, observer) = (Lanes::new(&setup), Observer::new(&setup));
        let (channel, lifecycle) = (ControllerChannel::new(&setup), Lifecycle::new(&setup));
        let (watch, is_clustered) = (Watch::new(&setup), setup.limits.cluster.is_some());
        setup.partitions.into_iter().for_each(|adopted| partitions.adopt(adopted));
        let (shards, cluster) = (setup.shards, setup.limits.cluster);
        let state = setup.limits.groups.share.state;
        let dead_letters =
            DeadLetterWriter::new(setup.limits.groups.share.clone(), cluster.clone());
        Shard {
            id: setup.id,
            start: setup.start,
            home: Home::new(shards, cluster.is_some()),
            partitions,
            share_states: Coordinators::new(state, cluster.clone(), &setup.image),
            persister: Persister::new(cluster.clone()),
            delivery: Delivery::new(setup.limits.groups.share.clone()),
            groups: Coordinators::new(setup.limits.groups, cluster.clone(), &setup.image),
            transactions: Coordinators::new(
                setup.limits.transactions,
                cluster.clone(),
                &setup.image,
            ),
            high_watermarks: HighWatermarks::new(cluster.clone()),
            dead_letters,
            repairs: Repairs::new(cluster.clone()),
            verifier: Verifier::new(cluster),
            scrubber: Scrubber::default(),
            sealer: Sealer::default(),
            tierer: Tierer::new(setup.limits.remote),
            controller,
            publisher,
            planner: (setup.id == ShardId(0)).then(|| Planner::new(shards)),
            lanes,
            observer,
            channel,
            lifecycle,
            watch,
            is_clustered,
            applying,
            handovers: Handovers::new(setup.id, &placement),
            takeovers: Takeovers::default(),
            gates: Gates::default(),
            registering: Registering::new(setup.is_fenced, setup.registration),
            disk_reports,
            disks,
            reporter: Reporter::default(),
            names: Names::default(),
            own: VecDeque::new(),
        }
    }

    /// Wants what must happen before and beside the first request: journal files formatted, the
    /// broker registered. Requests must wait until [`standing`](Self::standing) allows them.
    pub fn start(&mut self, now: Now, effects: &mut Effects) {
        self.within(now, effects, |shard, cx| {
            shard.apply_limits(cx);
            shard.handovers.follow_pins(cx);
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
            event if shard.repairs.awaits(&event) => {
                shard.repairs.on_event(event, &mut shard.partitions, cx)
            }
            event if shard.partitions.awaits_remote(&event) => {
                shard.partitions.on_remote_event(event, cx)
            }
            event if shard.tierer.awaits(&event) => {
                shard.tierer.on_event(event, &mut shard.partitions, cx);
            }
            Event::Request(ticket, Request::Survey(from)) if !shard.tierer.is_idle() => {
                cx.reply(ticket, shard.tierer.survey(from, &shard.partitions, cx));
            }
            Event::Request(ticket, Request::ClusterFacts) => shard.report_facts(ticket, cx),
            Event::Request(ticket, Request::HighWatermarks(leader, questions)) => {
                shard.high_watermarks.on_request(ticket, leader, questions, cx);
            }
            Event::Request(ticket, request) => {
                assert!(!cx.is_fenced, "a request has come before the broker is registered");
                shard.watch.iter_mut().for_each(Watch::count_request);
                shard.partitions.note_presence(&request, cx);
                shard.home.on_request(ticket, request, &shard.partitions, cx);
            }
            Event::Cancel(ticket) => {
                shard.high_watermarks.cancel(ticket);
                shard.home.cancel(ticket, cx);
            }
            Event::Expire(ticket) => shard.home.collect_produce(ticket, cx),
            Event::Message(from, message) => shard.on_message(from, message, cx),
            Event::Done(id, outcome) => shard.on_done(id, outcome, cx),
            Event::Finished(id, finished) => shard.on_finished(id, finished, cx),
            Event::Peer(id, result) => shard.on_peer(id, result, cx),
            Event::Stored(id, result) if shard.lanes.awaits_store(id) => {
                shard.lanes.on_stored(id, result, &mut shard.partitions, cx);
            }
            // Its machine waits no more.
            Event::Stored(..) => {}
            Event::DiskFree(bytes) => shard.partitions.storage_mut().on_disk_free(bytes, cx),
            Event::FileSystem(found) => shard.reporter.on_file_system(found, cx),
            Event::MemoryFree(bytes) => shard.partitions.storage_mut().on_memory_free(bytes),
            Event::Usage(usage) => balance::report(*usage, &mut shard.partitions, cx),
            Event::Spare(offer) => {
                if let Some(slot) = shard.partitions.slot(offer.segment.partition) {
                    shard.partitions.storage_mut().offer_spare(slot, offer);
                }
            }
            Event::Recycled(segment) => {
                if let Some(slot) = shard.partitions.slot(segment.partition) {
                    shard.partitions.storage_mut().note_recycled(slot, segment, cx.now.instant);
                }
            }
            Event::Tick => shard.on_tick(cx),
            Event::Leave(ticket) => shard.on_leave(ticket, cx),
            Event::Stop(ticket) => shard.on_stop(ticket, cx),
        });
    }

    /// Closes a turn: builds the commit, starts what has become due, wakes readers.
    pub fn end_of_turn(&mut self, now: Now, effects: &mut Effects) {
        if self.observer.is_some() {
            self.within(now, effects, Shard::advance_observer);
        }
        if !self.delivery.is_idle() {
            // First, so that a coordinator on this shard gets its writes into this turn's commit.
            self.within(now, effects, |shard, cx| {
                shard.delivery.end_of_turn(&shard.partitions, cx)
            });
        }
        self.within(now, effects, |shard, cx| {
            shard.check_departure();
            shard.partitions.end_of_turn(cx);
            shard.scrubber.end_of_turn(shard.partitions.storage_mut(), cx);
            shard.disk_reports.end_of_turn(shard.partitions.storage(), cx);
            shard.reporter.follow_settings(cx);
        });
        self.tierer.end_of_turn(&self.partitions, now.instant);
        self.end_handover_turn(now, effects);
        if self.is_clustered {
            // Apart, so that these see the messages that the partitions have just sent.
            self.within(now, effects, |shard, cx| {
                shard.lanes.end_of_turn(&mut shard.partitions, cx);
                shard.advance_lifecycle(cx);
            });
        }
        if self.channel.is_some() {
            self.within(now, effects, Shard::advance_channel);
        }
    }
}
