//! Uploads a shard's logs to the object store, and deletes what either tier no longer needs. See
//! docs/design/tiering.md.
//!
//! - `replica`, `leader`, `follower`: a partition's duties, which each `visit` polls
//! - `claim`, `revision`: the manifest's writes and contents; `hold`: a leader that is behind it
//! - `schedule`, `upload`: new objects; `sweep`: unlisted ones; `backlog`: what a new leader finds
//! - `expiry`, `purge`: the end of the manifest's history
//! - `start`: retention; `eviction`: local deletion
//! - `pool`: the limits that partitions share

mod backlog;
mod claim;
mod eviction;
mod expiry;
mod follower;
mod hold;
mod leader;
mod local;
mod objects;
mod policy;
mod pool;
mod purge;
mod replica;
mod revision;
mod schedule;
mod start;
mod sweep;
mod troubles;
mod upload;
mod visit;

use std::collections::{BTreeMap, BTreeSet};

use crate::finding::{Finding, Findings};
use crate::id::{CallId, Instant, Offset, TopicPartition};
use crate::io::context::Context;
use crate::io::effect::Notice;
use crate::io::event::Event;
use crate::io::message::{Answer, Message};
use crate::io::notice::remote::{RemoteNotice, Stall};
use crate::io::remote::{RemoteFacts, RemoteLimits};
use crate::io::request::Reply;
use crate::io::role::Role;
use crate::log::Log;
use crate::partition::Partitions;
use crate::tiered;
use policy::Policy;
use pool::{Awaited, Pool};
use replica::{Replica, Tenure};
use visit::{POLL_MS, Visit};

pub(crate) use hold::seal_awaits_store;

/// Partitions that one tick visits.
const VISITS: usize = 64;

/// The tiered and backed-up partitions of a shard.
#[derive(Debug)]
pub(crate) struct Tierer {
    has_store: bool,
    pool: Pool,
    /// Each with the time of its next visit.
    replicas: BTreeMap<TopicPartition, (Replica, Instant)>,
    timers: BTreeSet<(Instant, TopicPartition)>,
    /// The partitions that are saved after each change, with their high watermarks.
    eager: BTreeMap<TopicPartition, Offset>,
    /// Whether the store has an owner, and whether a restore runs.
    phase: (bool, bool),
    /// The partition for which the present outage was logged.
    outage: Option<TopicPartition>,
    is_stopped: bool,
}

impl Tierer {
    pub(crate) fn new(limits: Option<RemoteLimits>) -> Tierer {
        Tierer {
            has_store: limits.is_some(),
            pool: Pool::new(limits.unwrap_or(RemoteLimits::new([0; 16]))),
            replicas: BTreeMap::new(),
            timers: BTreeSet::new(),
            eager: BTreeMap::new(),
            phase: (false, false),
            outage: None,
            is_stopped: false,
        }
    }

    /// The metadata have changed.
    pub(crate) fn configure(&mut self, limits: Option<RemoteLimits>, cx: &Context<'_>) {
        limits.into_iter().for_each(|limits| self.pool.set_limits(limits));
        let (image, now) = (cx.placement.image(), cx.now.instant);
        let phase = (tiered::owner(image).is_some(), tiered::is_restoring(image));
        if std::mem::replace(&mut self.phase, phase) != phase {
            self.replicas.values_mut().for_each(|(_, due)| *due = now);
            self.timers = self.replicas.keys().map(|partition| (now, *partition)).collect();
        }
    }

    /// A partition has a new role, config or shard, or is gone.
    pub(crate) fn consider(&mut self, of: TopicPartition, all: &Partitions, cx: &Context<'_>) {
        if let Some(replica) = self.refresh(of, all, cx) {
            replica.hasten();
            self.schedule(of, cx.now.instant);
        }
    }

    fn tenure(&self, of: TopicPartition, all: &Partitions, cx: &Context<'_>) -> Option<Tenure> {
        let slot = all.slot(of)?;
        let (log, store) =
            (all.storage().log(slot).ok()?, self.has_store.then(|| self.pool.limits()));
        let (policy, role) = (Policy::of(log, cx.placement.image(), store)?, all.role(of));
        let has_duties = match role {
            Role::Leader { .. } | Role::Held { .. } => true,
            Role::Follower { .. } => log.is_tiered(),
            Role::None => false,
        };
        has_duties.then_some(Tenure { slot, version: log.version(), role, policy })
    }

