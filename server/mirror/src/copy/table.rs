//! The partitions of one mirror, and the work that they have for each task.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use corelog_client::nonblocking::{Broker, Client};
use corelog_config::mirror::State;
use corelog_metadata::mirror::{ADOPTED, SOURCE};
use corelog_metadata::schedule::target_in;
use corelog_security::clock::now_ms;
use corelog_wire::text::Str;
use corelog_wire::uuid::Uuid;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::budget::{self, Budget, Charge};
use super::lag::Millis;
use super::pacer::Pacer;
use super::partition::{Contact, GRACE, Partition};
use super::place::{Id, Place};
use super::problems::{deletion_held, named};
use super::route::Route;
use super::{compaction, repartition};
use crate::assignment::Assignment;
use crate::report::{NodeReport, PartitionReport, Problem, TopicReport};

/// A partition is fetched while less than this waits behind its append.
pub(super) const QUEUE_BYTES: usize = 128 << 10;

/// The least time between two warnings about one broker, whose failures may alternate with
/// successes.
const WARNING_INTERVAL: Millis = 60_000;

/// A source's broker, and the number of a connection to it.
pub(super) type LaneId = Arc<(Broker, usize)>;

/// What the tasks of one mirror share.
pub(super) struct Shared {
    table: Mutex<Table>,
    pub(super) local: Client,
    pub(super) budget: Arc<Budget>,
    pub(super) signals: Arc<Signals>,
    started: (Instant, Millis),
}

/// Each wakes the task that has this work.
#[derive(Default)]
pub(super) struct Signals {
    pub(super) route: Notify,
    pub(super) locate: Notify,
    pub(super) checkpoint: Notify,
    /// As [`Table::to_append`].
    pub(super) append: [Notify; 2],
}

/// Batches that await their append.
pub(super) struct Queued {
    pub(super) batches: Bytes,
    pub(super) end: i64,
    /// For the response, and for what the batches have grown by.
    pub(super) _memory: (Arc<Charge>, Charge),
}

/// A partition that this node leads.
#[derive(Default)]
pub(super) struct Slot {
    pub(super) machine: Partition,
    pub(super) local: Place,
    /// The topic's `mirror.source`.
    pub(super) origin: Str,
    /// The topic's `mirror.adopted`.
    pub(super) adopted: Str,
    pub(super) route: Option<(Route, LaneId)>,
    /// The comparison's round in which the lane's session has last answered for the partition.
    pub(super) answered: Option<u64>,
    pub(super) is_paced: bool,
    pub(super) queue: VecDeque<Queued>,
    /// Whether the partition is in line for an append, or has one in flight.
    pub(super) is_appending: bool,
    /// The kind of the stop that is in the log.
    logged: Option<String>,
}

/// The partitions of one connection to the source.
#[derive(Default)]
pub(super) struct Lane {
    pub(super) members: BTreeSet<Id>,
    /// Those whose part of the fetch may have changed.
    pub(super) changed: BTreeSet<Id>,
    pub(super) wake: Arc<Notify>,
    pub(super) contact: Option<Contact>,
    pub(super) outage: Option<(Problem, Millis)>,
}

#[derive(Default)]
pub(super) struct Table {
    pub(super) now: Millis,
    pub(super) work: Arc<Assignment>,
    pub(super) slots: BTreeMap<Id, Slot>,
    pub(super) lanes: HashMap<LaneId, Lane>,
    pub(super) pacer: Pacer,
    pub(super) to_locate: BTreeSet<Id>,
    /// The second line is for partitions whose last append has failed, which may hold up a request.
    pub(super) to_append: [VecDeque<Id>; 2],
    /// Why there are no metadata, and since when.
    pub(super) outage: Option<(Problem, Millis)>,
    pub(super) copied_bytes: u64,
    /// When a failure was last logged: that of a broker, or of the metadata.
    warned: HashMap<Option<i32>, Millis>,
    retries: BTreeSet<(Millis, Id)>,
    signals: Arc<Signals>,
    next_id: Id,
}

impl Shared {
    pub(super) fn new(local: Client) -> Arc<Shared> {
        let table = Table::default();
        Arc::new(Shared {
            signals: table.signals.clone(),
            table: Mutex::new(table),
            local,
            budget: Budget::of_mirror(budget::of_process()),
            started: (Instant::now(), now_ms()),
        })
    }

