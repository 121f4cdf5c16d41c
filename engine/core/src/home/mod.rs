//! The home of a connection is the shard that it is on. Its requests are split by owner and sent as
//! calls, to other shards and to this one alike; the answers are joined again.

mod calls;
mod delete;
mod fetch;
mod handovers;
mod releases;
mod retries;
mod share;
mod standing;
mod timeout;

use std::collections::BTreeSet;

use crate::answers::Answers;
use crate::id::{CallId, Instant, ShardId, Ticket, TopicPartition};
use crate::io::context::Context;
use crate::io::message::{Answer, Call, METADATA_SHARD, Message};
use crate::io::request::{
    Acks, Append, AppendError, Appended, Described, FoundOffset, Lookup, Move, Reply, Request,
};
use crate::io::verify::Verify;
use crate::log::ReadError;
use crate::map::Map;
use crate::metadata::Command;
use crate::partition::Partitions;
use calls::{Calls, OpenCall};
use delete::DeleteJoin;
use fetch::FetchJoin;
use handovers::{Repeats, by_gate};
use retries::Retries;
use share::Shares;
use standing::Standing;

/// What the answers to some calls are put together to.
#[derive(Debug)]
enum Join {
    /// In a cluster with its calls, which may wait long enough to be cancelled.
    Produce(Answers<Result<Appended, AppendError>>, Vec<(ShardId, CallId)>),
    /// A produce that is a single call with so many parts, whose answer is the reply.
    WholeProduce(ShardId, CallId, usize),
    Lookup(LookupJoin),
    Describe(Answers<Result<Described, ReadError>>),
    Move(Answers<Result<(), ReadError>>),
    Producers,
    Verify(Verify),
    Delete(DeleteJoin),
    Fetch(FetchJoin),
    /// The controller's answer to this call.
    Metadata(CallId),
    /// A coordinator's to this one.
    Coordinator(ShardId, CallId),
}

/// A lookup that is not answered.
#[derive(Debug)]
struct LookupJoin {
    wanted: Vec<Lookup>,
    parts: Answers<Result<FoundOffset, ReadError>>,
    /// Its calls, to whom.
    calls: Vec<(ShardId, CallId)>,
}

/// The requests of a shard's connections that are not answered.
#[derive(Debug)]
pub(crate) struct Home {
    joins: Map<Ticket, Join>,
    calls: Calls,
    retries: Retries,
    repeats: Repeats,
    shares: Shares,
    standing: Standing,
    /// Long polls, deletions and produces that have timed out, by when they must be answered.
    deadlines: BTreeSet<(Instant, Ticket)>,
    /// Then an append takes no credit: it may wait for followers, whose reads need one.
    is_in_cluster: bool,
}

impl Home {
    pub(crate) fn new(shards: u16, is_in_cluster: bool) -> Home {
        let (joins, deadlines) = (Map::default(), BTreeSet::new());
        Home {
            joins,
            calls: Calls::new(shards),
            retries: Retries::default(),
            repeats: Repeats::default(),
            shares: Shares::default(),
            standing: Standing::default(),
            deadlines,
            is_in_cluster,
        }
    }

