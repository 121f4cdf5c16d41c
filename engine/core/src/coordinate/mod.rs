//! Coordinators: each knows what the records of one partition say, decides requests from that, and
//! remembers by appending more records, like any other writer. In a cluster each begins when this
//! broker becomes its partition's leader. On a single node one of groups begins with the first
//! request to its partition, and one of transactions with its shard.
//!
//! - `coordinator`: what one is to its shard; `groups`, `transactions` and `share_states` are
//!   the kinds
//! - `leadership`: when one is loaded and unloaded
//! - `handover`: how one goes to another shard
//! - `load`: how one comes to know its records
//! - `backlog`: requests that wait for that
//! - `replication`: batches that wait for the in-sync replicas
//! - `timers`: when each has something to do
//! - `elsewhere`: what they want of others
//! - `markers`: for the leaders of a transaction's partitions
//! - `verify`: a leader's `question` to a coordinator about a client's `write`
//! - `persister`: a shard's requests to share coordinators
//! - `high_watermarks`: those of other brokers' partitions, for the lag of share groups
//! - `dead_letters`: the records that share groups have given up, for their topics
//! - `outbox`: requests to other brokers, for all from `markers` on

mod backlog;
mod coordinator;
mod dead_letters;
mod delayed_letters;
mod elsewhere;
mod groups;
mod handover;
mod high_watermarks;
mod leadership;
mod load;
mod markers;
mod outbox;
mod persister;
mod question;
mod replication;
mod share_states;
mod timers;
mod transactions;
mod verify;
mod write;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use crate::group::coordinator::BatchNumber;
use crate::group::request::Asker;
use crate::id::{CallId, EffectId, Instant, LeaderEpoch, Now, ProducerId, TopicPartition};
use crate::io::context::Context;
use crate::io::effect::Notice;
use crate::io::job::{Finished, RunJob};
use crate::io::message::{Message, OwnerCall};
use crate::limits::Limit;
use crate::map::Map;
use crate::metadata::Image;
use crate::partition::{Partitions, Waiter};
use crate::record::TransactionEnd;
use crate::settings::cluster::ClusterSettings;
use crate::storage::LogSlot;
use backlog::Backlog;
use coordinator::append_of;
pub(crate) use coordinator::{Coordinator, NewBatch, Output, Place, Refusal};
pub(crate) use dead_letters::DeadLetterWriter;
use elsewhere::Asked;
pub(crate) use handover::HandedCoordinator;
pub(crate) use high_watermarks::HighWatermarks;
use leadership::leading;
use load::Loading;
use markers::Outgoing;
use outbox::Outbox;
pub(crate) use persister::Persister;
pub(crate) use verify::Verifier;
pub(crate) use write::{Write, Writers};

/// Timers that one turn attends to.
const TICKS: usize = 100;

/// Requests that have waited for a partition, of which one turn attends to so many.
const REQUESTS: usize = if cfg!(test) { 2 } else { 100 };

/// Milliseconds by which a timer is put off while its log takes no batch.
const LEAVING_MS: u64 = 10;

/// The coordinators of one kind on a shard.
#[derive(Debug)]
pub(crate) struct Coordinators<C: Coordinator> {
    settings: C::Settings,
    cluster: Option<Arc<ClusterSettings>>,
    hosts: Map<LogSlot, Host<C>>,
    /// The number of undecided batches of coordinators that have been unloaded.
    orphaned_writes: Map<LogSlot, usize>,
    /// The last wait of each partition whose loads keep failing.
    retry_ms: Map<LogSlot, u64>,
    /// Markers for other brokers.
    markers: Outbox<Outgoing>,
    /// What has come while partitions were loaded, and is not attended to yet.
    backlog: Backlog<C::Request>,
    /// Reads that load partitions.
    reads: Map<CallId, LogSlot>,
    /// What others have been asked for coordinators.
    asked: Map<CallId, Asked>,
    /// Bytes of files that load partitions, and jobs.
    pending: Map<EffectId, Pending>,
    next_asker: u64,
    /// Those that are loaded further, or have requests that have waited for that, in later turns.
    unfinished: VecDeque<LogSlot>,
    /// When those go on, if there are any.
    due: Option<Instant>,
    /// When coordinators have something to do, those of them that do.
    deadlines: BTreeSet<(Instant, LogSlot)>,
    /// The topics that there are, as far as anyone has told.
    image: Arc<Image>,
    is_over: bool,
}

