//! Produces with `acks=0`. Their producers cannot retry, so the home does while a log passes to
//! another shard or directory, or lacks memory.
//!
//! The batches of a partition keep their order. They are in flight to one shard at a time, and an
//! owner that returns a batch also returns those that are pipelined behind it. A held batch keeps
//! its frame charged, or its request if it is a copy, so the budget for requests bounds them.

use std::collections::{BTreeMap, BTreeSet};

use crate::answers::Answers;
use crate::id::{CallId, Instant, ShardId, Ticket, TopicPartition};
use crate::io::context::Context;
use crate::io::request::{Acks, Append, AppendError, Appended, Reply};
use crate::map::Map;

/// Milliseconds between two attempts.
const BACKOFF_MS: u64 = 10;

/// Milliseconds after its arrival from which a batch's refusal is final.
const RETRY_FOR_MS: u64 = 30_000;

/// Held batches that one step sends.
const PIECE: usize = if cfg!(test) { 2 } else { 1_000 };

/// The append calls to send, one for each owner.
pub(super) type Outgoing = BTreeMap<ShardId, (CallId, Vec<Append>)>;

/// A batch's place in its request. Ordered by arrival.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    number: u64,
    arrived: Instant,
    ticket: Ticket,
    index: u32,
}

/// A partition with batches that are in flight or held.
#[derive(Debug)]
struct Line {
    /// The shard that has the batches in flight.
    to: ShardId,
    in_flight: usize,
    /// Whether one of those was returned.
    is_refused: bool,
    held: BTreeMap<Place, Append>,
    /// When the held batches are due, or last were.
    retry_at: Instant,
}

impl Line {
    fn may_send(&self, to: ShardId) -> bool {
        self.in_flight == 0 || (self.to == to && !self.is_refused)
    }
}

/// The undecided batches with `acks=0` of a shard's connections.
#[derive(Debug, Default)]
pub(super) struct Retries {
    requests: Map<Ticket, Answers<Result<Appended, AppendError>>>,
    lines: Map<TopicPartition, Line>,
    /// The parts of each call. One that is held again has no place.
    calls: Map<CallId, Vec<(TopicPartition, Option<Place>)>>,
    due: BTreeSet<(Instant, TopicPartition)>,
    arrivals: u64,
    is_stopped: bool,
}

impl Retries {
    pub(super) fn produce(
        &mut self,
        ticket: Ticket,
        parts: Vec<Append>,
        cx: &mut Context<'_>,
    ) -> Outgoing {
        self.requests.insert(ticket, Answers::new(parts.len()));
        let mut outgoing = Outgoing::new();
        for (index, append) in (0..).zip(parts) {
            self.arrivals += 1;
            let place = Place { number: self.arrivals, arrived: cx.now.instant, ticket, index };
            let to = cx.route(append.partition);
            match self.lines.get_mut(&append.partition) {
                Some(line) if !line.held.is_empty() || !line.may_send(to) => {
                    line.held.insert(place, append);
                }
                _ => self.send(to, (place, append), &mut outgoing, cx),
            }
        }
        outgoing
    }

    fn send(
        &mut self,
        to: ShardId,
        (place, append): (Place, Append),
        outgoing: &mut Outgoing,
        cx: &mut Context<'_>,
    ) {
        let new = || Line {
            to,
            in_flight: 0,
            is_refused: false,
            held: BTreeMap::new(),
            retry_at: Instant(0),
        };
        let line = self.lines.entry(append.partition).or_insert_with(new);
        let acks = Acks::None { is_pipelined: line.in_flight > 0 };
        (line.to, line.in_flight, line.is_refused) = (to, line.in_flight + 1, false);
        let (id, parts) = outgoing.entry(to).or_insert_with(|| (cx.next_call(), Vec::new()));
        self.calls.entry(*id).or_default().push((append.partition, Some(place)));
        parts.push(Append { acks, ..append });
    }

    pub(super) fn awaits(&self, id: CallId) -> bool {
        self.calls.contains_key(&id)
    }

    pub(super) fn on_returned(&mut self, id: CallId, part: u32, append: Append, now: Instant) {
        let (partition, place) =
            &mut self.calls.get_mut(&id).expect("the call is open")[part as usize];
        let line = self.lines.get_mut(partition).expect("the batch is in flight");
        line.is_refused = true;
        if let Some(place) = place.take_if(|place| now.ms_since(place.arrived) < RETRY_FOR_MS) {
            line.held.insert(place, append);
        }
    }

    pub(super) fn on_answer(
        &mut self,
        id: CallId,
        results: Vec<Result<Appended, AppendError>>,
        cx: &mut Context<'_>,
    ) {
        let parts = self.calls.remove(&id).expect("the call is open");
        assert_eq!(parts.len(), results.len(), "an owner answers each part");
        for ((partition, place), result) in parts.into_iter().zip(results) {
            let line = self.lines.get_mut(&partition).expect("the batch is in flight");
            line.in_flight -= 1;
            if line.in_flight == 0 && line.held.is_empty() {
                self.lines.remove(&partition);
            } else if line.in_flight == 0 && !self.is_stopped {
                self.due.remove(&(line.retry_at, partition));
                line.retry_at =
                    cx.now.instant.plus_ms(if line.is_refused { BACKOFF_MS } else { 0 });
                self.due.insert((line.retry_at, partition));
            }
            if let Some(Place { ticket, index, .. }) = place
                && let Some(answers) = self.requests.get_mut(&ticket)
            {
                answers.put(index, result);
                if answers.is_whole() {
                    cx.reply(ticket, Reply::Produce(answers.take()));
                    self.requests.remove(&ticket);
                }
            }
        }
    }

    /// The request's batches are still retried: such a producer may close its connection at once.
    pub(super) fn cancel(&mut self, ticket: Ticket) {
        self.requests.remove(&ticket);
    }

    pub(super) fn stop(&mut self) {
        self.is_stopped = true;
        self.due.clear();
    }

    /// Sends some of the held batches that are due.
    pub(super) fn on_tick(&mut self, cx: &mut Context<'_>) -> Outgoing {
        let mut outgoing = Outgoing::new();
        for _ in 0..PIECE {
            let due = self.due.first().filter(|(at, _)| *at <= cx.now.instant);
            let Some(&(_, partition)) = due else { break };
            let to = cx.route(partition);
            let line = self.lines.get_mut(&partition).filter(|line| line.may_send(to));
            match line.and_then(|line| line.held.pop_first()) {
                Some(held) => self.send(to, held, &mut outgoing, cx),
                None => _ = self.due.pop_first(),
            }
        }
        outgoing
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.due.first().map(|(at, _)| *at)
    }

    pub(super) fn held(&self) -> usize {
        self.requests.len() + self.lines.len() + self.calls.len()
    }
}
