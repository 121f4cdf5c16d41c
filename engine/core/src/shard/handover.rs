//! Hands the logs that a shard serves but does not own to their owners (docs/design/placement.md):
//!
//! misplaced, and served by a detour → frozen → flushed and drained → sent
//!
//! Shards apply the metadata at different times, and may skip versions. So they agree on nothing: a
//! log is on exactly one shard or in one message, and that shard decides alone where it goes next.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::delivery::Delivery;
use crate::id::{Instant, ShardId, TopicPartition};
use crate::io::context::Context;
use crate::io::effect::Notice;
use crate::io::handover::{Delay, HandoverMessage, PinNotice};
use crate::io::message::Message;
use crate::metadata::image::Pins;
use crate::partition::Partitions;
use crate::storage::LogSlot;

/// Logs whose owners one turn looks up.
const LOOKS: usize = if cfg!(test) { 4 } else { 1_024 };

/// Logs that are frozen at a time. As many share a barrier and a manifest write.
const FROZEN: usize = if cfg!(test) { 2 } else { 64 };

/// A turn sends or receives no further log after so many segments and producers.
pub(super) const COPIED: usize = 10_000;

/// Milliseconds for which a flushed log stays frozen while it drains.
const DRAIN_MS: u64 = 1_000;

/// Milliseconds until a log that was busy for a moment is tried again.
const BUSY_MS: u64 = 50;

/// Milliseconds until a delayed log is tried again.
const DELAY_MS: u64 = 5_000;

/// Milliseconds between two notices of delays.
const NOTICE_MS: u64 = 60_000;

/// Topics that one change of the pins reports at most.
const NOTICES: usize = 20;

/// The stage of a misplaced log.
#[derive(Clone, Copy, Debug)]
enum Stage {
    /// It is served, and in the queue with this time.
    Queued(Instant),
    Frozen,
}

/// The logs of a shard that belong to other shards.
#[derive(Debug, Default)]
pub(super) struct Handovers {
    /// The pins that the last sweep has started with.
    pins: Pins,
    /// The next log whose owner is looked up.
    sweep: Option<LogSlot>,
    misplaced: BTreeMap<TopicPartition, Stage>,
    queue: BTreeSet<(Instant, TopicPartition)>,
    /// With the end of the time to drain, once the log is flushed.
    frozen: BTreeMap<TopicPartition, Option<Instant>>,
    /// The partitions that have entered or left `misplaced` since the shards were told.
    unannounced: BTreeSet<TopicPartition>,
    due: Option<Instant>,
    next_notice: Instant,
}

/// The shard to which a log of this one belongs, if that is another.
fn target(partition: TopicPartition, cx: &Context<'_>) -> Option<ShardId> {
    let directory = cx.placement.directory_of(cx.shard);
    let owner = cx.placement.owner_in(directory, partition);
    let is_hosted = || {
        cx.placement.image().has(partition) && cx.placement.directory(partition) == Some(directory)
    };
    (owner != cx.shard && is_hosted()).then_some(owner)
}

impl Handovers {
    pub(super) fn is_idle(&self) -> bool {
        self.sweep.is_none() && self.misplaced.is_empty() && self.unannounced.is_empty()
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.due
    }

    /// The shard has other metadata. Starts a sweep if their pins are new.
    pub(super) fn follow_pins(&mut self, cx: &mut Context<'_>) {
        let old = std::mem::replace(&mut self.pins, cx.placement.image().pins().clone());
        if old != self.pins {
            (self.sweep, self.due) = (Some(LogSlot(0)), Some(cx.now.instant));
            report_unmet_pins(&old, cx);
        }
    }

