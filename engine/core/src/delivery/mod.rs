//! Runs the share-partitions that this shard leads (KIP-932). [`SharePartition`] decides; here are
//! its reads, writes, timer and callers. A shard without share groups has nothing to do here.
//!
//! - `queue`: one share-partition and its waiters; `cache`: the batches that it has read
//! - `tenure`: the load, the end of a leadership, handovers
//! - `fetches`: parked fetches, served in order of arrival; `reads`: their batches
//! - `retries`: the batches of records whose back-off has ended
//! - `acknowledgements`: one write for all of a turn, and one in flight
//! - `validation`: whether the stored state is still the loaded one; `waits`: who waits for that
//! - `letters`: records that are due for a dead-letter topic; `discards`: those that get none
//!
//! An event only changes state and marks a share-partition as ready. `advance` then does whatever
//! that share-partition can do, so no event needs to know what it has made possible.
//!
//! [`SharePartition`]: crate::share::partition::SharePartition

mod acknowledgements;
mod cache;
mod discards;
mod fetches;
mod letters;
mod queue;
mod reads;
mod retries;
mod tenure;
mod validation;
mod waits;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use crate::answers::Answers;
use crate::id::{CallId, EffectId, Instant, LeaderEpoch, Offset, TopicPartition};
use crate::io::context::Context;
use crate::io::message::{Answer, Message, OwnerCall};
use crate::io::share::{QueueView, ShareCall, ShareCounts, ShareError, ShareReply, ShareRequest};
use crate::log::ReadError;
use crate::map::Map;
use crate::partition::Partitions;
use crate::share::ShareKey;
use crate::share::partition::DeadRange;
use crate::share::settings::ShareSettings;
use fetches::Fetch;
use queue::{Queue, QueueId};
use reads::{FileRead, Read};
use validation::Validation;

/// The work of one turn, in units of about one acquisition.
const FUEL: u64 = 512;

/// Bytes of cached batches above which a shard neither reads ahead nor keeps batches.
const CACHE_BYTES: u64 = 64 << 20;

/// The purpose of a call of this machine.
#[derive(Debug)]
enum Pending {
    Load,
    /// The lookup of a start offset, with the offset to take if no record is late enough.
    Start(Offset),
    Read(Read),
    Watch,
    Validation(Validation),
    Write(ShareKey, LeaderEpoch),
    /// With whether the log has deleted the records before they could be copied.
    Letters(Vec<DeadRange>, bool),
}

/// The share-partitions of a shard.
#[derive(Debug, Default)]
pub(crate) struct Delivery {
    settings: ShareSettings,
    ids: BTreeMap<TopicPartition, BTreeMap<Arc<str>, QueueId>>,
    queues: Map<QueueId, Box<Queue>>,
    /// The last number that a share-partition or a fetch was given.
    serial: u64,
    fetches: Map<OwnerCall, Fetch>,
    acknowledgements: Map<OwnerCall, Answers<Result<(), ShareError>>>,
    pending: Map<CallId, (QueueId, Pending)>,
    files: Map<EffectId, FileRead>,
    /// Share-partitions that were dropped with a write in flight. The epoch does not fence that
    /// write from a load in the same epoch.
    orphans: BTreeSet<(ShareKey, LeaderEpoch)>,
    ready: VecDeque<QueueId>,
    awaiting_read: VecDeque<QueueId>,
    awaiting_write: VecDeque<QueueId>,
    timers: BTreeSet<(Instant, QueueId)>,
    loads_in_flight: usize,
    reads_in_flight: usize,
    letters_in_flight: usize,
    /// The work of this turn so far.
    spent: u64,
    /// When the work goes on that a turn has left.
    due: Option<Instant>,
    is_stopped: bool,
    counts: ShareCounts,
}

fn reply(call: OwnerCall, reply: ShareReply, cx: &mut Context<'_>) {
    cx.send(call.from, Message::Answer(call.id, Answer::Share(reply)));
}

impl Delivery {
    pub(crate) fn new(settings: ShareSettings) -> Delivery {
        Delivery { settings, ..Delivery::default() }
    }

