//! Closes and opens the [gates](crate::io::gates) of all shards for this shard's handovers.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::id::{ShardId, TopicPartition};
use crate::io::context::Context;
use crate::io::handover::{Closure, GateMessage};
use crate::io::message::Message;
use crate::shard::Shard;

/// Identifies the closing of a gate.
#[derive(Clone, Copy, Debug)]
pub(super) struct Closing(u64);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Action {
    Close(Closure),
    /// A gate that this shard has closed.
    Open(ShardId),
}

/// The changes of gates that a shard has asked for.
#[derive(Debug, Default)]
pub(super) struct Gatekeeper {
    /// In order. Each has the number after the one before it.
    unsent: Vec<(Action, TopicPartition)>,
    /// The number of the last that was sent.
    sent: u64,
    /// The last number that each shard has confirmed.
    confirmed: BTreeMap<ShardId, u64>,
    /// The last that all have.
    confirmed_by_all: u64,
}

impl Gatekeeper {
    pub(super) fn is_idle(&self) -> bool {
        self.unsent.is_empty()
    }

    pub(super) fn close(&mut self, partition: TopicPartition, closure: Closure) -> Closing {
        self.unsent.push((Action::Close(closure), partition));
        Closing(self.sent + self.unsent.len() as u64)
    }

    /// Opens a gate that `closer` has closed: this shard, or the one from which the log has come.
    pub(super) fn open(&mut self, partition: TopicPartition, closer: ShardId) {
        self.unsent.push((Action::Open(closer), partition));
    }

    /// Whether all calls have arrived that were sent before this closing.
    pub(super) fn is_confirmed(&self, closing: Closing) -> bool {
        closing.0 <= self.confirmed_by_all
    }

    pub(super) fn on_closed(&mut self, from: ShardId, number: u64, cx: &Context<'_>) {
        self.confirmed.insert(from, number);
        if self.confirmed.len() == cx.placement.shards().len() {
            self.confirmed_by_all = self.confirmed.values().copied().min().unwrap_or_default();
        }
    }

    /// Tells all shards. They must know of a log's new owner before its gate opens.
    pub(super) fn announce(&mut self, cx: &mut Context<'_>) {
        for same in std::mem::take(&mut self.unsent).chunk_by(|one, next| one.0 == next.0) {
            self.sent += same.len() as u64;
            let partitions = Arc::from_iter(same.iter().map(|(_, partition)| *partition));
            let message = match same[0].0 {
                Action::Close(closure) => GateMessage::Close(partitions, closure, self.sent),
                Action::Open(closer) => GateMessage::Open(partitions, closer),
            };
            cx.placement.shards().for_each(|shard| cx.send(shard, Message::Gate(message.clone())));
        }
    }
}

impl Shard {
    pub(super) fn on_gate(&mut self, from: ShardId, message: GateMessage, cx: &mut Context<'_>) {
        match message {
            GateMessage::Close(partitions, closure, number) => {
                partitions.iter().for_each(|partition| cx.gates.close(*partition, closure, from));
                self.home.on_closing(from, cx);
                cx.send(from, Message::Gate(GateMessage::Closed(number)));
            }
            GateMessage::Closed(number) => self.handovers.on_closed(from, number, cx),
            GateMessage::Open(partitions, closer) => {
                if closer != from {
                    // That shard's own release may be slower than the log.
                    self.reroute(|owners| owners.release(closer, &partitions), cx);
                }
                let now = cx.now.instant;
                partitions.iter().for_each(|partition| cx.gates.open(*partition, closer, now));
                self.home.on_opened(now);
            }
        }
    }
}
