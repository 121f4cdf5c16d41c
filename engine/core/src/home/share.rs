//! Splits requests about share-partitions by owner, and joins the answers.
//!
//! The limits of an acquisition hold for all its partitions. Several owners are therefore asked one
//! after the other, each for what is left. Only if none has a record does the request wait at all
//! of them; the first answer ends the wait, and records beyond the limits are given back.
//!
//! Locks move with their log in a handover, so a request that meets one is repeated.

use std::collections::BTreeSet;
use std::mem;

use crate::home::by_owner;
use crate::home::releases::{PARTS, Releases};
use crate::id::{CallId, Instant, ShardId, Ticket};
use crate::io::context::Context;
use crate::io::message::Message;
use crate::io::request::Reply;
use crate::io::share::{
    Acquire, Acquired, ShareCall, ShareError, ShareReply, ShareRequest, select,
};
use crate::log::ReadError;
use crate::map::Map;

/// Milliseconds that an acquisition has at least for loading its state and for reading.
const ATTEMPT_MS: u64 = 100;

/// Milliseconds that an acquisition has if it would otherwise end empty while records are pending.
/// Each poll of a worker that polls rarely needs a new validation, and perhaps a load and a read.
const PENDING_MS: u64 = 2_000;

/// Milliseconds after which a request that has met a handover is repeated.
const RETRY_MS: u64 = 10;

/// How often it is repeated. After that the client is told to find the leader.
const RETRIES: u8 = 200;

const MOVED: ShareError = ShareError::Log(ReadError::Moved);

/// The share requests of a shard's connections that are not answered.
#[derive(Debug, Default)]
pub(super) struct Shares {
    joins: Map<Ticket, Join>,
    /// For each open call, its request and its place among that request's owners.
    calls: Map<CallId, (Ticket, usize)>,
    /// When acquisitions stop waiting, and when pauses end.
    deadlines: BTreeSet<(Instant, Ticket)>,
    releases: Releases,
}

#[derive(Debug)]
struct Join {
    call: ShareCall,
    owners: Vec<Owner>,
    /// The results so far.
    reply: ShareReply,
    phase: Phase,
    deadline: Option<Instant>,
    /// Until when an acquisition may wait for pending records, once.
    extension: Option<Instant>,
    /// Records and bytes in `reply`.
    acquired: (u64, u64),
    retries: u8,
}

/// The owner of some partitions of a request.
#[derive(Debug)]
struct Owner {
    shard: ShardId,
    indexes: Vec<u32>,
    open: Option<CallId>,
    is_asked: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// One owner makes an attempt to acquire.
    Trying,
    /// Every owner waits for records.
    Waiting,
    /// A handover is awaited, with no call open.
    Paused,
    /// The last answers are awaited.
    Ending,
    /// Likewise, but only to give their records back.
    Abandoned,
}

impl Shares {
    pub(super) fn on_request(&mut self, ticket: Ticket, call: ShareCall, cx: &mut Context<'_>) {
        let count = call.partitions.len();
        let reply = match &call.request {
            ShareRequest::Acquire(_) => ShareReply::Acquired(vec![Ok(Acquired::default()); count]),
            ShareRequest::Acknowledge(_) => ShareReply::Acknowledged(vec![Ok(()); count]),
            ShareRequest::Describe | ShareRequest::Load => {
                ShareReply::Described(vec![Ok(None); count])
            }
            ShareRequest::Undo(_) | ShareRequest::Close => {
                self.releases.send(call, cx);
                return cx.reply(ticket, Reply::Share(ShareReply::Done));
            }
        };
        if count == 0 {
            return cx.reply(ticket, Reply::Share(reply));
        }
        let owners = owners(&call, 0..count as u32, cx);
        let (phase, deadline, acquired) = (Phase::Paused, None, (0, 0));
        let extension = Some(cx.now.instant.plus_ms(PENDING_MS));
        let join = Join { call, owners, reply, phase, deadline, extension, acquired, retries: 0 };
        self.joins.insert(ticket, join);
        self.begin(ticket, cx);
    }

