//! Fetches wait in line at each of their share-partitions. New or released records go to the head
//! of the line, so an append costs as much with a thousand idle members as with one.

use std::sync::Arc;

use crate::delivery::queue::QueueId;
use crate::delivery::reads::{AHEAD_BYTES, Supply};
use crate::delivery::{CACHE_BYTES, Delivery, FUEL, reply};
use crate::io::context::Context;
use crate::io::message::{CallPart, OwnerCall};
use crate::io::share::{Acquire, Acquired, AcquiredRange, ShareCall, ShareError, ShareReply};
use crate::log::Piece;
use crate::partition::Partitions;
use crate::share::partition::{Demand, Lock};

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
        let queue = self.queues.get_mut(&id).expect("the share-partition is in memory");
        let fetch = self.fetches.get_mut(&waiter.0).expect("a waiter has a fetch");
        let (since, until) = (cx.now.instant, queue.lock_end(cx.now.instant));
        let is_held = queue.validations.wait_of(fetch.serial).is_some();
        let Some(state) = queue.state.as_mut().filter(|state| state.has_stored_start() && !is_held)
        else {
            return Supply::Coming;
        };
        let Some(next) = state.next_offset(&queue.config) else { return Supply::Dry };
        queue.last_use = since;
        let Some(run) = queue.cache.find(next) else { return self.read(id, next, cx) };
        let behind = run.until();
        let reads_on = behind < queue.readable
            && run.bytes_from(next) < AHEAD_BYTES
            && self.counts.cached_bytes <= CACHE_BYTES;
        let is_short = behind.0 - next.0 < i64::from(fetch.demand.records);
        if reads_on && is_short && queue.reads.obstacle(behind, queue.readable).is_none() {
            return self.read(id, behind, cx);
        }
        let lock = Lock { member: fetch.member.clone(), since, until };
        let taken = state.acquire(run.extents_from(next), &mut fetch.demand, &lock, &queue.config);
        self.spent += taken.ranges.len() as u64 / 16;
        // Otherwise it has only passed aborted batches, and the fetch stays at the head.
        if !taken.ranges.is_empty() || fetch.demand.is_met() {
            let pieces = taken.bytes.into_iter().flat_map(|bytes| run.slices(bytes));
            let acquired = Acquired {
                pieces: pieces.map(Piece::Memory).collect(),
                ranges: taken.ranges,
                is_pending: false,
            };
            self.counts.acquired += acquired.records();
            queue.waiters.pop_first();
            self.examine(waiter, Some(Ok(acquired)), cx);
        }
        if reads_on {
            self.read(id, behind, cx);
        }
        Supply::Cached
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