    /// A connection asks for something.
    pub(crate) fn on_request(
        &mut self,
        ticket: Ticket,
        request: Request,
        partitions: &Partitions,
        cx: &mut Context<'_>,
    ) {
        match request {
            Request::Produce(parts) => self.produce(ticket, parts, cx),
            Request::Fetch(fetch) => self.fetch(ticket, fetch, cx),
            Request::Lookup(parts) => self.look_up(ticket, parts, cx),
            Request::Describe(parts) => self.describe(ticket, &parts, cx),
            Request::Move(parts) => self.move_partitions(ticket, &parts, cx),
            Request::Directories => {
                cx.reply(ticket, Reply::Directories(partitions.storage().directories().to_vec()))
            }
            Request::Survey(from) => cx.reply(ticket, partitions.survey(from, cx)),
            Request::ClusterFacts | Request::HighWatermarks(..) => unreachable!("the shard's own"),
            Request::Producers(partition) => self.list_producers(ticket, partition, cx),
            Request::Verify(verify) => self.verify(ticket, verify, cx),
            Request::Delete(delete) => self.delete(ticket, &delete, cx),
            Request::Metadata(command) => self.command(ticket, command, cx),
            Request::Forward(envelope) => {
                let id = self.calls.open(ticket, Vec::new(), cx);
                self.joins.insert(ticket, Join::Metadata(id));
                cx.send(METADATA_SHARD, Message::Forward(id, envelope));
            }
            Request::Share(call) => self.shares.on_request(ticket, *call, cx),
            Request::Group(call) => {
                let to = call.partition;
                self.ask_coordinator(ticket, to, |id| Message::Group(id, call), cx);
            }
            Request::Transaction(call) => {
                let to = call.partition;
                self.ask_coordinator(ticket, to, |id| Message::Transaction(id, call), cx);
            }
            Request::ShareCoordinator(call) => {
                let to = call.partition;
                self.ask_coordinator(ticket, to, |id| Message::ShareCoordinator(id, call), cx);
            }
            Request::ShareState(request) => {
                let id = self.calls.open(ticket, Vec::new(), cx);
                self.joins.insert(ticket, Join::Coordinator(cx.shard, id));
                cx.send(cx.shard, Message::Persist(id, request));
            }
        }
    }

    fn produce(&mut self, ticket: Ticket, parts: Vec<Append>, cx: &mut Context<'_>) {
        if parts.is_empty() {
            return cx.reply(ticket, Reply::Produce(Vec::new()));
        }
        if matches!(parts[0].acks, Acks::None { .. }) {
            for (to, (id, parts)) in self.retries.produce(ticket, parts, cx) {
                self.send_append(to, id, parts, cx);
            }
            return;
        }
        if cx.gates.is_empty()
            && let Some(to) = sole_owner(&parts, cx)
        {
            let count = parts.len();
            let id = self.call_append(ticket, to, (Vec::new(), parts), cx);
            self.joins.insert(ticket, Join::WholeProduce(to, id, count));
            return;
        }
        let owners = by_gate(parts.iter().map(|part| part.partition), cx);
        let (answers, mut sent) = (Answers::new(parts.len()), Vec::new());
        let mut parts: Vec<Option<Append>> = parts.into_iter().map(Some).collect();
        for (to, indexes) in owners {
            // The batches of a transaction may wait for its coordinator; no others wait with them.
            let is_plain = |index: &u32| {
                parts[*index as usize].as_ref().is_some_and(|part| part.transaction.is_none())
            };
            let calls: [Vec<u32>; 2] = match indexes.iter().all(is_plain) {
                true => [indexes, Vec::new()],
                false => <(Vec<u32>, Vec<u32>)>::into(indexes.into_iter().partition(is_plain)),
            };
            for indexes in calls.into_iter().filter(|indexes| !indexes.is_empty()) {
                let asked = indexes.iter().filter_map(|at| parts[*at as usize].take()).collect();
                let id = self.call_append(ticket, to, (indexes, asked), cx);
                if self.is_in_cluster {
                    sent.push((to, id));
                }
            }
        }
        self.joins.insert(ticket, Join::Produce(answers, sent));
    }

    fn call_append(
        &mut self,
        ticket: Ticket,
        to: ShardId,
        (indexes, parts): (Vec<u32>, Vec<Append>),
        cx: &mut Context<'_>,
    ) -> CallId {
        let id = self.calls.open(ticket, indexes, cx);
        let (to, takes_credit) = ((to, parts[0].partition), !self.is_in_cluster);
        self.send_gated(to, (id, Message::Call(id, Call::Append(parts))), takes_credit, cx);
        id
    }

    /// Sends batches with `acks=0`. They need no gate, since their refusal is retried.
    fn send_append(&mut self, to: ShardId, id: CallId, parts: Vec<Append>, cx: &mut Context<'_>) {
        match self.is_in_cluster {
            true => cx.send(to, Message::Call(id, Call::Append(parts))),
            false => self.calls.send(to, id, Call::Append(parts), cx),
        }
    }