    /// Sends the first calls of a request, or the first after a pause.
    fn begin(&mut self, ticket: Ticket, cx: &mut Context<'_>) {
        let join = self.joins.get_mut(&ticket).expect("the request is open");
        let Some(limits) = join.limits() else { return self.ask_all(ticket, Phase::Ending, cx) };
        let least = cx.now.instant.plus_ms(ATTEMPT_MS);
        if join.owners.len() == 1 && limits.deadline.is_some_and(|deadline| deadline >= least) {
            return self.ask_all(ticket, Phase::Waiting, cx);
        }
        join.phase = Phase::Trying;
        self.calls.insert(join.ask(0, cx), (ticket, 0));
        self.set_deadline(ticket, limits.deadline.max(Some(least)));
    }

    fn ask_all(&mut self, ticket: Ticket, phase: Phase, cx: &mut Context<'_>) {
        let join = self.joins.get_mut(&ticket).expect("the request is open");
        join.phase = phase;
        for place in 0..join.owners.len() {
            self.calls.insert(join.ask(place, cx), (ticket, place));
        }
        let deadline = join.limits().and_then(|limits| limits.deadline);
        self.set_deadline(ticket, deadline);
    }

    fn set_deadline(&mut self, ticket: Ticket, deadline: Option<Instant>) {
        let join = self.joins.get_mut(&ticket).expect("the request is open");
        if let Some(earlier) = mem::replace(&mut join.deadline, deadline) {
            self.deadlines.remove(&(earlier, ticket));
        }
        self.deadlines.extend(deadline.map(|deadline| (deadline, ticket)));
    }

    pub(super) fn on_answer(&mut self, id: CallId, answer: ShareReply, cx: &mut Context<'_>) {
        if let ShareReply::Missed(missed) = &answer {
            return self.releases.on_answer(id, missed, cx);
        }
        let Some((ticket, place)) = self.calls.remove(&id) else { return };
        let join = self.joins.get_mut(&ticket).expect("an open call has its request");
        join.owners[place].open = None;
        if let Some(unwanted) = join.put(place, answer) {
            self.releases.send(unwanted, cx);
        }
        match join.phase {
            Phase::Trying if place + 1 < join.owners.len() && !join.is_full() => {
                self.calls.insert(join.ask(place + 1, cx), (ticket, place + 1));
                return;
            }
            Phase::Trying if join.may_wait(cx.now.instant) => {
                return self.ask_all(ticket, Phase::Waiting, cx);
            }
            _ => join.stop(cx),
        }
        if join.owners.iter().any(|owner| owner.open.is_some()) {
            return;
        }
        if join.phase != Phase::Abandoned && join.pause() {
            return self.set_deadline(ticket, Some(cx.now.instant.plus_ms(RETRY_MS)));
        }
        if join.phase != Phase::Abandoned && join.extend(cx.now.instant) {
            return self.ask_all(ticket, Phase::Waiting, cx);
        }
        self.end(ticket, cx);
    }

    fn end(&mut self, ticket: Ticket, cx: &mut Context<'_>) {
        self.set_deadline(ticket, None);
        let join = self.joins.remove(&ticket).expect("the request is open");
        if join.phase != Phase::Abandoned {
            cx.reply(ticket, Reply::Share(join.reply));
        }
    }

    /// An acquisition waits for records no longer. It may finish the attempt that it is making.
    pub(super) fn expire(&mut self, ticket: Ticket, cx: &mut Context<'_>) {
        let Some(join) = self.joins.get_mut(&ticket) else { return };
        let ShareRequest::Acquire(limits) = &mut join.call.request else { return };
        (limits.deadline, join.extension) = (None, None);
        match join.phase {
            Phase::Trying => {
                let deadline = join.deadline.min(Some(cx.now.instant.plus_ms(ATTEMPT_MS)));
                self.set_deadline(ticket, deadline);
            }
            _ => join.stop(cx),
        }
    }

    /// Nobody waits for a request any more. Acknowledgements that were sent still take effect.
    pub(super) fn cancel(&mut self, ticket: Ticket, cx: &mut Context<'_>) {
        let Some(join) = self.joins.get_mut(&ticket) else { return };
        join.stop(cx);
        if mem::replace(&mut join.phase, Phase::Abandoned) == Phase::Paused {
            return self.end(ticket, cx);
        }
        if let ShareReply::Acquired(results) = &mut join.reply {
            let acquired =
                results.iter_mut().map(|it| it.as_mut().map(mem::take).unwrap_or_default());
            self.releases.send(undo(&join.call, acquired.enumerate()), cx);
        }
    }

