//! The broker's registration, heartbeats, fencing and shutdown in a cluster.
//!
//! - `membership`: registration and heartbeats; `leaving`: the handover before a stop
//! - `admission`: the reasons not to join a cluster, or to leave it
//! - `backups`: the brokers that cannot save their partitions
//! - `watch`: each shard's own disk; `health`: all shards, and whether to ask for fencing
//! - `links`: the brokers that this one cannot fetch from
//! - `pings`, `effort`: the speed of its peers and of its disks, by which slow brokers are found
//! - `directories`: the directory of each replica; `survey`: one pass over all replicas
//! - `log_ends`: the reports by which the controller elects where no replica has stayed in sync
//! - `report`: the loads and disks, for the autopilot

mod admission;
mod backups;
mod directories;
mod effort;
mod health;
mod leaving;
mod links;
mod log_ends;
mod membership;
mod pings;
mod report;
mod survey;
#[cfg(test)]
pub(crate) mod tests;
mod walk;
mod watch;

use std::collections::BTreeSet;
use std::mem;
use std::sync::Arc;

use crate::autopilot::report::Report;
use crate::autopilot::slow::{Effort, Timings};
use crate::finding::Finding;
use crate::id::{CallId, EffectId, Instant, ShardId, Ticket, TopicPartition};
use crate::io::context::Context;
use crate::io::effect::{FileAction, Notice};
use crate::io::event::{Health, Outcome};
use crate::io::fitness::Fitness;
use crate::io::lifecycle::{ClusterFailure, DiskState, LifecycleMessage};
use crate::io::log_end::LogEnd;
use crate::io::message::{Answer, METADATA_SHARD, Message};
use crate::io::notice::ClusterNotice;
use crate::io::notice::lifecycle::LifecycleNotice;
use crate::io::peer::{Channel, PeerFailure, PeerRequest, PeerResponse};
use crate::io::request::Reply;
use crate::io::setup::ShardSetup;
use crate::metadata::image::Address;
use crate::metadata::record::DirectoryId;
use crate::metadata::{Command, Image};
use crate::observer::Observer;
use crate::partition::Partitions;
use crate::settings::cluster::reports_log_ends;
use directories::Directories;
use health::ShardHealth;
use links::Links;
use log_ends::LogEnds;
use membership::{Membership, View};
use pings::Pings;
use report::Outgoing;

pub(crate) use log_ends::find_log_ends;
pub(crate) use watch::Watch;

/// Declined partitions that a heartbeat lists. A broker with more declines all leaderships.
const MAX_DECLINED: usize = 1_000;

/// An action that one of the machines requests.
#[derive(Debug)]
enum Action {
    /// Replace the registration file with this text.
    Store(String),
    /// Send a request to a controller, with this timeout in milliseconds.
    Send(Address, u64, PeerRequest),
    /// This controller may no longer be the active one.
    Suspect(Address),
    /// Send a message to every shard.
    Broadcast(Message),
    /// Ask a shard for the state of its disk.
    Probe(ShardId),
    /// Tell the controller the directories of these replicas.
    Assign(Vec<(TopicPartition, DirectoryId)>),
    Notice(LifecycleNotice),
}

/// The output of one step of the machines.
#[derive(Debug, Default)]
struct Step {
    now: Instant,
    actions: Vec<Action>,
    /// When the next step is needed, if nothing happens before.
    wake: Option<Instant>,
}

impl Step {
    fn at(now: Instant) -> Step {
        Step { now, ..Step::default() }
    }

    /// Whether `deadline` has passed. If not, it gets a step.
    fn is_due(&mut self, deadline: Instant) -> bool {
        if deadline > self.now {
            self.wake_at(deadline);
        }
        deadline <= self.now
    }

    fn wake_at(&mut self, at: Instant) {
        self.wake = Some(self.wake.map_or(at, |wake| wake.min(at)));
    }

    fn notice(&mut self, notice: LifecycleNotice) {
        self.actions.push(Action::Notice(notice));
    }
}