    pub(crate) fn on_call(
        &mut self,
        call: OwnerCall,
        asked: &ShareCall,
        partitions: &Partitions,
        cx: &mut Context<'_>,
    ) {
        match &asked.request {
            ShareRequest::Acquire(limits) => self.on_acquire(call, asked, *limits, partitions, cx),
            ShareRequest::Acknowledge(batches) => {
                self.on_acknowledge(call, asked, batches, partitions, cx);
            }
            ShareRequest::Undo(ranges) => {
                self.on_undo(asked, ranges);
                reply(call, self.missed(asked, partitions), cx);
            }
            ShareRequest::Close => {
                self.on_close(asked, cx.now.instant);
                reply(call, self.missed(asked, partitions), cx);
            }
            ShareRequest::Describe => {
                let views = asked.partitions.iter();
                let views =
                    views.map(|one| self.view(&asked.group, *one, partitions, cx)).collect();
                reply(call, ShareReply::Described(views), cx);
            }
            ShareRequest::Load => {
                let results = asked.partitions.iter().map(|partition| {
                    let id = self.open(asked, *partition, partitions, cx)?;
                    // One that is loading has no member, and would be dropped as unused.
                    if self.queues[&id].state.is_some() {
                        self.mark_ready(id);
                    }
                    Ok(None)
                });
                let results = results.collect();
                reply(call, ShareReply::Described(results), cx);
            }
        }
        self.advance(partitions, cx);
    }

    /// The partitions of a call whose share-partitions may be on another shard, or on their way.
    fn missed(&self, asked: &ShareCall, partitions: &Partitions) -> ShareReply {
        let is_missed = |partition: TopicPartition| {
            self.find(&asked.group, partition).is_none()
                && queue::lead(partition, partitions).err() == Some(ReadError::Moved)
        };
        let missed = (0..).zip(&asked.partitions).filter(|(_, partition)| is_missed(**partition));
        ShareReply::Missed(missed.map(|(index, _)| index).collect())
    }

    fn view(
        &mut self,
        group: &str,
        partition: TopicPartition,
        partitions: &Partitions,
        cx: &mut Context<'_>,
    ) -> Result<Option<QueueView>, ShareError> {
        let queue = self.current(group, partition, partitions, cx)?.map(|id| &self.queues[&id]);
        // Without members, it may take a minute to notice a reset.
        let queue = queue.filter(|queue| !queue.is_idle());
        Ok(queue.and_then(|queue| Some(queue.state.as_ref()?.view(queue.readable, cx.now.instant))))
    }

    /// Whether a call is one of this machine's.
    pub(crate) fn awaits(&self, id: CallId) -> bool {
        !self.pending.is_empty() && self.pending.contains_key(&id)
    }

    pub(crate) fn on_answer(
        &mut self,
        call: CallId,
        answer: Answer,
        partitions: &Partitions,
        cx: &mut Context<'_>,
    ) {
        let (id, pending) = self.pending.remove(&call).expect("the call is awaited");
        match (pending, answer) {
            (Pending::Load, Answer::ShareState(result)) => {
                self.on_loaded(id, result, partitions, cx)
            }
            (Pending::Start(fallback), Answer::Lookup(mut found)) => {
                let found = found.pop().unwrap_or(Err(ReadError::NotLeader));
                self.on_start(id, found.map(|one| one.record.map_or(fallback, |at| at.0)), cx);
            }
            (Pending::Read(read), Answer::Read(mut found)) => {
                self.on_read(
                    (id, call),
                    read,
                    found.pop().unwrap_or(Err(ReadError::NotLeader)),
                    cx,
                );
            }
            (Pending::Validation(validation), Answer::ShareState(result)) => {
                self.on_summary(id, validation, result, cx);
            }
            (Pending::Write(key, epoch), Answer::ShareState(result)) => {
                if !self.queues.contains_key(&id) {
                    self.orphans.remove(&(key, epoch));
                }
                self.on_written(id, result.map(drop), cx);
            }
            (Pending::Letters(ranges, are_lost), Answer::DeadLetters(result)) => {
                self.on_letters(id, (ranges, are_lost), result, cx);
            }
            (pending, answer) => panic!("{answer:?} answers {pending:?}"),
        }
        self.mark_ready(id);
        self.advance(partitions, cx);
    }

    fn mark_ready(&mut self, id: QueueId) {
        if let Some(queue) = self.queues.get_mut(&id)
            && !std::mem::replace(&mut queue.is_ready, true)
        {
            self.ready.push_back(id);
        }
    }