/// What an effect or a job in flight is for.
#[derive(Clone, Copy, Debug)]
enum Pending {
    /// Bytes of a partition that is loaded.
    Load(LogSlot),
    /// A job of the coordinator of a partition.
    Job(LogSlot),
    /// Either, for a coordinator that has been unloaded since.
    Abandoned(LogSlot),
}

/// A coordinator, and who has asked it.
#[derive(Debug)]
struct Host<C> {
    partition: TopicPartition,
    epoch: LeaderEpoch,
    coordinator: C,
    stage: Stage,
    /// With the time of each request.
    askers: BTreeMap<Asker, (OwnerCall, Instant)>,
    /// Its undecided batches, with the times of their appends.
    writes: VecDeque<(BatchNumber, Instant)>,
    /// Whether a request has timed out since a batch was last decided.
    has_timed_out: bool,
    /// Where it is among the deadlines.
    deadline: Option<Instant>,
}

#[derive(Debug)]
enum Stage {
    /// Nobody has asked it.
    Fresh,
    Loading(Loading),
    Active,
    /// Its partition cannot be read; that is tried again from then on.
    Failed(Instant),
}

impl<C: Coordinator> Host<C> {
    fn new(partition: TopicPartition, settings: &C::Settings, place: Place) -> Host<C> {
        Host {
            partition,
            epoch: place.epoch,
            coordinator: C::new(settings, place),
            stage: Stage::Fresh,
            askers: BTreeMap::new(),
            writes: VecDeque::new(),
            has_timed_out: false,
            deadline: None,
        }
    }
}

impl<C: Coordinator> Coordinators<C> {
    pub(crate) fn new(
        settings: C::Settings,
        cluster: Option<Arc<ClusterSettings>>,
        image: &Arc<Image>,
    ) -> Coordinators<C> {
        Coordinators {
            settings,
            markers: Outbox::new(cluster.clone()),
            cluster,
            hosts: Map::default(),
            orphaned_writes: Map::default(),
            retry_ms: Map::default(),
            backlog: Backlog::default(),
            reads: Map::default(),
            asked: Map::default(),
            pending: Map::default(),
            unfinished: VecDeque::new(),
            due: None,
            next_asker: 0,
            deadlines: BTreeSet::new(),
            image: image.clone(),
            is_over: false,
        }
    }

    /// A request to the coordinator of a partition.
    pub(crate) fn on_request(
        &mut self,
        call: OwnerCall,
        (partition, image): (TopicPartition, Arc<Image>),
        request: C::Request,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        self.unload_if_deposed(partition, partitions, cx);
        let Some((slot, epoch)) = leading(partition, partitions) else {
            return refuse::<C>(call, Refusal::NotHere, cx);
        };
        if image.version() > self.image.version() {
            self.image = image;
        }
        let (place, settings) = (self.place(epoch), &self.settings);
        let host = self.hosts.entry(slot).or_insert_with(|| Host::new(partition, settings, place));
        if matches!(host.stage, Stage::Failed(until) if cx.now.instant >= until) {
            if let Some(at) = host.deadline {
                self.deadlines.remove(&(at, slot));
            }
            *host = Host::new(partition, settings, place);
        }
        host.coordinator.learn(&self.image);
        match &host.stage {
            Stage::Active if host.is_stuck() => refuse::<C>(call, Refusal::TimedOut, cx),
            Stage::Active if self.backlog.is_empty(slot) => {
                self.ask(slot, call, request, partitions, cx);
            }
            Stage::Failed(_) => refuse::<C>(call, Refusal::NotHere, cx),
            Stage::Active | Stage::Loading(_) => {
                self.postpone((slot, partition), call, request, cx)
            }
            Stage::Fresh => {
                host.stage = Stage::Loading(Loading::default());
                self.postpone((slot, partition), call, request, cx);
                self.load(slot, partitions, cx);
            }
        }
    }

    /// Has a request wait for its partition, if there is room for it.
    fn postpone(
        &mut self,
        (slot, partition): (LogSlot, TopicPartition),
        call: OwnerCall,
        request: C::Request,
        cx: &mut Context<'_>,
    ) {
        let bytes = C::weight(&request);
        if !self.backlog.push(slot, call, request, bytes) {
            cx.notice(Notice::LimitReached(partition, Limit::Backlog));
            refuse::<C>(call, Refusal::Loading, cx);
        }
    }