    /// An owner cannot take a batch with `acks=0` now.
    pub(crate) fn on_returned(&mut self, id: CallId, part: u32, append: Append, cx: &Context<'_>) {
        self.retries.on_returned(id, part, append, cx.now.instant);
    }

    /// A call waits for the object store.
    pub(crate) fn on_deferred(&mut self, from: ShardId, id: CallId, cx: &mut Context<'_>) {
        self.calls.on_deferred(from, id, cx);
    }

    /// The shard stops: no further batch is retried.
    pub(crate) fn stop(&mut self) {
        self.retries.stop();
    }

    fn look_up(&mut self, ticket: Ticket, parts: Vec<Lookup>, cx: &mut Context<'_>) {
        if parts.is_empty() {
            return cx.reply(ticket, Reply::Lookup(Vec::new()));
        }
        let asked = self.split(ticket, &parts, |part| part.partition, cx);
        let calls = asked.iter().map(|(to, id, _)| (*to, *id)).collect();
        for (to, id, asked) in asked {
            self.calls.send(to, id, Call::Lookup(asked), cx);
        }
        let join = LookupJoin { parts: Answers::new(parts.len()), wanted: parts, calls };
        self.joins.insert(ticket, Join::Lookup(join));
    }

    fn verify(&mut self, ticket: Ticket, verify: Verify, cx: &mut Context<'_>) {
        let id = self.calls.open(ticket, Vec::new(), cx);
        self.joins.insert(ticket, Join::Verify(verify));
        cx.send(cx.route(verify.partition), Message::Call(id, Call::Verify(verify)));
    }

    fn describe(&mut self, ticket: Ticket, parts: &[TopicPartition], cx: &mut Context<'_>) {
        if parts.is_empty() {
            return cx.reply(ticket, Reply::Describe(Vec::new()));
        }
        for (to, id, asked) in self.split(ticket, parts, |part| *part, cx) {
            let to = (to, asked[0]);
            self.send_gated(to, (id, Message::Call(id, Call::Describe(asked))), true, cx);
        }
        self.joins.insert(ticket, Join::Describe(Answers::new(parts.len())));
    }

    fn move_partitions(&mut self, ticket: Ticket, parts: &[Move], cx: &mut Context<'_>) {
        if parts.is_empty() {
            return cx.reply(ticket, Reply::Move(Vec::new()));
        }
        for (to, id, asked) in self.split(ticket, parts, |part| part.partition, cx) {
            let to = (to, asked[0].partition);
            self.send_gated(to, (id, Message::Call(id, Call::Move(asked))), true, cx);
        }
        self.joins.insert(ticket, Join::Move(Answers::new(parts.len())));
    }

    fn list_producers(&mut self, ticket: Ticket, partition: TopicPartition, cx: &mut Context<'_>) {
        let id = self.calls.open(ticket, Vec::new(), cx);
        self.joins.insert(ticket, Join::Producers);
        let to = (cx.route(partition), partition);
        self.send_gated(to, (id, Message::Call(id, Call::Producers(partition))), true, cx);
    }

    /// What each owner is to be asked of a request, with a name for the call.
    fn split<Q: Copy>(
        &mut self,
        ticket: Ticket,
        parts: &[Q],
        partition: fn(&Q) -> TopicPartition,
        cx: &mut Context<'_>,
    ) -> Vec<(ShardId, CallId, Vec<Q>)> {
        let owners = by_gate(parts.iter().map(partition), cx);
        let calls = owners.into_iter().map(|(to, indexes)| {
            let asked = indexes.iter().map(|index| parts[*index as usize]).collect();
            (to, self.calls.open(ticket, indexes, cx), asked)
        });
        calls.collect()
    }

    fn command(&mut self, ticket: Ticket, command: Command, cx: &mut Context<'_>) {
        let id = self.calls.open(ticket, Vec::new(), cx);
        self.joins.insert(ticket, Join::Metadata(id));
        cx.send_command(id, command);
    }