    /// Lets the ready share-partitions act, as far as the turn's fuel lasts.
    fn advance(&mut self, partitions: &Partitions, cx: &mut Context<'_>) {
        while self.spent < FUEL
            && let Some(id) = self.ready.pop_front().or_else(|| self.next_reader())
        {
            let Some(queue) = self.queues.get_mut(&id) else { continue };
            queue.is_ready = false;
            self.spent += 1;
            if self.refresh(id, partitions, cx).is_ok() {
                self.send_letters(id, partitions, cx);
                self.serve(id, cx);
                self.read_retries(id, cx);
            }
            self.settle(id, cx);
        }
        let has_work = self.spent >= FUEL || !self.awaiting_write.is_empty();
        self.due = has_work.then_some(cx.now.instant);
    }

    /// Books a share-partition's memory, its next write and its timer, or drops it if it is unused.
    fn settle(&mut self, id: QueueId, cx: &mut Context<'_>) {
        let Some(queue) = self.queues.get_mut(&id) else { return };
        queue.report_discards(self.is_stopped, &mut self.counts, cx);
        if queue.is_unused() {
            return self.remove(id, ShareError::NotLoaded, cx);
        }
        if self.counts.cached_bytes > CACHE_BYTES && !queue.is_ready {
            queue.cache.clear();
        }
        let bytes = queue.cache.bytes();
        self.counts.cached_bytes -= std::mem::replace(&mut queue.charged, bytes);
        self.counts.cached_bytes += bytes;
        if queue.wants_write() && !std::mem::replace(&mut queue.writes.is_listed, true) {
            self.awaiting_write.push_back(id);
        }
        // A timer that has become too early is left: most locks end before they expire.
        let due = queue.due();
        if queue.timer.is_none_or(|timer| due < timer) {
            if let Some(timer) = queue.timer.replace(due) {
                self.timers.remove(&(timer, id));
            }
            self.timers.insert((due, id));
        }
        if queue.is_idle() {
            let watch = queue.reads.watch.take();
            self.unwatch(watch, cx);
        }
    }

    /// Whether [`end_of_turn`](Self::end_of_turn) has nothing to do.
    pub(crate) fn is_idle(&self) -> bool {
        self.spent == 0 && self.due.is_none()
    }

    /// Sends the turn's writes, and goes on with the work that was left.
    pub(crate) fn end_of_turn(&mut self, partitions: &Partitions, cx: &mut Context<'_>) {
        self.spent = 0;
        self.send_writes(cx);
        self.advance(partitions, cx);
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        let timer = self.timers.first().filter(|_| !self.is_stopped).map(|(at, _)| *at);
        timer.into_iter().chain(self.due).min()
    }

    pub(crate) fn on_tick(&mut self, partitions: &Partitions, cx: &mut Context<'_>) {
        let now = cx.now.instant;
        while self.spent < FUEL
            && let Some(&(_, id)) = self.timers.first().filter(|(at, _)| *at <= now)
            && !self.is_stopped
        {
            self.timers.pop_first();
            let queue = self.queues.get_mut(&id).expect("a timer goes with its share-partition");
            queue.timer = None;
            let expired = queue.on_time(now);
            let resumed = match &mut queue.state {
                Some(state) => (state.adapt_more(&queue.config) + state.resume(now)) as u64,
                None => 0,
            };
            self.counts.expired += expired;
            self.spent += 1 + (expired + resumed) / 16;
            self.mark_ready(id);
        }
        self.advance(partitions, cx);
    }

    /// The shard stops: no lock expires any more.
    pub(crate) fn stop(&mut self, cx: &mut Context<'_>) {
        self.is_stopped = true;
        for id in self.ids.values().flat_map(BTreeMap::values) {
            let queue = self.queues.get_mut(id).expect("it is listed");
            queue.report_discards(true, &mut self.counts, cx);
        }
    }

    pub(crate) fn counts(&self) -> ShareCounts {
        ShareCounts { partitions: self.queues.len() as u64, ..self.counts }
    }

    /// The calls that it has not answered.
    pub(crate) fn owed(&self) -> usize {
        self.fetches.len() + self.acknowledgements.len()
    }

    /// Panics unless every share-partition is sound, and every waiter has its call.
    pub(crate) fn check_all(&self) {
        for queue in self.queues.values() {
            queue.state.iter().for_each(|state| state.check());
            assert!(queue.waiters.values().all(|(call, _)| self.fetches.contains_key(call)));
            let mut waiting = queue.writes.next.iter().chain(&queue.writes.sent);
            assert!(waiting.all(|(call, _)| self.acknowledgements.contains_key(call)));
        }
        assert_eq!(self.queues.len(), self.ids.values().map(BTreeMap::len).sum::<usize>());
        assert_eq!(
            self.counts.cached_bytes,
            self.queues.values().map(|one| one.charged).sum::<u64>()
        );
    }
}