    /// Creates, replaces or drops a partition's state, so that it fits the log.
    fn refresh(
        &mut self,
        of: TopicPartition,
        all: &Partitions,
        cx: &Context<'_>,
    ) -> Option<&mut Replica> {
        let tenure = self.tenure(of, all, cx);
        if self.replicas.get(&of).map(|(replica, _)| replica.tenure()) != tenure {
            if let Some((_, due)) = self.replicas.remove(&of) {
                self.timers.remove(&(due, of));
            }
            self.eager.remove(&of);
            self.outage.take_if(|reported| *reported == of);
            self.replicas.insert(of, (Replica::new(tenure?), Instant(0)));
            if tenure?.policy.tail_ms == Some(0) {
                self.eager.insert(of, Offset::ZERO);
            }
        }
        self.replicas.get_mut(&of).map(|(replica, _)| replica)
    }

    fn schedule(&mut self, partition: TopicPartition, at: Instant) {
        let (_, due) = self.replicas.get_mut(&partition).expect("the partition has duties");
        self.timers.remove(&(std::mem::replace(due, at), partition));
        self.timers.insert((at, partition));
    }

    fn visit(
        &mut self,
        partition: TopicPartition,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        if self.is_stopped || self.refresh(partition, partitions, cx).is_none() {
            return;
        }
        let (replica, _) = self.replicas.get_mut(&partition).expect("it has been refreshed");
        let Tenure { slot, policy, role, .. } = replica.tenure();
        // A change of the metadata reaches a log in several steps.
        let topic = cx.placement.image().topic_by_id(partition.topic);
        let epoch = partitions.storage().log(slot).map(Log::leader_epoch);
        let is_current = topic.is_some_and(|topic| tiered::is_tiered(topic) == policy.is_tiered)
            && role.led_epoch().is_none_or(|led| Ok(led) == epoch);
        if cx.is_fenced || !is_current || !partitions.takes_changes(slot) {
            return self.schedule(partition, cx.now.instant.plus_ms(POLL_MS));
        }
        let (time, before) =
            (partitions.storage_mut().aging_time(cx.now), replica.stall().cloned());
        let (pool, wake) = (&mut self.pool, Instant(u64::MAX));
        let mut visit =
            Visit { partition, slot, policy, time, is_round: false, wake, partitions, pool, cx };
        replica.poll(&mut visit);
        let (wake, after) = (visit.wake, replica.stall().cloned());
        self.schedule(partition, wake);
        self.report(partition, (before, after), cx);
    }

    /// Logs the beginning and the end of a stall.
    fn report(
        &mut self,
        partition: TopicPartition,
        (before, after): (Option<Stall>, Option<Stall>),
        cx: &mut Context<'_>,
    ) {
        if before.as_ref().map(std::mem::discriminant) == after.as_ref().map(std::mem::discriminant)
        {
            return;
        }
        let was_reported = self.outage.take_if(|reported| *reported == partition).is_some();
        let is_logged = match (&before, &after) {
            (_, Some(Stall::Store(..))) => *self.outage.get_or_insert(partition) == partition,
            (Some(Stall::Store(..)), None) => was_reported,
            _ => true,
        };
        if is_logged {
            let notice = after.map_or(RemoteNotice::Resumed, RemoteNotice::Stalled);
            cx.notice(Notice::Remote(partition, notice));
        }
    }

    pub(crate) fn awaits(&self, event: &Event) -> bool {
        effect_of(event).is_some_and(|effect| self.pool.awaits(effect))
    }

    pub(crate) fn on_event(&mut self, event: Event, all: &mut Partitions, cx: &mut Context<'_>) {
        let effect = effect_of(&event).expect("the event is awaited");
        let partition = self.pool.deliver(effect, event, cx.now.instant);
        self.visit(partition, all, cx);
    }

    pub(crate) fn awaits_call(&self, call: CallId) -> bool {
        self.pool.awaits(Awaited::Call(call))
    }

    pub(crate) fn on_answer(&mut self, call: CallId, answer: Answer, cx: &Context<'_>) {
        let event = Event::Message(cx.shard, Message::Answer(call, answer));
        let partition = self.pool.deliver(Awaited::Call(call), event, cx.now.instant);
        if self.replicas.contains_key(&partition) {
            self.schedule(partition, cx.now.instant);
        }
    }