    /// Nobody waits for a request any more. One that the coordinator has goes on.
    pub(crate) fn on_cancel(&mut self, call: OwnerCall, cx: &mut Context<'_>) {
        if self.backlog.remove(call) {
            refuse::<C>(call, Refusal::Loading, cx);
        }
    }

    fn ask(
        &mut self,
        slot: LogSlot,
        call: OwnerCall,
        request: C::Request,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        self.next_asker += 1;
        let asker = Asker(self.next_asker);
        let Some(host) = self.hosts.get_mut(&slot) else { return };
        host.askers.insert(asker, (call, cx.now.instant));
        let output = host.coordinator.request(cx.now, asker, request);
        self.follow(slot, output, partitions, cx);
    }

    /// Sends what a coordinator answers, and appends what it wants to remember. It hears at once
    /// that a batch is refused, so that nothing it decides later is behind that in the log.
    fn follow(
        &mut self,
        slot: LogSlot,
        mut output: Output,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        while let Some(batch) = self.take_output(slot, output, cx) {
            let number = batch.number;
            let Some(host) = self.hosts.get_mut(&slot) else { return };
            let append = append_of(host.partition, &batch, cx.now.wall);
            let waiter = Waiter::Coordinator { slot, number };
            let Err(error) = append.and_then(|append| partitions.append(&append, waiter, cx))
            else {
                host.writes.push_back((number, cx.now.instant));
                break;
            };
            output = host.coordinator.failed(cx.now, number, &error);
        }
        if !self.is_over {
            self.note_deadline(slot);
        }
    }

    /// Sends what a coordinator answers; gives the batch that it wants to be appended.
    fn take_output(
        &mut self,
        slot: LogSlot,
        output: Output,
        cx: &mut Context<'_>,
    ) -> Option<NewBatch> {
        let host = self.hosts.get_mut(&slot)?;
        let limits = output.limits.into_iter().map(|one| Notice::LimitReached(host.partition, one));
        output.notices.into_iter().chain(limits).for_each(|notice| cx.notice(notice));
        for (asker, answer) in output.answers {
            if let Some((call, _)) = host.askers.remove(&asker) {
                cx.send(call.from, Message::Answer(call.id, answer));
            }
        }
        for job in output.jobs {
            let id = cx.next_effect();
            self.pending.insert(id, Pending::Job(slot));
            cx.fx.jobs.push(RunJob { id, job });
        }
        for markers in &output.markers {
            self.write_markers(slot, markers, cx);
        }
        if let Some(before) = output.prune {
            self.prune(slot, before, cx);
        }
        for request in output.persists {
            self.persist(slot, request, cx);
        }
        if output.wants_ids {
            self.ask_for_ids(slot, cx);
        }
        output.batch
    }

    /// A transaction has ended on a partition, durably. One that is still read will be told so by
    /// what is read.
    pub(crate) fn on_ended(
        &mut self,
        slot: LogSlot,
        (producer, end): (ProducerId, TransactionEnd),
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        let host = self.hosts.get_mut(&slot);
        let Some(host) = host.filter(|host| matches!(host.stage, Stage::Active)) else { return };
        let output = host.coordinator.transaction_ended(producer, end, cx.now);
        self.follow(slot, output, partitions, cx);
    }

    /// A job has ended.
    pub(crate) fn on_finished(
        &mut self,
        id: EffectId,
        finished: Finished,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        let Some(Pending::Job(slot)) = self.pending.remove(&id) else { return };
        let Some(host) = self.hosts.get_mut(&slot) else { return };
        let output = host.coordinator.finished(cx.now, finished);
        self.follow(slot, output, partitions, cx);
    }

    /// Topics are gone. Coordinators that are not loaded look when they are.
    pub(crate) fn topics_deleted(&mut self, image: &Arc<Image>, now: Now) {
        self.image = image.clone();
        let active = |(slot, host): (&LogSlot, &Host<C>)| {
            matches!(host.stage, Stage::Active).then_some(*slot)
        };
        for slot in self.hosts.iter().filter_map(active).collect::<Vec<_>>() {
            let Some(host) = self.hosts.get_mut(&slot) else { continue };
            host.coordinator.learn(image);
            host.coordinator.topics_deleted(now);
            self.note_deadline(slot);
        }
    }

