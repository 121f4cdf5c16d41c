//! Fetches wait in line at each of their share-partitions. New or released records go to the head
//! of the line, so an append costs as much with a thousand idle members as with one.

use std::sync::Arc;

use crate::delivery::queue::QueueId;
use crate::delivery::reads::{AHEAD_BYTES, Supply};
use crate::delivery::{CACHE_BYTES, Delivery, FUEL, reply};
use crate::id::Offset;
use crate::io::context::Context;
use crate::io::message::{CallPart, OwnerCall};
use crate::io::share::{Acquire, Acquired, AcquiredRange, ShareCall, ShareError, ShareReply};
use crate::log::Piece;
use crate::partition::Partitions;
use crate::share::partition::{Demand, Lock, SharePartition};

/// An `Acquire` that is not answered.
#[derive(Debug)]
pub(super) struct Fetch {
    member: Arc<str>,
    /// Its place in the lines.
    serial: u64,
    demand: Demand,
    parts: Vec<Part>,
    /// Parts that have not been tried yet.
    unexamined: usize,
    /// Whether it waits for records or an error.
    is_waiting: bool,
}

#[derive(Debug)]
struct Part {
    /// Where it waits.
    queue: Option<QueueId>,
    is_examined: bool,
    result: Result<Acquired, ShareError>,
}

impl Delivery {
    pub(super) fn on_acquire(
        &mut self,
        call: OwnerCall,
        asked: &ShareCall,
        limits: Acquire,
        partitions: &Partitions,
        cx: &mut Context<'_>,
    ) {
        let opened = asked.partitions.iter().map(|one| self.open(asked, *one, partitions, cx));
        let opened: Vec<_> = opened.collect();
        self.serial += 1;
        let (serial, now) = (self.serial, cx.now.instant);
        let part = |(index, opened): (u32, &Result<QueueId, ShareError>)| {
            let queue = opened.ok().and_then(|id| self.queues.get_mut(&id));
            let is_examined = queue.is_none();
            if let Some(queue) = queue {
                queue.note_member(asked, serial, now);
                queue.waiters.insert(serial, (call, index));
            }
            Part { queue: opened.ok(), is_examined, result: opened.map(|_| Acquired::default()) }
        };
        let parts: Vec<_> = (0..).zip(&opened).map(part).collect();
        let Acquire { max_records: records, max_bytes, batch_size, is_exact, deadline } = limits;
        let fetch = Fetch {
            member: asked.member.clone(),
            serial,
            demand: Demand {
                records,
                bytes: max_bytes.into(),
                is_empty: true,
                batch_size,
                is_exact,
            },
            unexamined: parts.iter().filter(|part| !part.is_examined).count(),
            is_waiting: deadline.is_some() && opened.iter().all(Result::is_ok),
            parts,
        };
        self.fetches.insert(call, fetch);
        self.answer_if_done(call, cx);
        // The first partition with records may meet the demand, so fetches start at different ones.
        let first =
            (serial.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 32) as usize % opened.len().max(1);
        opened[first..]
            .iter()
            .chain(&opened[..first])
            .flatten()
            .for_each(|id| self.mark_ready(*id));
    }

    /// Serves a share-partition's waiters in order, as long as it has records.
    pub(super) fn serve(&mut self, id: QueueId, cx: &mut Context<'_>) {
        let now = cx.now.instant;
        while let Some((_, &waiter)) = self.queues[&id].waiters.first_key_value() {
            if self.spent > FUEL {
                return self.mark_ready(id);
            }
            match self.serve_first(id, waiter, cx) {
                Supply::Cached => self.spent += 1,
                Supply::Coming if self.queues[&id].overdue().is_none_or(|at| now < at) => return,
                Supply::Coming | Supply::Dry => return self.examine_waiters(id, cx),
                Supply::Failed(error) => return self.fail_waiters(id, ShareError::Log(error), cx),
            }
        }
    }

    fn serve_first(&mut self, id: QueueId, waiter: CallPart, cx: &mut Context<'_>) -> Supply {
        let (queue, fetch) = (&self.queues[&id], &self.fetches[&waiter.0]);
        let is_held = queue.validations.wait_of(fetch.serial).is_some();
        if is_held || !queue.state.as_ref().is_some_and(SharePartition::has_stored_start) {
            return Supply::Coming;
        }
        let (records, has_passed_retries) = (fetch.demand.records, queue.reads.has_passed_retries);
        let (main, ahead) = self.supply_main(id, records, cx);
        let retries = self.supply_retries(id, cx);
        // The fetch waits for the read of only one kind, and takes what is cached of the other.
        let (awaited, other) = if has_passed_retries { (retries, main) } else { (main, retries) };
        let supply = match (awaited, other) {
            (Supply::Dry, _) | (Supply::Failed(_), Supply::Cached) => other,
            _ => awaited,
        };
        if supply == Supply::Cached {
            self.acquire(id, waiter, retries == Supply::Coming, cx);
            if let Some(behind) = ahead {
                self.read(id, behind, cx);
            }
        }
        supply
    }