    fn ask_coordinator(
        &mut self,
        ticket: Ticket,
        partition: TopicPartition,
        message: impl FnOnce(CallId) -> Message,
        cx: &mut Context<'_>,
    ) {
        let id = self.calls.open(ticket, Vec::new(), cx);
        let to = cx.route(partition);
        self.joins.insert(ticket, Join::Coordinator(to, id));
        self.send_gated((to, partition), (id, message(id)), false, cx);
    }

    /// An owner, a coordinator or the controller has answered a call.
    pub(crate) fn on_answer(
        &mut self,
        from: ShardId,
        id: CallId,
        answer: Answer,
        cx: &mut Context<'_>,
    ) {
        let free = matches!(
            answer,
            Answer::Metadata(_)
                | Answer::Forward(_)
                | Answer::Share(_)
                | Answer::Group(_)
                | Answer::Transaction(_)
                | Answer::ShareState(_)
                | Answer::Delete(_)
                | Answer::Verify(_)
        ) || (self.is_in_cluster && matches!(answer, Answer::Append(_)));
        if from != cx.shard && !free {
            self.calls.on_answered(from, id, cx);
        }
        if self.repeat_if_moved(from, id, &answer, cx) {
            return;
        }
        match answer {
            Answer::Append(results) if self.retries.awaits(id) => {
                self.retries.on_answer(id, results, cx)
            }
            Answer::Append(_) | Answer::Lookup(_) | Answer::Describe(_) | Answer::Move(_) => {
                self.join_parts(id, answer, cx)
            }
            Answer::Producers(result) => self.join_one(id, Reply::Producers(result), cx),
            Answer::Verify(result) => self.join_one(id, Reply::Verify(result), cx),
            Answer::Share(reply) => self.shares.on_answer(id, reply, cx),
            // Their share-partition is gone.
            Answer::DeadLetters(_) => {}
            Answer::Read(results) => self.join_fetch(id, results, cx),
            Answer::Delete(results) => self.join_delete(id, results, cx),
            Answer::Metadata(result) => self.join_one(id, Reply::Metadata(result), cx),
            Answer::Forward(result) => self.join_one(id, Reply::Forward(result), cx),
            Answer::Group(result) => self.join_one(id, Reply::Group(result), cx),
            Answer::Transaction(result) => self.join_one(id, Reply::Transaction(result), cx),
            Answer::ShareState(result) => self.join_one(id, Reply::ShareState(result), cx),
        }
    }

    /// An owner has answered its parts of a request; with the last one the request is.
    fn join_parts(&mut self, id: CallId, answer: Answer, cx: &mut Context<'_>) {
        let Some(OpenCall { ticket, indexes, .. }) = self.calls.close(id) else { return };
        let reply = match (self.joins.get_mut(&ticket), answer) {
            (Some(Join::Produce(parts, _)), Answer::Append(results)) => {
                parts.put_all(&indexes, results).then(|| Reply::Produce(parts.take()))
            }
            (Some(Join::WholeProduce(..)), Answer::Append(results)) => {
                Some(Reply::Produce(results))
            }
            (Some(Join::Lookup(LookupJoin { parts, .. })), Answer::Lookup(results)) => {
                parts.put_all(&indexes, results).then(|| Reply::Lookup(parts.take()))
            }
            (Some(Join::Describe(parts)), Answer::Describe(results)) => {
                parts.put_all(&indexes, results).then(|| Reply::Describe(parts.take()))
            }
            (Some(Join::Move(parts)), Answer::Move(results)) => {
                parts.put_all(&indexes, results).then(|| Reply::Move(parts.take()))
            }
            _ => None,
        };
        if let Some(reply) = reply {
            self.joins.remove(&ticket);
            cx.reply(ticket, reply);
        }
    }

    fn join_one(&mut self, id: CallId, reply: Reply, cx: &mut Context<'_>) {
        let Some(call) = self.calls.close(id) else { return };
        if self.joins.remove(&call.ticket).is_some() {
            cx.reply(call.ticket, reply);
        }
    }