    pub(super) fn now(&self) -> Millis {
        self.started.1 + self.started.0.elapsed().as_millis() as Millis
    }

    /// The table at the present time. Only reports come from another thread.
    pub(super) fn table(&self) -> MutexGuard<'_, Table> {
        let mut table = self.table.lock().unwrap_or_else(PoisonError::into_inner);
        table.now = self.now();
        table
    }
}

impl Slot {
    pub(super) fn is_full(&self) -> bool {
        self.queue.iter().map(|run| run.batches.len()).sum::<usize>() >= QUEUE_BYTES
    }

    /// Tells the machine of its lane's last response. No response visits the idle partitions.
    fn confirm(&mut self, lanes: &HashMap<LaneId, Lane>) {
        if self.machine.want().is_some_and(|want| Some(want.round) == self.answered)
            && let Some((_, lane)) = &self.route
            && let Some(contact) = lanes.get(lane).and_then(|lane| lane.contact)
        {
            self.machine.confirm(contact);
        }
    }
}

impl Table {
    pub(super) fn is_active(&self) -> bool {
        self.work.mirror.state == State::Active
    }

    /// Changes a partition, if this node still leads it, and hands out the work that follows.
    pub(super) fn update(&mut self, id: Id, change: impl FnOnce(&mut Slot, Millis)) {
        let Some(slot) = self.slots.get_mut(&id) else { return };
        slot.confirm(&self.lanes);
        change(slot, self.now);
        if let Some(lane) = slot.route.as_ref().and_then(|route| self.lanes.get_mut(&route.1)) {
            lane.changed.insert(id);
            lane.wake.notify_one();
        }
        if !slot.is_appending && !slot.queue.is_empty() {
            let line = usize::from(slot.machine.is_blocked());
            slot.is_appending = true;
            self.to_append[line].push_back(id);
            self.signals.append[line].notify_one();
        }
        if !slot.is_appending && slot.machine.to_locate().is_some() {
            self.to_locate.insert(id);
            self.signals.locate.notify_one();
        }
        self.retries.extend(slot.machine.retry_at().map(|at| (at, id)));
        let stop = slot.machine.stop(self.now);
        if stop.map(|stop| &stop.kind) != slot.logged.as_ref() {
            slot.logged = stop.map(|stop| stop.kind.clone());
            self.signals.checkpoint.notify_one();
            if let Some(stop) = stop {
                let (mirror, Place { topic, index, .. }) = (&self.work.mirror.name, &slot.local);
                let Problem { kind, problem, remedy, .. } = named(stop, mirror, topic);
                tracing::error!(
                    %mirror, %kind, "stopped copying {topic}-{index}: {problem}; {remedy}"
                );
            }
        }
    }

    /// Whether a failure of this broker, or else of the metadata, is to be logged now.
    pub(super) fn warns(&mut self, broker: Option<i32>) -> bool {
        let now = self.now;
        self.warned.retain(|_, at| now < *at + WARNING_INTERVAL);
        let is_due = !self.warned.contains_key(&broker);
        self.warned.entry(broker).or_insert(now);
        is_due
    }

    pub(super) fn ids(&self) -> Vec<Id> {
        self.slots.keys().copied().collect()
    }

    /// Takes a partition out of its lane.
    pub(super) fn unroute(&mut self, id: Id) {
        let mut route = None;
        self.update(id, |slot, _| {
            route = slot.route.take();
            slot.machine.compare_again();
        });
        if let Some(lane) = route.and_then(|route| self.lanes.get_mut(&route.1)) {
            lane.members.remove(&id);
            lane.changed.insert(id);
        }
    }

    /// Forgets all about the connections to the source.
    pub(super) fn disconnect(&mut self) {
        self.ids().into_iter().for_each(|id| self.unroute(id));
        self.lanes.clear();
        self.outage = None;
    }