    pub(super) fn on_tick(&mut self, cx: &mut Context<'_>) {
        self.releases.on_tick(cx);
        while let Some(&(deadline, ticket)) = self.deadlines.first()
            && deadline <= cx.now.instant
        {
            self.deadlines.pop_first();
            let join = self.joins.get_mut(&ticket).expect("a deadline has its request");
            match join.phase {
                Phase::Paused => {
                    join.owners = owners(&join.call, join.repeated().into_iter(), cx);
                    self.begin(ticket, cx);
                }
                _ => join.stop(cx),
            }
        }
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        let own = self.deadlines.first().map(|(deadline, _)| *deadline);
        own.into_iter().chain(self.releases.next_deadline()).min()
    }

    /// Entries in all its tables.
    pub(super) fn held(&self) -> usize {
        self.joins.len() + self.calls.len() + self.deadlines.len() + self.releases.held()
    }
}

impl Join {
    fn limits(&self) -> Option<Acquire> {
        match self.call.request {
            ShareRequest::Acquire(limits) => Some(limits),
            _ => None,
        }
    }

    /// Sends an owner its part of the request.
    fn ask(&mut self, place: usize, cx: &mut Context<'_>) -> CallId {
        let owner = &mut self.owners[place];
        let mut call = self.call.part(&owner.indexes);
        if let ShareRequest::Acquire(limits) = &mut call.request {
            let (records, bytes) = self.acquired;
            limits.max_records -= u32::try_from(records).expect("the request is not full");
            limits.max_bytes -= u32::try_from(bytes).expect("the request is not full");
            limits.deadline = limits.deadline.filter(|_| self.phase == Phase::Waiting);
        }
        let id = cx.next_call();
        (owner.open, owner.is_asked) = (Some(id), true);
        cx.send(owner.shard, Message::Share(id, Box::new(call)));
        id
    }

    /// Takes an owner's answer. Returns the call that gives its records back, if they are unwanted.
    fn put(&mut self, place: usize, answer: ShareReply) -> Option<ShareCall> {
        let is_wanted = match &answer {
            ShareReply::Acquired(results) => self.admit(results),
            _ => true,
        };
        let indexes = &self.owners[place].indexes;
        match (&mut self.reply, answer) {
            (_, ShareReply::Acquired(results)) if !is_wanted => {
                let parts = indexes.iter().zip(results);
                let acquired = parts.filter_map(|(index, it)| Some((*index as usize, it.ok()?)));
                return Some(undo(&self.call, acquired));
            }
            (ShareReply::Acquired(all), ShareReply::Acquired(own)) => scatter(all, indexes, own),
            (ShareReply::Acknowledged(all), ShareReply::Acknowledged(own)) => {
                scatter(all, indexes, own)
            }
            (ShareReply::Described(all), ShareReply::Described(own)) => scatter(all, indexes, own),
            (_, answer) => unreachable!("{:?} is answered with {answer:?}", self.call.request),
        }
        None
    }

    /// Whether the reply takes an owner's records. If so, they are counted.
    fn admit(&mut self, results: &[Result<Acquired, ShareError>]) -> bool {
        let limits = self.limits().expect("only an acquisition is answered with records");
        let records: u64 = results.iter().flatten().map(Acquired::records).sum();
        let bytes: u64 = results.iter().flatten().map(Acquired::bytes).sum();
        let (all_records, all_bytes) = (self.acquired.0 + records, self.acquired.1 + bytes);
        let has_room = match limits.is_exact {
            true => all_records <= u64::from(limits.max_records),
            false => !self.is_full(),
        };
        let fits = has_room && all_bytes <= u64::from(limits.max_bytes);
        let is_wanted =
            self.phase != Phase::Abandoned && (self.acquired.0 == 0 || records == 0 || fits);
        if is_wanted {
            self.acquired = (all_records, all_bytes);
        }
        is_wanted
    }