    /// Nobody waits for this request any more. What it appends or deletes is all the same; other
    /// things that have not begun by then do not.
    pub(crate) fn cancel(&mut self, ticket: Ticket, cx: &mut Context<'_>) {
        match self.joins.remove(&ticket) {
            Some(Join::Fetch(fetch)) => self.cancel_fetch(ticket, fetch, cx),
            Some(Join::Lookup(LookupJoin { calls, .. }) | Join::Produce(_, calls)) => {
                calls.into_iter().for_each(|(to, id)| self.calls.cancel(to, id, cx));
            }
            Some(Join::WholeProduce(to, id, _)) if self.is_in_cluster => {
                self.calls.cancel(to, id, cx)
            }
            Some(Join::Metadata(id)) => self.calls.cancel(METADATA_SHARD, id, cx),
            Some(Join::Coordinator(to, id)) => self.calls.cancel(to, id, cx),
            Some(Join::Delete(delete)) => self.end_delete(ticket, &delete, cx),
            Some(Join::WholeProduce(..) | Join::Describe(_) | Join::Move(_) | Join::Producers)
            | Some(Join::Verify(_)) => {}
            None => {
                self.retries.cancel(ticket);
                self.repeats.cancel(ticket);
                self.shares.cancel(ticket, cx);
            }
        }
    }

    /// Answers what must be by now.
    fn expire(&mut self, cx: &mut Context<'_>) {
        while let Some((deadline, ticket)) = self.deadlines.first().copied() {
            if deadline > cx.now.instant {
                return;
            }
            self.deadlines.remove(&(deadline, ticket));
            match self.joins.get(&ticket) {
                Some(Join::Fetch(_)) => self.expire_fetch(ticket, cx),
                Some(Join::Delete(_)) => self.expire_delete(ticket, cx),
                _ => self.expire_produce(ticket, cx),
            }
        }
    }

    /// Time has passed: long polls may be late, and calls that were put off go.
    pub(crate) fn on_tick(&mut self, cx: &mut Context<'_>) {
        self.expire(cx);
        self.resume(cx);
        self.calls.on_tick(cx);
        self.shares.on_tick(cx);
        self.standing.on_tick(cx);
        for (to, (id, parts)) in self.retries.on_tick(cx) {
            self.send_append(to, id, parts, cx);
        }
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        let polls = self.deadlines.first().map(|(deadline, _)| *deadline);
        [
            polls,
            self.calls.next_deadline(),
            self.retries.next_deadline(),
            self.repeats.next_deadline(),
            self.shares.next_deadline(),
            self.standing.next_deadline(),
        ]
        .into_iter()
        .flatten()
        .min()
    }

    /// Requests that are not answered with the deadlines of long polls, and what calls hold.
    pub(crate) fn held(&self) -> (usize, usize) {
        let others = self.retries.held() + self.repeats.held() + self.shares.held();
        (self.joins.len() + self.deadlines.len() + others, self.calls.held())
    }
}

/// The owner of all these batches, if they have the same one and can be a single call.
fn sole_owner(parts: &[Append], cx: &Context<'_>) -> Option<ShardId> {
    let kind = |part: &Append| (cx.route(part.partition), part.transaction.is_some());
    let (first, others) = parts.split_first()?;
    let first = kind(first);
    others.iter().all(|part| kind(part) == first).then_some(first.0)
}

/// The places of parts by owner; owners in order.
fn by_owner(
    partitions: impl Iterator<Item = TopicPartition>,
    cx: &Context<'_>,
) -> Vec<(ShardId, Vec<u32>)> {
    let mut owners: Vec<(ShardId, Vec<u32>)> = Vec::new();
    for (index, partition) in (0..).zip(partitions) {
        let owner = cx.route(partition);
        match owners.binary_search_by_key(&owner, |(owner, _)| *owner) {
            Ok(at) => owners[at].1.push(index),
            Err(at) => owners.insert(at, (owner, vec![index])),
        }
    }
    owners
}