/// The machines on shard 0, and the effects that they wait for.
#[derive(Debug)]
pub(crate) struct Lifecycle {
    membership: Membership,
    health: ShardHealth,
    links: Links,
    pings: Pings,
    /// The latest of each shard.
    efforts: Vec<Effort>,
    /// The partitions that another replica should lead.
    declined: BTreeSet<TopicPartition>,
    replica_memory: Option<u64>,
    has_backups: bool,
    directories: Directories,
    log_ends: LogEnds,
    report: Outgoing,
    request: Option<EffectId>,
    write: Option<EffectId>,
    call: Option<CallId>,
    /// Those of [`Event::Leave`](crate::io::event::Event::Leave).
    tickets: Vec<Ticket>,
    /// Actions that events have caused since the last step, and the next deadline.
    step: Step,
}

impl Lifecycle {
    /// `None` on a single node, and on other shards than 0.
    pub(crate) fn new(setup: &ShardSetup) -> Option<Lifecycle> {
        let membership = setup.membership.as_ref().filter(|_| setup.id == METADATA_SHARD)?;
        let settings = setup.limits.cluster.as_ref().expect("only a cluster has members");
        let (directories, lost) = (setup.directories.clone(), setup.lost.clone());
        let (min_isr, recovered) = (setup.defaults.min_isr, Some(setup.placement()));
        Some(Lifecycle {
            membership: Membership::new(
                setup.broker,
                settings,
                membership,
                directories,
                min_isr.is_some(),
            ),
            health: ShardHealth::new(settings, setup.shards),
            links: Links::new(settings),
            pings: Pings::new(settings),
            efforts: vec![Effort::default(); usize::from(setup.shards)],
            declined: BTreeSet::new(),
            replica_memory: setup.limits.cluster.as_ref()?.replica_memory,
            has_backups: setup.limits.remote.is_some_and(|it| it.backup_interval_ms.is_some()),
            directories: Directories::new(membership, lost, min_isr, recovered),
            log_ends: LogEnds::default(),
            report: Outgoing::default(),
            request: None,
            write: None,
            call: None,
            tickets: Vec::new(),
            step: Step { wake: Some(Instant::default()), ..Step::default() },
        })
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        let probes = self.links.next_deadline().into_iter().chain(self.pings.next_deadline());
        probes.filter(|_| !self.membership.has_left()).chain(self.step.wake).min()
    }

    pub(crate) fn links(&self) -> &Links {
        &self.links
    }

    pub(crate) fn links_mut(&mut self) -> &mut Links {
        &mut self.links
    }

    pub(crate) fn pings(&self) -> &Pings {
        &self.pings
    }

    pub(crate) fn pings_mut(&mut self) -> &mut Pings {
        &mut self.pings
    }

    pub(crate) fn on_effort(&mut self, from: ShardId, effort: Effort) {
        self.efforts[usize::from(from.0)] = effort;
    }

    /// The measurements for a heartbeat. Shard 0 is probed only here, for the next one.
    fn timings(&mut self, cx: &mut Context<'_>) -> Timings {
        if !self.pings.start(cx) {
            return Timings::default();
        }
        cx.send(METADATA_SHARD, Message::Lifecycle(LifecycleMessage::Probe));
        let effort = self.efforts.iter().copied().reduce(Effort::and);
        Timings { delays: self.pings.delays(), effort }
    }

    pub(crate) fn decline(&mut self, partition: TopicPartition, is_declined: bool) {
        match is_declined {
            true => self.declined.insert(partition),
            false => self.declined.remove(&partition),
        };
    }

    /// The report for the next heartbeat. Forgets declined replicas that have left the broker.
    fn fitness(&mut self, cx: &Context<'_>) -> Fitness {
        let (image, broker) = (cx.placement.image(), cx.placement.broker());
        let checked = self.declined.iter().take(MAX_DECLINED + 1);
        let (mut declined, gone): (BTreeSet<_>, BTreeSet<_>) = checked.partition(|one| {
            image.partition(**one).is_some_and(|state| state.replicas.contains(&broker))
        });
        gone.into_iter().for_each(|partition| self.decline(partition, false));
        let declines_all = declined.len() > MAX_DECLINED;
        if declines_all {
            declined.clear();
        }
        let replica_memory = self.replica_memory;
        Fitness { declined, declines_all, replica_memory, ..self.links.report() }
    }