    /// Whether the main runs have the next records for a fetch of so many, and where to read on.
    fn supply_main(
        &mut self,
        id: QueueId,
        records: u32,
        cx: &mut Context<'_>,
    ) -> (Supply, Option<Offset>) {
        let queue = self.queues.get_mut(&id).expect("the share-partition is in memory");
        let next = queue.state.as_ref().and_then(|state| match queue.config.backoff {
            Some(_) => state.next_fresh(Offset::ZERO, &queue.config),
            None => state.next_offset(&queue.config),
        });
        let Some(next) = next else { return (Supply::Dry, None) };
        queue.last_use = cx.now.instant;
        let Some(run) = queue.cache.find(next) else { return (self.read(id, next, cx), None) };
        let behind = run.until();
        let reads_on = behind < queue.readable
            && run.bytes_from(next) < AHEAD_BYTES
            && self.counts.cached_bytes <= CACHE_BYTES;
        let is_short = behind.0 - next.0 < i64::from(records);
        if reads_on && is_short && queue.reads.obstacle(behind, queue.readable).is_none() {
            return (self.read(id, behind, cx), None);
        }
        (Supply::Cached, reads_on.then_some(behind))
    }

    /// Gives the fetch at the head of the line its records out of the cache.
    fn acquire(
        &mut self,
        id: QueueId,
        waiter: CallPart,
        passes_retries: bool,
        cx: &mut Context<'_>,
    ) {
        let queue = self.queues.get_mut(&id).expect("the share-partition is in memory");
        let fetch = self.fetches.get_mut(&waiter.0).expect("a waiter has a fetch");
        let (since, until) = (cx.now.instant, queue.lock_end(cx.now.instant));
        let lock = Lock { member: fetch.member.clone(), since, until };
        (queue.last_use, queue.reads.has_passed_retries) = (since, passes_retries);
        // Without a back-off, a fetch gets the records in order, from the run that was just found.
        let count = if queue.config.backoff.is_some() { usize::MAX } else { 1 };
        let mut runs = Vec::from_iter(queue.cache.all().take(count));
        runs.sort_by_key(|run| run.first());
        let sources = Vec::from_iter(runs.iter().map(|run| run.source()));
        let state = queue.state.as_mut().expect("the state is loaded");
        let taken = state.acquire(&sources, &mut fetch.demand, &lock, &queue.config);
        self.spent += taken.ranges.len() as u64 / 16;
        // Otherwise it has only passed aborted batches, and the fetch stays at the head.
        if !taken.ranges.is_empty() || fetch.demand.is_met() {
            let pieces = taken.bytes.into_iter().flat_map(|(run, bytes)| runs[run].slices(bytes));
            let acquired = Acquired {
                pieces: pieces.map(Piece::Memory).collect(),
                ranges: taken.ranges,
                is_pending: false,
            };
            self.counts.acquired += acquired.records();
            queue.waiters.pop_first();
            self.examine(waiter, Some(Ok(acquired)), cx);
        }
    }

    /// A share-partition has nothing for the waiters that have come since it last had nothing.
    fn examine_waiters(&mut self, id: QueueId, cx: &mut Context<'_>) {
        let queue = self.queues.get_mut(&id).expect("the share-partition is in memory");
        let from = std::mem::replace(&mut queue.examined, self.serial + 1);
        let waiters: Vec<_> = queue.waiters.range(from..).map(|(_, waiter)| *waiter).collect();
        waiters.into_iter().for_each(|waiter| self.examine(waiter, None, cx));
    }

    pub(super) fn fail_waiters(&mut self, id: QueueId, error: ShareError, cx: &mut Context<'_>) {
        let waiters = self.queues.get_mut(&id).map(|queue| std::mem::take(&mut queue.waiters));
        for waiter in waiters.unwrap_or_default().into_values() {
            self.examine(waiter, Some(Err(error)), cx);
        }
    }

    /// A part has been tried. With a result it has left its line, and the fetch waits no longer.
    pub(super) fn examine(
        &mut self,
        (call, index): CallPart,
        result: Option<Result<Acquired, ShareError>>,
        cx: &mut Context<'_>,
    ) {
        let fetch = self.fetches.get_mut(&call).expect("a waiter has a fetch");
        let part = &mut fetch.parts[index as usize];
        fetch.unexamined -= usize::from(!std::mem::replace(&mut part.is_examined, true));
        if let Some(result) = result {
            (part.queue, part.result, fetch.is_waiting) = (None, result, false);
        }
        self.answer_if_done(call, cx);
    }

    fn answer_if_done(&mut self, call: OwnerCall, cx: &mut Context<'_>) {
        let fetch = &self.fetches[&call];
        if fetch.demand.is_met() || (fetch.unexamined == 0 && !fetch.is_waiting) {
            self.on_cancel(call, cx);
        }
    }

    /// Answers a fetch with what it has.
    pub(crate) fn on_cancel(&mut self, call: OwnerCall, cx: &mut Context<'_>) {
        let Some(mut fetch) = self.fetches.remove(&call) else { return };
        for part in &mut fetch.parts {
            let (Some(id), Ok(acquired)) = (part.queue, &mut part.result) else { continue };
            let Some(queue) = self.queues.get_mut(&id) else { continue };
            queue.waiters.remove(&fetch.serial);
            acquired.is_pending = queue.is_pending(fetch.serial, part.is_examined);
            if queue.members.is_empty() {
                self.mark_ready(id);
                self.due = Some(cx.now.instant);
            }
        }
        let results = fetch.parts.into_iter().map(|part| part.result);
        reply(call, ShareReply::Acquired(results.collect()), cx);
    }

    pub(super) fn on_undo(&mut self, asked: &ShareCall, ranges: &[Vec<AcquiredRange>]) {
        for (partition, ranges) in asked.partitions.iter().zip(ranges) {
            let Some(id) = self.find(&asked.group, *partition) else { continue };
            if let Some(state) = self.queues.get_mut(&id).and_then(|queue| queue.state.as_mut()) {
                state.undo(&asked.member, ranges);
            }
            self.mark_ready(id);
        }
    }
}
