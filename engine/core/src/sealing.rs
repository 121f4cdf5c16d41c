//! Aborts the transactions that a mirror has left open in a sealed topic.
//!
//! Nothing is stored. A leader derives the work from its log, so after a crash, an election or a
//! handover the next leader continues. The log refuses other batches until the markers are in it.

use std::collections::{BTreeMap, BTreeSet};

use crate::id::{CallId, Instant, Offset, TopicPartition};
use crate::io::context::Context;
use crate::io::message::{Answer, Call, Message};
use crate::io::request::Append;
use crate::io::role::Role;
use crate::log::Log;
use crate::partition::Partitions;
use crate::tiered;
use crate::tiering::{Tierer, seal_awaits_store};

/// Markers that one step makes.
const MARKERS: usize = if cfg!(test) { 2 } else { 500 };

/// Milliseconds before refused markers are made again.
const RETRY_MS: u64 = 100;

/// Milliseconds for which a seal waits for the store's outcome of a transaction with local records.
/// A failover must not depend on the store.
const STORE_WAIT_MS: u64 = 10_000;

/// The partitions of a shard that are being sealed.
#[derive(Debug, Default)]
pub(crate) struct Sealer {
    /// Each has either a timer or a call. With the time at which its seal began.
    partitions: BTreeMap<TopicPartition, Instant>,
    timers: BTreeSet<(Instant, TopicPartition)>,
    calls: BTreeMap<CallId, TopicPartition>,
    is_stopped: bool,
}

impl Sealer {
    /// A partition has a new role, config or shard.
    pub(crate) fn consider(&mut self, partition: TopicPartition, all: &Partitions, now: Instant) {
        if to_abort(partition, all).is_some() && !self.partitions.contains_key(&partition) {
            self.partitions.insert(partition, now);
            self.timers.insert((now, partition));
        }
    }

    /// Sends the markers that are due.
    pub(crate) fn on_tick(&mut self, all: &Partitions, tierer: &Tierer, cx: &mut Context<'_>) {
        let mut left = MARKERS;
        while left > 0 && self.next_deadline().is_some_and(|due| due <= cx.now.instant) {
            let (_, partition) = self.timers.pop_first().expect("a timer is due");
            let Some(log) = to_abort(partition, all) else {
                self.partitions.remove(&partition);
                left -= 1;
                continue;
            };
            let now = cx.now.instant;
            let may_wait = tiered::has_remote_log(cx.placement.image(), partition.topic)
                && now.ms_since(self.partitions[&partition]) < STORE_WAIT_MS;
            let stored_end = tierer.facts(log, now).and_then(|facts| facts.end);
            let stored_end =
                if may_wait { stored_end.unwrap_or(Offset(i64::MAX)) } else { Offset::ZERO };
            if seal_awaits_store(log, stored_end) {
                self.timers.insert((now.plus_ms(RETRY_MS), partition));
                left -= 1;
                continue;
            }
            let markers = log.producers().mirrored_aborts(cx.now.wall).take(left);
            let appends = markers.map(|(header, batch)| Append::new(partition, header, batch));
            let (call, appends) = (cx.next_call(), Vec::from_iter(appends));
            left -= appends.len();
            self.calls.insert(call, partition);
            cx.send(cx.shard, Message::Call(call, Call::Append(appends)));
        }
    }

    pub(crate) fn awaits(&self, call: CallId) -> bool {
        self.calls.contains_key(&call)
    }

    /// Markers are replicated or refused. The log tells whether any transaction is left.
    pub(crate) fn on_answer(&mut self, call: CallId, answer: &Answer, now: Instant) {
        let partition = self.calls.remove(&call).expect("the call is open");
        let Answer::Append(results) = answer else { unreachable!("an append gets {answer:?}") };
        let pause_ms = if results.iter().all(Result::is_ok) { 0 } else { RETRY_MS };
        self.timers.insert((now.plus_ms(pause_ms), partition));
    }

    /// The shard stops: no further marker is sent.
    pub(crate) fn stop(&mut self) {
        self.is_stopped = true;
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.timers.first().filter(|_| !self.is_stopped).map(|(due, _)| *due)
    }
}

/// A log that this shard leads, if some of their transactions must be aborted.
fn to_abort(partition: TopicPartition, all: &Partitions) -> Option<&Log> {
    let log = all.storage().log(all.slot(partition)?).ok()?;
    let is_due = log.producers().has_mirrored_open() && !log.config().is_mirrored;
    (is_due && matches!(all.role(partition), Role::Leader { .. })).then_some(log)
}
