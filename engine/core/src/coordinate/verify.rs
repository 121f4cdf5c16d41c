//! A leader asks the coordinator before a producer's first write of a transaction to a partition
//! (KIP-890), on this broker or on another. The write waits here, and the producer's later writes
//! wait behind it, so they reach their logs in order. A write to an open transaction passes at
//! once.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::iter;
use std::sync::Arc;

use crate::coordinate::leadership::leading;
use crate::coordinate::outbox::{Outbox, Results};
use crate::coordinate::question::{self, Question};
use crate::coordinate::write::{Write, Writers};
use crate::id::{CallId, EffectId, Instant, ProducerId, TopicPartition};
use crate::io::context::Context;
use crate::io::effect::Notice;
use crate::io::message::{Answer, Message};
use crate::io::peer::{PeerError, PeerFailure, PeerResponse, RemoteAdd};
use crate::io::request::TransactionCall;
use crate::limits::Limit;
use crate::map::Map;
use crate::metadata::Image;
use crate::metadata::record::BrokerId;
use crate::partition::Partitions;
use crate::producer::{Guard, Verification};
use crate::settings::cluster::ClusterSettings;

/// Bytes of the writes that may wait on a shard, unless it is one write.
const BYTES: usize = if cfg!(test) { 16 << 10 } else { 256 << 20 };

/// Milliseconds that a write may wait in a cluster. Then its client retries, by which time the
/// coordinator may have moved.
const TIMEOUT_MS: u64 = 5_000;

/// The pause before a question is repeated because the previous transaction is still ending, and
/// for how long: the defaults of Kafka's `add.partitions.to.txn.retry.backoff.ms` and `.max.ms`.
const BACKOFF_MS: u64 = 20;
const RETRY_FOR_MS: u64 = 100;

/// Writes that one step passes on, and their bytes, unless it is one write.
const RELEASED: usize = 100;
const RELEASED_BYTES: usize = 4 << 20;

/// The writes of a shard that wait for transaction coordinators.
#[derive(Debug)]
pub(crate) struct Verifier {
    cluster: Option<Arc<ClusterSettings>>,
    queues: BTreeMap<ProducerId, Queue>,
    bytes: usize,
    /// Questions to coordinators of this broker, with their numbers of partitions.
    local: Map<CallId, (ProducerId, usize)>,
    remote: Outbox<Question>,
    timers: BTreeSet<(Instant, ProducerId)>,
    is_stopped: bool,
}

/// The writes of a producer, with their times of arrival. Not empty.
#[derive(Debug, Default)]
struct Queue {
    writes: VecDeque<(Write, Instant)>,
    /// The question about the first, if one is open.
    asked: Option<Asked>,
    timer: Option<Instant>,
}

#[derive(Debug)]
struct Asked {
    call: CallId,
    /// For each partition of the write; `Passed` for those in the question, with their guards.
    plan: Vec<Verification>,
    /// The metadata when the guards were taken.
    image: Arc<Image>,
}

impl Verifier {
    pub(crate) fn new(cluster: Option<Arc<ClusterSettings>>) -> Verifier {
        Verifier {
            remote: Outbox::new(cluster.clone()),
            cluster,
            queues: BTreeMap::new(),
            bytes: 0,
            local: Map::default(),
            timers: BTreeSet::new(),
            is_stopped: false,
        }
    }

    /// Passes a write on, now or after its verification.
    pub(crate) fn on_write(&mut self, write: Write, to: &mut Writers<'_>, cx: &mut Context<'_>) {
        let (producer, bytes) = (write.producer, write.weight());
        let is_first = !self.queues.contains_key(&producer);
        let plan = is_first.then(|| plan(&write, to.partitions));
        if let Some(plan) = plan.as_ref().filter(|plan| !has_question(plan)) {
            return write.release(plan.iter().copied(), to, cx);
        }
        if self.bytes > 0 && self.bytes + bytes > BYTES {
            cx.notice(Notice::LimitReached(write.partitions()[0], Limit::Verification(BYTES)));
            return write.release(iter::repeat(Verification::PutOff), to, cx);
        }
        self.bytes += bytes;
        self.queues.entry(producer).or_default().writes.push_back((write, cx.now.instant));
        if let Some(plan) = plan {
            self.ask(producer, plan, to, cx);
        }
    }

    /// Decides about the producer's first write, or asks its coordinator. Returns the bytes that
    /// were passed on, as do the functions below.
    fn advance(
        &mut self,
        producer: ProducerId,
        to: &mut Writers<'_>,
        cx: &mut Context<'_>,
    ) -> usize {
        let plan = plan(&self.queues[&producer].writes[0].0, to.partitions);
        match has_question(&plan) {
            true => self.ask(producer, plan, to, cx),
            false => self.release(producer, plan, to, cx),
        }
    }