    fn is_full(&self) -> bool {
        let (records, bytes) = self.acquired;
        self.limits().is_some_and(|limits| {
            records >= u64::from(limits.max_records) || bytes >= u64::from(limits.max_bytes)
        })
    }

    /// Whether an acquisition has time left, and neither a record nor an error to report.
    fn may_wait(&self, now: Instant) -> bool {
        let ShareReply::Acquired(results) = &self.reply else { return false };
        let deadline = self.limits().and_then(|limits| limits.deadline);
        deadline.is_some_and(|deadline| now < deadline)
            && self.acquired.0 == 0
            && results.iter().all(Result::is_ok)
    }

    /// Moves the deadline of an acquisition that may have missed records. Returns whether it waits.
    fn extend(&mut self, now: Instant) -> bool {
        let (ShareRequest::Acquire(limits), ShareReply::Acquired(results)) =
            (&mut self.call.request, &self.reply)
        else {
            return false;
        };
        let is_pending = results.iter().flatten().any(|acquired| acquired.is_pending)
            || self.owners.iter().any(|owner| !owner.is_asked);
        limits.deadline = self.extension.take().filter(|_| is_pending);
        self.may_wait(now) && !self.is_full()
    }

    /// Pauses a request that has met a handover, unless it has records or has tried too often.
    fn pause(&mut self) -> bool {
        let is_moved = match &mut self.reply {
            ShareReply::Acknowledged(results) => results.contains(&Err(MOVED)),
            ShareReply::Described(results) => results.iter().any(|one| matches!(one, Err(MOVED))),
            ShareReply::Acquired(results) if self.retries < RETRIES => {
                let mut is_moved = false;
                for result in results.iter_mut().filter(|result| matches!(result, Err(MOVED))) {
                    (*result, is_moved) = (Ok(Acquired::default()), true);
                }
                is_moved && self.acquired.0 == 0 && results.iter().all(Result::is_ok)
            }
            _ => false,
        };
        let pauses = is_moved && self.retries < RETRIES;
        if pauses {
            (self.phase, self.retries) = (Phase::Paused, self.retries + 1);
        }
        pauses
    }

    /// The indexes of the partitions to ask about after a pause.
    fn repeated(&self) -> Vec<u32> {
        let all = 0..self.call.partitions.len() as u32;
        let ShareReply::Acknowledged(results) = &self.reply else { return all.collect() };
        all.filter(|index| results[*index as usize] == Err(MOVED)).collect()
    }

    /// Has the owners answer an acquisition now.
    fn stop(&mut self, cx: &mut Context<'_>) {
        if matches!(self.phase, Phase::Trying | Phase::Waiting) {
            self.phase = Phase::Ending;
            for owner in &self.owners {
                owner.open.into_iter().for_each(|id| cx.send(owner.shard, Message::Cancel(id)));
            }
        }
    }
}

/// The owners of some partitions of a request, in the order of their first partitions.
fn owners(call: &ShareCall, indexes: impl Iterator<Item = u32>, cx: &Context<'_>) -> Vec<Owner> {
    let (indexes, mut owners) = (Vec::from_iter(indexes), Vec::new());
    for (shard, places) in by_owner(indexes.iter().map(|at| call.partitions[*at as usize]), cx) {
        let owner = |places| Owner {
            shard,
            indexes: select(&indexes, places),
            open: None,
            is_asked: false,
        };
        owners.extend(places.chunks(PARTS).map(owner));
    }
    owners.sort_unstable_by_key(|owner| owner.indexes[0]);
    owners
}

/// The call that gives back the records of some partitions, which are named by their indexes.
fn undo(call: &ShareCall, acquired: impl Iterator<Item = (usize, Acquired)>) -> ShareCall {
    let held = acquired.filter(|(_, acquired)| !acquired.ranges.is_empty());
    let (partitions, ranges) =
        held.map(|(index, acquired)| (call.partitions[index], acquired.ranges)).unzip();
    call.with(partitions, ShareRequest::Undo(ranges))
}

fn scatter<T>(all: &mut [T], indexes: &[u32], results: Vec<T>) {
    assert_eq!(results.len(), indexes.len(), "an owner answers each partition");
    indexes.iter().zip(results).for_each(|(index, result)| all[*index as usize] = result);
}