    /// Queues a log that belongs elsewhere, or takes one out that no longer does.
    pub(super) fn consider(
        &mut self,
        partition: TopicPartition,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        let slot = partitions.slot(partition);
        let is_misplaced = slot.is_some() && target(partition, cx).is_some();
        if is_misplaced == self.misplaced.contains_key(&partition) {
            return;
        }
        if is_misplaced {
            self.enqueue(partition, cx.now.instant);
            self.toggle(partition);
        } else if let (Some(slot), true) = (slot, self.forget(partition)) {
            partitions.unfreeze(slot, cx);
        }
        self.due = Some(cx.now.instant);
    }

    fn enqueue(&mut self, partition: TopicPartition, at: Instant) {
        self.misplaced.insert(partition, Stage::Queued(at));
        self.queue.insert((at, partition));
    }

    /// Ends a partition's detour. Returns whether it was frozen.
    fn forget(&mut self, partition: TopicPartition) -> bool {
        if let Some(Stage::Queued(at)) = self.misplaced.remove(&partition) {
            self.queue.remove(&(at, partition));
        }
        self.toggle(partition);
        self.frozen.remove(&partition).is_some()
    }

    fn toggle(&mut self, partition: TopicPartition) {
        if !self.unannounced.remove(&partition) {
            self.unannounced.insert(partition);
        }
    }

    /// Takes the next steps. No log is sent unless the shard `is_applied`, between two deltas.
    /// `is_coordinating` tells whether a log's coordinator waits for markers.
    pub(super) fn end_of_turn(
        &mut self,
        is_applied: bool,
        is_coordinating: impl Fn(LogSlot) -> bool,
        is_rebuilding: impl Fn(TopicPartition) -> bool,
        delivery: &mut Delivery,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        if let Some(from) = self.sweep {
            let held = partitions.held_from(from, LOOKS + 1);
            self.sweep = held.get(LOOKS).map(|(slot, _)| *slot);
            held.iter().take(LOOKS).for_each(|(_, one)| self.consider(*one, partitions, cx));
        }
        self.due = self.sweep.map(|_| cx.now.instant);
        let delay = partitions.storage().handover_delay();
        if delay.is_some() || !partitions.storage().is_working() {
            // An event ends a full disk, so this needs no deadline.
            self.pause(delay, partitions, cx);
        } else if is_applied {
            self.freeze_next(is_rebuilding, partitions, cx);
            self.send_drained(is_coordinating, delivery, partitions, cx);
            let queued = self.queue.first().filter(|_| self.frozen.len() < FROZEN);
            let drained = self.frozen.values().flatten().copied();
            self.due = drained.chain(queued.map(|(at, _)| *at)).chain(self.due).min();
        }
        self.announce(cx);
    }

    /// Serves all logs here until the directory takes writes again.
    fn pause(&mut self, delay: Option<Delay>, partitions: &mut Partitions, cx: &mut Context<'_>) {
        while let Some((&partition, _)) = self.frozen.first_key_value() {
            self.postpone(partition, cx.now.instant, partitions, cx);
        }
        if let (Some(delay), Some(&(_, partition))) = (delay, self.queue.first()) {
            self.report(partition, delay, cx);
        }
    }

    fn freeze_next(
        &mut self,
        is_rebuilding: impl Fn(TopicPartition) -> bool,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        let now = cx.now.instant;
        for _ in self.frozen.len()..FROZEN {
            let Some(&(_, partition)) = self.queue.first().filter(|(at, _)| *at <= now) else {
                break;
            };
            self.queue.pop_first();
            let slot = partitions.slot(partition).expect("a misplaced partition has a log");
            let rebuild = is_rebuilding(partition).then_some(Delay::Offline);
            if let Some(delay) = partitions.storage().log_delay(slot).or(rebuild) {
                self.enqueue(partition, now.plus_ms(DELAY_MS));
                self.report(partition, delay, cx);
            } else if partitions.freeze(slot, cx) {
                self.misplaced.insert(partition, Stage::Frozen);
                self.frozen.insert(partition, None);
            } else {
                self.enqueue(partition, now.plus_ms(BUSY_MS));
            }
        }
    }