    /// Another shard has uploaded so many bytes.
    pub(crate) fn on_uploaded(&mut self, bytes: u64, now: Instant) {
        self.pool.on_spent(bytes, now);
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        let (timer, _) = self.timers.first().filter(|_| !self.is_stopped)?;
        Some(self.pool.deadlines().into_iter().flatten().fold(*timer, Instant::min))
    }

    pub(crate) fn on_tick(&mut self, all: &mut Partitions, cx: &mut Context<'_>) {
        let now = cx.now.instant;
        for _ in 0..VISITS {
            let timer = self.timers.first().filter(|(due, _)| *due <= now && !self.is_stopped);
            let Some(partition) = self.pool.next_due(now).or(timer.map(|(_, of)| *of)) else {
                break;
            };
            self.visit(partition, all, cx);
        }
    }

    pub(crate) fn end_of_turn(&mut self, all: &Partitions, now: Instant) {
        let changed = self.eager.iter_mut().find_map(|(partition, seen)| {
            let end = policy::committed(all.storage().log(all.slot(*partition)?).ok()?);
            (std::mem::replace(seen, end) != end).then_some(*partition)
        });
        changed.into_iter().for_each(|partition| self.schedule(partition, now));
    }

    /// The shard stops, and waits for no request.
    pub(crate) fn stop(&mut self) {
        self.is_stopped = true;
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.replicas.is_empty()
    }

    pub(crate) fn facts(&self, log: &Log, now: Instant) -> Option<RemoteFacts> {
        self.replicas.get(&log.partition())?.0.facts(log, now)
    }

    /// The offset from which the store has nothing of a log, and no upload is planned.
    pub(crate) fn unstored_from(
        &self,
        of: TopicPartition,
        all: &Partitions,
        cx: &Context<'_>,
    ) -> Option<Offset> {
        let (replica, _) = self.replicas.get(&of)?;
        let tenure = self.tenure(of, all, cx).filter(|tenure| *tenure == replica.tenure())?;
        let (from, log) = (replica.unstored_from()?, all.storage().log(tenure.slot).ok()?);
        // A truncation needs a new epoch, which plans the upload of the tail at once.
        Some(if tenure.policy.tail_ms.is_some() { from.max(policy::stable(log)) } else { from })
    }

    /// A survey of the logs, with their remote facts.
    pub(crate) fn survey(&self, from: u64, all: &Partitions, cx: &Context<'_>) -> Reply {
        let mut reply = all.survey(from, cx);
        if let Reply::Survey(logs, _) = &mut reply {
            for surveyed in logs {
                surveyed.remote =
                    self.replicas.get(&surveyed.partition).and_then(|(replica, _)| {
                        replica
                            .facts(all.storage().log(replica.tenure().slot).ok()?, cx.now.instant)
                    });
            }
        }
        reply
    }

    pub(crate) fn add_findings(&self, findings: &mut Findings, cx: &Context<'_>) {
        let (mut stalled, mut late) = (BTreeMap::<_, Vec<_>>::new(), Vec::new());
        for (partition, (replica, _)) in &self.replicas {
            if let Some(kind) = replica.finding_kind() {
                stalled.entry(kind).or_default().push((*partition, replica));
            }
            let interval = self.pool.limits().backup_interval_ms;
            let lateness = interval.and_then(|ms| replica.lateness(ms, cx.now.instant));
            late.extend(lateness.map(|texts| (*partition, texts)));
        }
        for replicas in stalled.into_values() {
            findings.add_all(replicas.into_iter().map(|(partition, replica)| {
                let topic = cx.placement.image().topic_by_id(partition.topic);
                replica
                    .finding(partition, topic.map(|one| &**one))
                    .expect("the replica has stalled")
            }));
        }
        findings.add_all(late.into_iter().map(|(partition, (problem, remedy))| {
            Finding::fault("backup_late", problem, remedy).of(partition)
        }));
    }
}

fn effect_of(event: &Event) -> Option<Awaited> {
    match event {
        Event::Done(id, _) | Event::Finished(id, _) | Event::Stored(id, _) => {
            Some(Awaited::Effect(*id))
        }
        _ => None,
    }
}