    /// `replica.memory.bytes`
    pub(crate) fn replica_memory(&self) -> Option<u64> {
        self.replica_memory
    }

    /// The fault of a cluster in which this broker makes backups, and others cannot.
    pub(crate) fn backup_finding(&self, image: &Image) -> Option<Finding> {
        backups::finding(self.has_backups, image)
    }

    /// Why the process must end, once the leaderships have been handed over.
    pub(crate) fn failure(&self) -> Option<&ClusterFailure> {
        self.membership.failure().filter(|_| self.membership.has_left())
    }

    pub(crate) fn awaits_peer(&self, id: EffectId) -> bool {
        self.request == Some(id)
    }

    pub(crate) fn awaits_file(&self, id: EffectId) -> bool {
        self.write == Some(id)
    }

    pub(crate) fn awaits(&self, call: CallId) -> bool {
        self.call == Some(call)
    }

    pub(crate) fn on_peer(&mut self, result: Result<PeerResponse, PeerFailure>, now: Instant) {
        (self.request, self.step.now) = (None, now);
        if let Ok(PeerResponse::Heartbeat(reply)) = &result {
            self.log_ends.on_reply(reply.activation);
            self.report.on_reply(reply.activation);
        }
        self.membership.on_response(result, &mut self.step);
    }

    pub(crate) fn on_file(&mut self, outcome: &Outcome, now: Instant) {
        self.write = None;
        self.membership.on_stored(outcome, now);
    }

    pub(crate) fn on_answer(&mut self, answer: Answer, now: Instant) {
        let Answer::Metadata(result) = answer else { panic!("the channel answers {answer:?}") };
        (self.call, self.step.now) = (None, now);
        let result = result.map(drop).map_err(|error| format!("{error:?}"));
        self.directories.on_assigned(result, &mut self.step);
        // The answer may come after this turn's step.
        self.step.wake_at(now);
    }

    pub(crate) fn on_log_ends(&mut self, found: Vec<LogEnd>, now: Instant) {
        self.log_ends.on_found(found, now);
        self.step.wake_at(now);
    }

    /// A heartbeat takes it to the controller at once.
    pub(crate) fn send_report(
        &mut self,
        report: Arc<Report>,
        current_until: Instant,
        now: Instant,
    ) {
        self.report.replace(report, current_until);
        self.step.wake_at(now);
    }

    pub(crate) fn on_report(&mut self, from: ShardId, state: DiskState, now: Instant) {
        if self.health.on_report(from, state) {
            self.step.wake_at(now);
        }
    }

    pub(crate) fn on_partition(&mut self, partition: TopicPartition, health: Health, now: Instant) {
        if health == Health::Offline {
            self.membership.note_damage();
        }
        self.directories.on_partition(partition, health);
        self.step.wake_at(now);
    }

    /// See [`Directories::prefer`].
    pub(crate) fn prefer(&mut self, partition: TopicPartition, directory: DirectoryId) {
        self.directories.prefer(partition, directory);
    }

    /// These directories get new replicas only if no other can.
    pub(crate) fn set_crowded(&mut self, crowded: Vec<DirectoryId>) {
        self.directories.set_crowded(crowded);
    }

    pub(crate) fn leave(&mut self, ticket: Ticket, now: Instant) {
        self.tickets.push(ticket);
        self.membership.leave(now);
    }

    /// Sends nothing more.
    pub(crate) fn stop(&mut self) {
        self.membership.stop();
    }

