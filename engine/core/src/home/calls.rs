//! Calls to owners. A call uses one credit of its target; without a credit it waits here, in order,
//! while this shard goes on serving others' calls. So two shards that call each other never wait
//! for each other.

use std::collections::{BTreeSet, VecDeque};

use crate::id::{CallId, Instant, ShardId, Ticket};
use crate::io::context::Context;
use crate::io::message::{Call, Message};
use crate::limits::CREDITS;
use crate::map::Map;
use crate::queue::Queue;

/// A call that is not answered, or, for a long poll, may still be woken.
#[derive(Debug)]
pub(super) struct OpenCall {
    pub(super) ticket: Ticket,
    /// Which parts of the request it asks for.
    pub(super) indexes: Vec<u32>,
    /// Where it has gone after a wait at a gate.
    redirected: Option<ShardId>,
}

/// Calls to one shard.
#[derive(Debug)]
struct Line {
    /// Negative while it is overdrawn.
    credits: i64,
    waiting: VecDeque<(CallId, Call)>,
}

/// The calls of a shard's connections.
#[derive(Debug)]
pub(super) struct Calls {
    open: Map<CallId, OpenCall>,
    lines: Vec<Line>,
    /// Unanswered calls whose credits are back.
    deferred: BTreeSet<CallId>,
    /// Calls to this shard itself that are for later turns.
    later: Queue<CallId, Call>,
    /// When the next of them goes, if there is one.
    due: Option<Instant>,
}

impl Calls {
    pub(super) fn new(shards: u16) -> Calls {
        let line = || Line { credits: CREDITS.into(), waiting: VecDeque::new() };
        let lines = (0..shards).map(|_| line()).collect();
        Calls {
            open: Map::default(),
            lines,
            deferred: BTreeSet::new(),
            later: Queue::default(),
            due: None,
        }
    }

    /// A name for a call that will be sent, for these parts of a request.
    pub(super) fn open(
        &mut self,
        ticket: Ticket,
        indexes: Vec<u32>,
        cx: &mut Context<'_>,
    ) -> CallId {
        let id = cx.next_call();
        self.open.insert(id, OpenCall { ticket, indexes, redirected: None });
        id
    }

    /// Gives the name of an earlier call, whose owner still watches, to these parts of a request.
    pub(super) fn reopen(&mut self, id: CallId, ticket: Ticket, indexes: Vec<u32>) {
        self.open.insert(id, OpenCall { ticket, indexes, redirected: None });
    }

    pub(super) fn get(&self, id: CallId) -> Option<&OpenCall> {
        self.open.get(&id)
    }

    /// Forgets a call: no more is expected of it.
    pub(super) fn close(&mut self, id: CallId) -> Option<OpenCall> {
        self.open.remove(&id)
    }

    /// Sends a call as soon as there is a credit for it.
    pub(super) fn send(&mut self, to: ShardId, id: CallId, call: Call, cx: &mut Context<'_>) {
        if to == cx.shard {
            return cx.send(to, Message::Call(id, call));
        }
        let Some(line) = self.lines.get_mut(usize::from(to.0)) else { return };
        if line.credits <= 0 {
            return line.waiting.push_back((id, call));
        }
        line.credits -= 1;
        cx.send(to, Message::Call(id, call));
    }

    /// Sends all calls that wait for a shard's credits.
    pub(super) fn overdraw(&mut self, to: ShardId, cx: &mut Context<'_>) {
        let line = &mut self.lines[usize::from(to.0)];
        for (id, call) in line.waiting.drain(..) {
            line.credits -= 1;
            cx.send(to, Message::Call(id, call));
        }
    }

    /// Notes where a call has gone from its gate. Returns whether anybody waits for it.
    pub(super) fn redirect(&mut self, id: CallId, to: ShardId) -> bool {
        self.open.get_mut(&id).map(|call| call.redirected = Some(to)).is_some()
    }

    /// The shard that has a call which was meant for `to`, unless the call is closed.
    pub(super) fn target(&self, to: ShardId, id: CallId) -> Option<ShardId> {
        self.open.get(&id).map(|call| call.redirected.unwrap_or(to))
    }

    /// Calls this shard itself in a turn to come: one call of many.
    pub(super) fn send_later(&mut self, id: CallId, call: Call, cx: &Context<'_>) {
        self.later.push(id, call);
        self.due = Some(cx.now.instant);
    }

    /// An owner returns a call's credit before the answer.
    pub(super) fn on_deferred(&mut self, from: ShardId, id: CallId, cx: &mut Context<'_>) {
        if self.deferred.insert(id) {
            self.return_credit(from, cx);
        }
    }

    /// A call that took a credit is answered.
    pub(super) fn on_answered(&mut self, from: ShardId, id: CallId, cx: &mut Context<'_>) {
        if !self.deferred.remove(&id) {
            self.return_credit(from, cx);
        }
    }

    /// A credit is back: what waits for it goes.
    fn return_credit(&mut self, from: ShardId, cx: &mut Context<'_>) {
        let Some(line) = self.lines.get_mut(usize::from(from.0)) else { return };
        match line.waiting.pop_front_if(|_| line.credits >= 0) {
            Some((id, call)) => cx.send(from, Message::Call(id, call)),
            None => line.credits += 1,
        }
    }

    /// Nobody waits for a call any more: the owner is told, if it knows of it.
    pub(super) fn cancel(&mut self, to: ShardId, id: CallId, cx: &mut Context<'_>) {
        let Some(call) = self.close(id) else { return };
        let to = call.redirected.unwrap_or(to);
        if !self.withdraw(to, id) {
            cx.send(to, Message::Cancel(id));
        }
    }

    /// Takes back a call that is not sent yet; whether it was not.
    pub(super) fn withdraw(&mut self, to: ShardId, id: CallId) -> bool {
        if self.later.remove(&id).is_some() {
            return true;
        }
        let Some(line) = self.lines.get_mut(usize::from(to.0)) else { return false };
        let at = line.waiting.iter().position(|(waiting, _)| *waiting == id);
        at.and_then(|at| line.waiting.remove(at)).is_some()
    }

    /// Sends the next of those that were for later.
    pub(super) fn on_tick(&mut self, cx: &mut Context<'_>) {
        if self.due.take().is_none() {
            return;
        }
        if let Some((id, call)) = self.later.pop() {
            cx.send(cx.shard, Message::Call(id, call));
        }
        self.due = (!self.later.is_empty()).then_some(cx.now.instant);
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.due
    }

    /// Calls that are not answered, those that wait for a credit, and credits that are not back.
    pub(super) fn held(&self) -> usize {
        let out = |line: &Line| (i64::from(CREDITS) - line.credits) as usize + line.waiting.len();
        self.open.len() + self.deferred.len() + self.lines.iter().map(out).sum::<usize>()
    }
}