    fn ask(
        &mut self,
        producer: ProducerId,
        plan: Vec<Verification>,
        to: &mut Writers<'_>,
        cx: &mut Context<'_>,
    ) -> usize {
        let (write, arrived) = &self.queues[&producer].writes[0];
        let deadline = self.cluster.as_ref().map(|_| arrived.plus_ms(TIMEOUT_MS));
        let is_late = self.is_stopped || deadline.is_some_and(|at| at <= cx.now.instant);
        let image = cx.placement.image().clone();
        let asked = write.partitions().into_iter().zip(&plan).filter(|(_, one)| is_asked(one));
        let names = asked.map(|(partition, _)| {
            let topic = image.topic_by_id(partition.topic)?;
            Some((topic.name.clone(), i32::try_from(partition.index.0).ok()?))
        });
        let coordinator = self.coordinator(write, cx).filter(|_| !is_late);
        let Some((partitions, (partition, leader))) =
            names.collect::<Option<Vec<_>>>().zip(coordinator)
        else {
            let put_off = |one| if is_asked(&one) { Verification::PutOff } else { one };
            return self.release(producer, plan.into_iter().map(put_off).collect(), to, cx);
        };
        let (id, epoch, verifies_only) = (write.id.clone(), write.epoch, !write.raises_epoch);
        let add = RemoteAdd { id, producer, epoch, verifies_only, partitions };
        let call = cx.next_call();
        self.queue(producer).asked = Some(Asked { call, plan, image: image.clone() });
        self.set_timer(producer, deadline);
        match self.cluster.as_ref().filter(|_| leader != cx.placement.broker()) {
            Some(_) => self.remote.push(leader, Question { call, add }, cx),
            None => {
                self.local.insert(call, (producer, add.partitions.len()));
                let asked =
                    TransactionCall { partition, image, request: question::local_request(add) };
                cx.call_owner(partition, call, Message::Transaction(call, Box::new(asked)));
            }
        }
        0
    }

    /// The partition of the write's coordinator, and its leader.
    fn coordinator(&self, write: &Write, cx: &Context<'_>) -> Option<(TopicPartition, BrokerId)> {
        let image = cx.placement.image();
        let partition = question::coordinator_of(&write.id, image)?;
        let leader = match self.cluster {
            Some(_) => image.partition(partition)?.leader,
            None => cx.placement.broker(),
        };
        (leader != BrokerId::NONE).then_some((partition, leader))
    }

    fn on_results(
        &mut self,
        (producer, call): (ProducerId, CallId),
        results: Results,
        to: &mut Writers<'_>,
        cx: &mut Context<'_>,
    ) -> usize {
        // The write of a question that has timed out is gone.
        let Some(queue) = self.queues.get_mut(&producer) else { return 0 };
        let asked = queue.asked.take_if(|asked| asked.call == call);
        let Some(Asked { mut plan, image, .. }) = asked else { return 0 };
        let (write, arrived) = &queue.writes[0];
        let may_retry = write.raises_epoch && cx.now.instant.ms_since(*arrived) < RETRY_FOR_MS;
        if may_retry && results.contains(&Err(PeerError::ConcurrentTransactions)) {
            self.set_timer(producer, Some(cx.now.instant.plus_ms(BACKOFF_MS)));
            return 0;
        }
        let (mut results, mut is_stale) = (results.into_iter(), false);
        for (one, partition) in plan.iter_mut().zip(write.partitions()) {
            let is_same = has_same_configs(partition, &image, cx.placement.image());
            // A log that was mirrored may have been sealed since.
            is_stale |= matches!(one, Verification::Unasked) && !is_same;
            let Verification::Passed(guard) = *one else { continue };
            let result = results.next().expect("each partition of a question has a result");
            *one = question::verification(result, guard);
            let is_valid = is_same && holds(guard, producer, partition, to.partitions);
            is_stale |= result.is_ok() && !is_valid;
        }
        // Mostly the marker of the previous transaction has come meanwhile.
        match is_stale {
            true => self.advance(producer, to, cx),
            false => self.release(producer, plan, to, cx),
        }
    }

    /// Passes the producer's first write on. The next one follows in another step.
    fn release(
        &mut self,
        producer: ProducerId,
        plan: Vec<Verification>,
        to: &mut Writers<'_>,
        cx: &mut Context<'_>,
    ) -> usize {
        let queue = self.queue(producer);
        let (write, _) = queue.writes.pop_front().expect("a queue is not empty");
        let next = (!queue.writes.is_empty()).then_some(cx.now.instant);
        self.set_timer(producer, next);
        if next.is_none() {
            self.queues.remove(&producer);
        }
        let bytes = write.weight();
        self.bytes -= bytes;
        write.release(plan.into_iter(), to, cx);
        bytes
    }

    fn queue(&mut self, producer: ProducerId) -> &mut Queue {
        self.queues.get_mut(&producer).expect("the producer has a write that waits")
    }

