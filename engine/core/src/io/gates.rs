//! The gates at which a shard's calls wait while a log is handed over (docs/design/placement.md).
//!
//! The shard that has the log closes its gate on every shard, and each confirms that behind its
//! earlier calls. So no call is on its way when the log stops taking appends, and none is refused.
//! A call that waits keeps its request's memory charged, so the budget for requests bounds them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::group::request::{CommitRequest, Request};
use crate::id::{CallId, Instant, ShardId, TopicPartition};
use crate::io::handover::Closure;
use crate::io::message::{Call, Message};

/// Calls that one step lets through, and the bytes of their batches, unless it is one call.
const PIECE: usize = if cfg!(test) { 2 } else { 250 };
const PIECE_BYTES: usize = 4 << 20;

/// Whose a call is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Caller {
    /// The home's, which needs a credit for it or not.
    Home { takes_credit: bool },
    /// Another machine's.
    Machine,
}

/// A call about one partition that waits.
#[derive(Debug)]
pub(crate) struct HeldCall {
    pub(crate) caller: Caller,
    pub(crate) id: CallId,
    pub(crate) message: Message,
}

impl HeldCall {
    /// The least closure that holds it.
    fn closure(&self) -> Closure {
        let is_transactional = match &self.message {
            Message::Call(_, Call::Append(parts)) => parts[0].transaction.is_some(),
            Message::Group(_, call) => {
                matches!(call.request, Request::Commit(CommitRequest { within: Some(_), .. }))
            }
            _ => false,
        };
        if is_transactional { Closure::Transactions } else { Closure::All }
    }

    fn bytes(&self) -> usize {
        let Message::Call(_, Call::Append(parts)) = &self.message else { return 0 };
        parts.iter().map(|part| part.batch.len()).sum()
    }
}

/// It exists while it is closed or has calls, so no call overtakes one that has waited.
#[derive(Debug, Default)]
struct Gate {
    /// With the shard that has closed it.
    closed: Option<(Closure, ShardId)>,
    /// By the least closure that holds them.
    lines: [VecDeque<HeldCall>; 2],
}

impl Gate {
    fn next_passing(&mut self) -> Option<HeldCall> {
        let holding = self.closed.map_or(0, |(closure, _)| closure as usize + 1);
        self.lines[holding..].iter_mut().find_map(VecDeque::pop_front)
    }
}

/// The gates of a shard.
#[derive(Debug, Default)]
pub(crate) struct Gates {
    all: BTreeMap<TopicPartition, Gate>,
    /// Those through which a call may pass now.
    ready: BTreeSet<TopicPartition>,
    ready_at: Instant,
}

impl Gates {
    pub(crate) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// Whether a partition's calls must go to [`hold`](Self::hold).
    pub(crate) fn has(&self, partition: TopicPartition) -> bool {
        !self.all.is_empty() && self.all.contains_key(&partition)
    }

    pub(crate) fn is_closed(&self, partition: TopicPartition) -> bool {
        self.all.get(&partition).is_some_and(|gate| gate.closed.is_some())
    }

    pub(crate) fn close(&mut self, partition: TopicPartition, closure: Closure, closer: ShardId) {
        self.all.entry(partition).or_default().closed = Some((closure, closer));
    }

    /// Opens a gate, unless another shard has closed it since.
    pub(crate) fn open(&mut self, partition: TopicPartition, closer: ShardId, now: Instant) {
        let Some(gate) = self.all.get_mut(&partition) else { return };
        gate.closed.take_if(|(_, by)| *by == closer);
        if gate.closed.is_none() && gate.lines.iter().all(VecDeque::is_empty) {
            self.all.remove(&partition);
            self.ready.remove(&partition);
        } else {
            self.ready.insert(partition);
            self.ready_at = now;
        }
    }

    pub(crate) fn hold(&mut self, partition: TopicPartition, call: HeldCall, now: Instant) {
        let gate = self.all.get_mut(&partition).expect("the partition has a gate");
        let closure = call.closure();
        gate.lines[closure as usize].push_back(call);
        if gate.closed.is_none_or(|(closed, _)| closed < closure) {
            self.ready.insert(partition);
            self.ready_at = now;
        }
    }

    /// The next calls that pass. They must be sent before any other.
    pub(crate) fn take_passing(&mut self) -> Vec<(TopicPartition, HeldCall)> {
        let (mut passing, mut bytes) = (Vec::new(), 0);
        while let Some(&partition) = self.ready.first() {
            let gate = self.all.get_mut(&partition).expect("a ready gate exists");
            let has_calls = gate.lines.iter().any(|line| !line.is_empty());
            if has_calls && (passing.len() == PIECE || bytes >= PIECE_BYTES) {
                break;
            }
            if let Some(call) = gate.next_passing() {
                bytes += call.bytes();
                passing.push((partition, call));
                continue;
            }
            self.ready.pop_first();
            if gate.closed.is_none() {
                self.all.remove(&partition);
            }
        }
        passing
    }

    /// Drops the calls that are not wanted any more, and returns their names.
    pub(crate) fn withdraw(&mut self, is_unwanted: impl Fn(CallId) -> bool) -> Vec<CallId> {
        let mut withdrawn = Vec::new();
        for line in self.all.values_mut().flat_map(|gate| &mut gate.lines) {
            withdrawn.extend(line.iter().map(|call| call.id).filter(|id| is_unwanted(*id)));
            line.retain(|call| !is_unwanted(call.id));
        }
        withdrawn
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        (!self.ready.is_empty()).then_some(self.ready_at)
    }
}