    /// Runs at the end of every turn. Every shard has applied `image`.
    pub(crate) fn advance(
        &mut self,
        image: &Arc<Image>,
        observer: &mut Observer,
        partitions: &Partitions,
        cx: &mut Context<'_>,
    ) {
        let actions = mem::take(&mut self.step.actions);
        let mut step = Step { actions, ..Step::at(cx.now.instant) };
        let anchoring = observer.anchoring_mut();
        if anchoring.unwritten().is_some_and(|anchors| self.membership.store_anchors(anchors)) {
            anchoring.on_written();
            step.wake_at(step.now);
        }
        if !self.membership.has_left() {
            self.decide(image, observer, partitions, cx, &mut step);
            self.links.advance(cx);
            self.pings.advance(cx);
        }
        if self.membership.has_left() {
            if !self.tickets.is_empty() && self.membership.store_before_stop(&mut step) {
                self.tickets.drain(..).for_each(|ticket| cx.reply(ticket, Reply::Stopped));
            }
            step.wake = None;
        }
        for action in mem::take(&mut step.actions) {
            // Messages to this shard arrive after this step, and may give the next one work.
            if matches!(action, Action::Broadcast(_) | Action::Assign(_) | Action::Suspect(_)) {
                step.wake_at(step.now);
            }
            self.perform(action, observer, cx);
        }
        self.step = step;
    }

    fn decide(
        &mut self,
        image: &Arc<Image>,
        observer: &Observer,
        partitions: &Partitions,
        cx: &Context<'_>,
        step: &mut Step,
    ) {
        let Lifecycle { membership, health, directories, .. } = self;
        let states = partitions.storage().directories();
        directories.note_health(states, health.full_shards(), &cx.placement);
        if membership.is_announced() {
            directories.advance(image, &cx.placement, step);
            let (broker, shards) = (cx.placement.broker(), cx.placement.shards().len());
            if image.broker(broker).is_some_and(reports_log_ends) {
                self.log_ends.advance(image, broker, shards, step);
            }
        }
        if !directories.failed().is_empty() {
            membership.note_damage();
        }
        let has_directories = image.broker(cx.placement.broker());
        let has_directories = has_directories.is_some_and(|own| !own.directories.is_empty());
        let has_failed =
            states[0] == Health::Offline || (!has_directories && !directories.failed().is_empty());
        let is_dispensable = directories.is_dispensable().filter(|_| membership.has_served());
        let failure = match observer.failure() {
            _ if partitions.online(TopicPartition::METADATA).is_none() => {
                Some(ClusterFailure::MetadataOffline)
            }
            failure => failure.cloned().map(ClusterFailure::Observer),
        };
        let view = View {
            image,
            offset: observer.metadata_offset(),
            is_caught_up: observer.is_caught_up(),
            controller: observer.heartbeat_target(image),
            failure,
            is_unfit: health.advance(has_failed, is_dispensable, step).is_some(),
            is_placed: directories.is_placed(),
            log_ends: self.log_ends.unsent(),
            has_report: self.report.is_due(step.now),
            failed: directories.failed(),
            cordoned: directories.cordoned(),
        };
        let was_announced = membership.is_announced();
        membership.advance(&view, step);
        if membership.is_announced() != was_announced {
            directories.start_over();
            self.log_ends.start_over();
            self.report.start_over();
        }
    }

    fn perform(&mut self, action: Action, observer: &mut Observer, cx: &mut Context<'_>) {
        match action {
            Action::Store(text) => {
                let id = *self.write.insert(cx.next_effect());
                cx.file(id, FileAction::WriteRegistration(text.into()));
            }
            Action::Send(to, timeout_ms, mut request) => {
                if let PeerRequest::Heartbeat(heartbeat) = &mut request {
                    heartbeat.fitness = self.fitness(cx);
                    heartbeat.report = self.report.send(cx.now.instant);
                    heartbeat.timings = self.timings(cx);
                    self.log_ends.on_sent(&heartbeat.log_ends);
                }
                self.request = Some(cx.send_to_peer(Channel::Heartbeat, to, timeout_ms, request));
            }
            Action::Suspect(controller) => observer.suspect(&controller),
            Action::Broadcast(message) => {
                cx.placement.shards().for_each(|shard| cx.send(shard, message.clone()));
            }
            Action::Probe(shard) => cx.send(shard, Message::Lifecycle(LifecycleMessage::Probe)),
            Action::Assign(replicas) => {
                let named = replicas.into_iter().map(|(partition, id)| (partition, Some(id)));
                let call = *self.call.insert(cx.next_call());
                cx.send_command(call, Command::AssignDirectories(named.collect()));
            }
            Action::Notice(notice) => cx.notice(Notice::Cluster(ClusterNotice::Lifecycle(notice))),
        }
    }
}