    /// Lets coordinators do what is due; what is left is due in the next turn.
    pub(crate) fn on_tick(&mut self, partitions: &mut Partitions, cx: &mut Context<'_>) {
        for _ in 0..TICKS {
            let Some(&(at, slot)) = self.deadlines.first() else { break };
            if at > cx.now.instant {
                break;
            }
            self.deadlines.remove(&(at, slot));
            let Some(host) = self.hosts.get_mut(&slot) else { continue };
            host.deadline = None;
            match host.stage {
                Stage::Failed(_) => {
                    let place = (host.partition, host.epoch);
                    self.begin(slot, place, cx);
                }
                Stage::Fresh | Stage::Loading(_) => self.go_on_later(cx.now, slot),
                Stage::Active if partitions.storage().is_leaving(slot) => {
                    self.set_deadline(slot, Some(cx.now.instant.plus_ms(LEAVING_MS)));
                }
                Stage::Active => {
                    let output = host.coordinator.tick(cx.now);
                    self.time_out(slot, cx);
                    self.follow(slot, output, partitions, cx);
                }
            }
        }
        self.markers.on_tick(cx);
        self.take_marker_results(partitions, cx);
        self.go_on(partitions, cx);
    }

    /// Loads one partition further, or attends to what has waited for one.
    fn go_on(&mut self, partitions: &mut Partitions, cx: &mut Context<'_>) {
        let Some(slot) = self.unfinished.pop_front() else { return };
        let left = !self.unfinished.is_empty();
        self.due = left.then_some(cx.now.instant);
        match self.hosts.get(&slot).map(|host| &host.stage) {
            Some(Stage::Loading(_)) => self.load(slot, partitions, cx),
            Some(Stage::Active) => self.attend(slot, partitions, cx),
            Some(Stage::Fresh | Stage::Failed(_)) | None => {}
        }
    }

    /// Attends to requests that have waited for a partition to be loaded.
    fn attend(&mut self, slot: LogSlot, partitions: &mut Partitions, cx: &mut Context<'_>) {
        for _ in 0..REQUESTS {
            let Some((call, request)) = self.backlog.pop(slot) else { return };
            self.ask(slot, call, request, partitions, cx);
        }
        if !self.backlog.is_empty(slot) {
            self.go_on_later(cx.now, slot);
        }
    }

    /// This one goes on in another turn.
    fn go_on_later(&mut self, now: Now, slot: LogSlot) {
        self.unfinished.push_back(slot);
        self.due = Some(now.instant);
    }

    /// Whether a partition has one, or undecided batches of one.
    pub(crate) fn has(&self, slot: LogSlot) -> bool {
        self.hosts.contains_key(&slot) || self.orphaned_writes.contains_key(&slot)
    }

    /// What an effect or a job under way is for, in words, and the log that it is about.
    pub(crate) fn label(&self, id: EffectId) -> Option<(&'static str, LogSlot)> {
        self.pending.get(&id).map(|pending| match pending {
            Pending::Load(slot) => ("a coordinator's partition that is loaded", *slot),
            Pending::Job(slot) => ("a job of a coordinator", *slot),
            Pending::Abandoned(slot) => ("work for a coordinator that was unloaded", *slot),
        })
    }

    /// Panics unless the invariants of every loaded coordinator hold. For tests.
    pub(crate) fn check_all(&self) {
        let loaded = self.hosts.values().filter(|host| matches!(host.stage, Stage::Active));
        loaded.for_each(|host| host.coordinator.check_all());
    }

    /// What they hold for others now.
    pub(crate) fn held(&self) -> Held {
        let reads = self.reads.len() + self.asked.len();
        Held { reads, waiting: self.backlog.len(), effects: self.pending.len() }
    }
}

/// What coordinators hold, counted.
#[derive(Debug)]
pub(crate) struct Held {
    /// Reads that load partitions and are not answered.
    pub(crate) reads: usize,
    /// Requests that wait for their partitions.
    pub(crate) waiting: usize,
    /// Effects and jobs under way.
    pub(crate) effects: usize,
}

fn refuse<C: Coordinator>(call: OwnerCall, refusal: Refusal, cx: &mut Context<'_>) {
    cx.send(call.from, Message::Answer(call.id, C::refuse(refusal)));
}