    fn set_timer(&mut self, producer: ProducerId, at: Option<Instant>) {
        if let Some(before) = std::mem::replace(&mut self.queue(producer).timer, at) {
            self.timers.remove(&(before, producer));
        }
        self.timers.extend(at.map(|at| (at, producer)));
    }

    /// Whether a write to a partition waits here.
    pub(crate) fn has_write(&self, partition: TopicPartition) -> bool {
        let mut writes = self.queues.values().flat_map(|queue| &queue.writes);
        writes.any(|(write, _)| write.is_to(partition))
    }

    pub(crate) fn awaits(&self, call: CallId) -> bool {
        self.local.contains_key(&call)
    }

    /// A coordinator of this broker has replied.
    pub(crate) fn on_answer(
        &mut self,
        call: CallId,
        answer: Answer,
        to: &mut Writers<'_>,
        cx: &mut Context<'_>,
    ) {
        let (producer, partitions) = self.local.remove(&call).expect("the call is open");
        let Answer::Transaction(reply) = answer else { panic!("a coordinator replies {answer:?}") };
        self.on_results((producer, call), question::local_results(reply, partitions), to, cx);
    }

    pub(crate) fn awaits_peer(&self, id: EffectId) -> bool {
        self.remote.awaits(id)
    }

    /// A coordinator on another broker has responded, or not.
    pub(crate) fn on_peer(
        &mut self,
        id: EffectId,
        result: Result<PeerResponse, PeerFailure>,
        to: &mut Writers<'_>,
        cx: &mut Context<'_>,
    ) {
        self.remote.on_peer(id, result, cx);
        self.on_tick(to, cx);
    }

    /// Takes some results and timers; the rest is due in the next turn.
    pub(crate) fn on_tick(&mut self, to: &mut Writers<'_>, cx: &mut Context<'_>) {
        self.remote.on_tick(cx);
        let (mut bytes, mut expired) = (0, BTreeSet::new());
        for _ in 0..RELEASED {
            let due = self.timers.first().filter(|(at, _)| *at <= cx.now.instant);
            bytes += match (self.remote.next_done(), due) {
                (Some((Question { call, add }, results)), _) => {
                    self.on_results((add.producer, call), results, to, cx)
                }
                (None, Some(&(_, producer))) => {
                    expired.extend(self.queue(producer).asked.take().map(|asked| asked.call));
                    self.advance(producer, to, cx)
                }
                (None, None) => break,
            };
            if bytes >= RELEASED_BYTES {
                break;
            }
        }
        if !expired.is_empty() {
            // The questions of the retries would wait behind these, and time out in turn.
            self.remote.withdraw(|question| expired.contains(&question.call));
        }
    }

    /// The shard stops: no further question is asked.
    pub(crate) fn stop(&mut self) {
        self.is_stopped = true;
        self.remote.withdraw(|_| true);
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        let timer = self.timers.first().map(|(at, _)| *at);
        [timer, self.remote.next_deadline()].into_iter().flatten().min()
    }

    /// Writes that wait, and questions that are open.
    pub(crate) fn held(&self) -> usize {
        let writes = self.queues.values().map(|queue| queue.writes.len());
        writes.sum::<usize>() + self.local.len() + self.remote.len()
    }
}

/// The verification of each partition of a write, if the coordinator agrees.
fn plan(write: &Write, partitions: &Partitions) -> Vec<Verification> {
    let of = |partition| {
        // The partition refuses the write; if it leads by then, the client retries.
        let Some((slot, _)) = leading(partition, partitions) else { return Verification::PutOff };
        let log = partitions.storage().log(slot).expect("a leader is online");
        let guard = Guard { epoch: log.leader_epoch(), end: log.watermarks().end().offset };
        // A mirrored log refuses the write, with a better error than the coordinator's.
        let is_mirrored = log.config().is_mirrored;
        match is_mirrored || log.producers().is_in_transaction(write.producer, write.epoch) {
            true => Verification::Unasked,
            false => Verification::Passed(guard),
        }
    };
    write.partitions().into_iter().map(of).collect()
}

fn is_asked(verification: &Verification) -> bool {
    matches!(verification, Verification::Passed(_))
}

fn has_question(plan: &[Verification]) -> bool {
    plan.iter().any(is_asked)
}

fn holds(guard: Guard, producer: ProducerId, of: TopicPartition, partitions: &Partitions) -> bool {
    let log = leading(of, partitions).and_then(|(slot, _)| partitions.storage().log(slot).ok());
    let log = log.filter(|log| !log.config().is_mirrored);
    log.is_some_and(|log| log.producers().honours(guard, producer, log.leader_epoch()))
}

/// If not, the topic may have been adopted and given back. A marker in between has ended the
/// transaction without an offset, which no guard notices.
fn has_same_configs(of: TopicPartition, before: &Arc<Image>, now: &Arc<Image>) -> bool {
    let configs = |image: &Image| image.topic_by_id(of.topic).map(|it| Arc::as_ptr(&it.configs));
    Arc::ptr_eq(before, now) || configs(before) == configs(now)
}