    pub(super) fn assign(&mut self, work: &Arc<Assignment>) {
        if Arc::ptr_eq(&self.work, work) {
            return;
        }
        let resumes = !self.is_active() && work.mirror.state == State::Active;
        self.work = work.clone();
        let key = |slot: &Slot| {
            (slot.local.topic_id, slot.local.index, [slot.origin.clone(), slot.adopted.clone()])
        };
        let mut former: HashMap<_, _> =
            self.slots.iter().map(|(id, slot)| (key(slot), *id)).collect();
        for (name, topic) in &work.topics {
            let (name, topic_id) = (Str::from(name.as_str()), Uuid(topic.id));
            let config = |name: &str| Str::from(topic.configs.get(name).map_or("", String::as_str));
            let origin = [SOURCE, ADOPTED].map(config);
            let allowance = compaction::allowance(&topic.configs);
            let is_purged = repartition::is_purged(&name, &topic.configs);
            let is_holding = target_in(&topic.configs).is_some();
            for (&index, &epoch) in &topic.led {
                let id = former.remove(&(topic_id, index, origin.clone())).unwrap_or_else(|| {
                    self.add(Place { topic: name.clone(), topic_id, index, epoch }, origin.clone())
                });
                self.update(id, |slot, _| {
                    slot.machine.allow(allowance, is_purged);
                    slot.machine.set_holding(is_holding);
                    if std::mem::replace(&mut slot.local.epoch, epoch) != epoch {
                        slot.machine.compare_again();
                    }
                    if resumes {
                        slot.machine.resume();
                    }
                });
            }
        }
        for id in former.into_values() {
            self.unroute(id);
            self.pacer.forget(id);
            self.slots.remove(&id);
        }
        let all: f64 = work.topics.values().map(|topic| f64::from(topic.partitions)).sum();
        let share = self.slots.len() as f64 / all.max(1.0);
        self.pacer.limit(work.mirror.bytes_per_second.map(|rate| rate as f64 * share), self.now);
    }

    fn add(&mut self, local: Place, [origin, adopted]: [Str; 2]) -> Id {
        self.next_id += 1;
        let machine = Partition::new(self.now);
        self.slots
            .insert(self.next_id, Slot { machine, local, origin, adopted, ..Slot::default() });
        self.signals.checkpoint.notify_one();
        self.signals.route.notify_one();
        self.next_id
    }

    /// Ends the waits that are over.
    pub(super) fn tick(&mut self) {
        while let Some(&(_, id)) = self.retries.first().filter(|first| first.0 <= self.now) {
            self.retries.pop_first();
            self.update(id, |slot, now| slot.machine.wake(now));
        }
        for id in self.pacer.release(self.now) {
            self.update(id, |slot, _| slot.is_paced = false);
        }
    }

    /// Brings the idle partitions' times up to date.
    pub(super) fn confirm(&mut self) {
        self.slots.values_mut().for_each(|slot| slot.confirm(&self.lanes));
    }

    pub(super) fn report(&mut self) -> NodeReport {
        self.confirm();
        let mut topics = BTreeMap::from_iter(self.work.topics.iter().map(|(name, topic)| {
            (name.clone(), TopicReport { partitions: topic.partitions, led: Vec::new() })
        }));
        let mirror = &self.work.mirror.name;
        let outages = self.lanes.values().flat_map(|lane| &lane.outage).chain(&self.outage);
        let lasting = outages.filter(|(_, since)| self.now >= since + GRACE);
        let distinct = BTreeMap::from_iter(lasting.map(|(problem, _)| (&problem.problem, problem)));
        for Slot { machine, local, .. } in self.slots.values() {
            let report = machine.report(!self.is_active(), self.now);
            let topic = topics.get_mut(&*local.topic).expect("each partition is assigned");
            let own = report.problem.as_ref().filter(|one| !distinct.contains_key(&one.problem));
            topic.led.push(PartitionReport {
                partition: local.index,
                leader_epoch: local.epoch,
                problem: own.map(|one| named(one, mirror, &local.topic)),
                ..report
            });
        }
        topics.values_mut().for_each(|topic| topic.led.sort_by_key(|one| one.partition));
        let keeping = self.slots.values().filter(|slot| slot.machine.keeps_deleted(self.now));
        let keeping = BTreeSet::from_iter(keeping.map(|slot| &*slot.local.topic));
        let outages = distinct.into_values().map(|one| named(one, mirror, ""));
        NodeReport {
            topics,
            sealed: self.work.sealed.clone(),
            problems: outages.chain(keeping.into_iter().map(deletion_held)).collect(),
            copied_bytes: self.copied_bytes,
            sync: None,
        }
    }
}
