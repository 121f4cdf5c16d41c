//! Requests that meet a handover. A call that must not be refused waits at its partition's gate.
//! A read is served until the log leaves, since the handover itself waits for followers' reads. If
//! it then finds the log gone, its request begins again when the log has arrived.

use std::collections::BTreeMap;
use std::slice;

use crate::home::{Home, Join, by_owner};
use crate::id::{CallId, Instant, ShardId, Ticket, TopicPartition};
use crate::io::context::Context;
use crate::io::gates::{Caller, HeldCall};
use crate::io::message::{Answer, Call, Message};
use crate::io::request::{Reader, Request};
use crate::log::ReadError;

/// Partitions after which a step begins no further request again.
const PIECE: usize = if cfg!(test) { 2 } else { 500 };

/// The reads that have found a log gone.
#[derive(Debug, Default)]
pub(super) struct Repeats {
    /// Until a gate opens.
    waiting: BTreeMap<Ticket, Request>,
    ready: BTreeMap<Ticket, Request>,
    ready_at: Instant,
}

impl Repeats {
    pub(super) fn cancel(&mut self, ticket: Ticket) {
        self.waiting.remove(&ticket);
        self.ready.remove(&ticket);
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        (!self.ready.is_empty()).then_some(self.ready_at)
    }

    pub(super) fn held(&self) -> usize {
        self.waiting.len() + self.ready.len()
    }
}

impl Home {
    /// Sends a call, or has it wait at the gate of its first partition, which is then its only one.
    pub(super) fn send_gated(
        &mut self,
        (to, partition): (ShardId, TopicPartition),
        (id, message): (CallId, Message),
        takes_credit: bool,
        cx: &mut Context<'_>,
    ) {
        if cx.gates.has(partition) {
            let call = HeldCall { caller: Caller::Home { takes_credit }, id, message };
            return cx.gates.hold(partition, call, cx.now.instant);
        }
        self.send_now(to, message, takes_credit, cx);
    }

    fn send_now(
        &mut self,
        to: ShardId,
        message: Message,
        takes_credit: bool,
        cx: &mut Context<'_>,
    ) {
        match message {
            Message::Call(id, call) if takes_credit => self.calls.send(to, id, call, cx),
            message => cx.send(to, message),
        }
    }

    /// Sends the calls of all machines that pass their gates now, and begins reads again.
    pub(super) fn resume(&mut self, cx: &mut Context<'_>) {
        for (partition, HeldCall { caller, id, message }) in cx.gates.take_passing() {
            // Its client has left, and may since have sent a newer request to another shard.
            // Batches go on: one with `acks=0` has nobody who waits, and none may be overtaken.
            let is_append = matches!(message, Message::Call(_, Call::Append(_)));
            if caller != Caller::Machine && !is_append && self.calls.get(id).is_none() {
                continue;
            }
            let to = cx.route(partition);
            self.send_now(to, message, caller == Caller::Home { takes_credit: true }, cx);
            if caller != Caller::Machine && !self.calls.redirect(id, to) {
                cx.send(to, Message::Cancel(id));
            }
        }
        let mut parts = 0;
        while parts < PIECE
            && let Some((ticket, request)) = self.repeats.ready.pop_first()
        {
            match request {
                Request::Fetch(fetch) => {
                    parts += 1 + fetch.parts.len();
                    self.fetch(ticket, fetch, cx);
                }
                Request::Lookup(lookups) => {
                    parts += 1 + lookups.len();
                    self.look_up(ticket, lookups, cx);
                }
                Request::Verify(verify) => self.verify(ticket, verify, cx),
                other => unreachable!("{other:?} is repeated"),
            }
        }
    }

    /// A shard is closing gates. It must get the calls that wait for its credits before the reply,
    /// and those credits may be with calls that wait for the handover.
    pub(crate) fn on_closing(&mut self, closer: ShardId, cx: &mut Context<'_>) {
        self.calls.overdraw(closer, cx);
    }

    /// Gates have opened.
    pub(crate) fn on_opened(&mut self, now: Instant) {
        self.repeats.ready.append(&mut self.repeats.waiting);
        self.repeats.ready_at = now;
    }

    /// Ends a read that has found a log gone to another shard, and keeps its request. Returns
    /// whether the answer is such a read's.
    pub(super) fn repeat_if_moved(
        &mut self,
        from: ShardId,
        id: CallId,
        answer: &Answer,
        cx: &mut Context<'_>,
    ) -> bool {
        let moved = match answer {
            Answer::Read(results) => moved_parts(results),
            Answer::Lookup(results) => moved_parts(results),
            Answer::Verify(result) => moved_parts(slice::from_ref(result)),
            _ => return false,
        };
        if moved.is_empty() {
            return false;
        }
        let Some(call) = self.calls.get(id) else { return false };
        let (ticket, places) = (call.ticket, moved.iter().map(|at| call.indexes[*at] as usize));
        let (moved, mut request): (Vec<_>, _) = match self.joins.get(&ticket) {
            Some(Join::Fetch(join)) => {
                let fetch = join.request().clone();
                (places.map(|at| fetch.parts[at].partition).collect(), Request::Fetch(fetch))
            }
            Some(Join::Lookup(join)) => {
                let parts = join.wanted.clone();
                (places.map(|at| parts[at].partition).collect(), Request::Lookup(parts))
            }
            Some(Join::Verify(verify)) => (vec![verify.partition], Request::Verify(*verify)),
            _ => return false,
        };
        let is_underway = moved.iter().any(|partition| cx.gates.is_closed(*partition));
        if !is_underway && moved.iter().all(|partition| cx.route(*partition) == from) {
            return false;
        }
        // The dropped answers may have had news for a follower, which is urgent only once.
        if let Request::Fetch(fetch) = &mut request
            && matches!(fetch.reader, Reader::Follower { .. })
        {
            fetch.deadline = fetch.deadline.min(cx.now.instant);
        }
        self.cancel(ticket, cx);
        self.calls.close(id);
        let Repeats { waiting, ready, ready_at } = &mut self.repeats;
        if is_underway { waiting } else { ready }.insert(ticket, request);
        *ready_at = cx.now.instant;
        true
    }
}

fn moved_parts<T>(results: &[Result<T, ReadError>]) -> Vec<usize> {
    let is_moved = |at: &usize| matches!(results[*at], Err(ReadError::Moved));
    (0..results.len()).filter(is_moved).collect()
}

/// As [`by_owner`], but a partition with a gate has a call to itself, so no other waits with it.
pub(super) fn by_gate(
    partitions: impl Iterator<Item = TopicPartition> + Clone,
    cx: &Context<'_>,
) -> Vec<(ShardId, Vec<u32>)> {
    let mut owners = by_owner(partitions.clone(), cx);
    if cx.gates.is_empty() {
        return owners;
    }
    let (partitions, mut gated) = (Vec::from_iter(partitions), BTreeMap::new());
    for (to, indexes) in &mut owners {
        for index in indexes.extract_if(.., |index| cx.gates.has(partitions[*index as usize])) {
            gated.entry(partitions[index as usize]).or_insert((*to, Vec::new())).1.push(index);
        }
    }
    owners.retain(|(_, indexes)| !indexes.is_empty());
    owners.extend(gated.into_values());
    owners
}