    fn send_drained(
        &mut self,
        is_coordinating: impl Fn(LogSlot) -> bool,
        delivery: &mut Delivery,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        let (now, mut copied) = (cx.now.instant, 0);
        for partition in Vec::from_iter(self.frozen.keys().copied()) {
            let slot = partitions.slot(partition).expect("a frozen partition has a log");
            let Some(to) = target(partition, cx) else {
                // The sweep has not come to it yet.
                self.consider(partition, partitions, cx);
                continue;
            };
            if partitions.storage().log_delay(slot).is_some() {
                self.postpone(partition, now, partitions, cx);
            } else if !partitions.storage().is_flushed(slot) {
                continue;
            } else if !partitions.is_drained(slot)
                || is_coordinating(slot)
                || !delivery.drain(partition)
            {
                let until = self.frozen.get_mut(&partition).expect("it is frozen");
                if *until.get_or_insert(now.plus_ms(DRAIN_MS)) <= now {
                    self.postpone(partition, now.plus_ms(DELAY_MS), partitions, cx);
                    self.report(partition, Delay::Busy, cx);
                }
            } else if copied >= COPIED {
                self.due = Some(now);
            } else {
                delivery.hand_over(partition, to, cx);
                copied += partitions.hand_over(slot, to, cx);
                self.forget(partition);
            }
        }
    }

    /// Serves a frozen log again, and queues it for a later time.
    fn postpone(
        &mut self,
        partition: TopicPartition,
        until: Instant,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        self.frozen.remove(&partition);
        self.enqueue(partition, until);
        partitions.unfreeze(partitions.slot(partition).expect("a frozen partition has a log"), cx);
    }

    fn report(&mut self, partition: TopicPartition, delay: Delay, cx: &mut Context<'_>) {
        if self.next_notice <= cx.now.instant {
            self.next_notice = cx.now.instant.plus_ms(NOTICE_MS);
            cx.notice(Notice::Pin(PinNotice::Delayed(partition, delay)));
        }
    }

    /// Tells all shards of the detours that have begun or ended.
    fn announce(&mut self, cx: &mut Context<'_>) {
        let changed = std::mem::take(&mut self.unannounced).into_iter();
        let (begun, ended): (Vec<_>, Vec<_>) =
            changed.partition(|partition| self.misplaced.contains_key(partition));
        let messages = [
            (!begun.is_empty()).then(|| HandoverMessage::Detour(Arc::from(begun))),
            (!ended.is_empty()).then(|| HandoverMessage::EndDetour(Arc::from(ended))),
        ];
        for message in messages.into_iter().flatten() {
            for shard in cx.placement.shards() {
                cx.send(shard, Message::Handover(message.clone()));
            }
        }
    }
}

/// On the first shard of a directory, reports the changed pins that the directory cannot meet.
fn report_unmet_pins(old: &Pins, cx: &mut Context<'_>) {
    let (placement, shard) = (cx.placement.clone(), cx.shard);
    let (directory, pins) = (placement.directory_of(shard), placement.image().pins());
    if placement.shards_of(directory).next() != Some(shard) {
        return;
    }
    let changed = pins.topics().filter(|(topic, cores)| old.of(*topic) != Some(*cores));
    let unmet = changed.filter(|(_, cores)| placement.shards_on(directory, cores).next().is_none());
    for (topic, _) in unmet.take(NOTICES) {
        let topic = placement.image().topic_by_id(topic).expect("a pinned topic exists");
        cx.notice(Notice::Pin(PinNotice::NoShard(topic.name.clone())));
    }
    let is_taken = |pins: &Pins| {
        placement.shards_on(directory, pins.reserved()).count()
            == placement.shards_of(directory).len()
    };
    if is_taken(pins) && !is_taken(old) {
        cx.notice(Notice::Pin(PinNotice::NoFreeShard));
    }
}
