//! Hands a shard's logs to other shards when pins or orders say so (docs/design/placement.md):
//!
//! misplaced → flushed ahead → gates closed → frozen → flushed and drained → sent
//!
//! Shards apply the metadata at different times, and may skip versions. So they agree on nothing: a
//! log is on exactly one shard or in one message, and that shard decides alone where it goes next.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::id::{Instant, ShardId, TopicPartition};
use crate::io::context::Context;
use crate::io::effect::Notice;
use crate::io::handover::{Closure, Delay, HandoverMessage, ORDER_MS, Origin, PinNotice};
use crate::io::message::Message;
use crate::metadata::image::Pins;
use crate::partition::Partitions;
use crate::placement::Placement;
use crate::shard::gatekeeper::{Closing, Gatekeeper};
use crate::shard::users::Users;
use crate::storage::LogSlot;
use crate::storage::flush_ahead::Round;

/// Logs whose owners one turn looks up.
const LOOKS: usize = if cfg!(test) { 4 } else { 1_024 };

/// Handovers that are under way at a time. As many share a barrier and a manifest write.
const UNDERWAY: usize = if cfg!(test) { 2 } else { 64 };

/// A turn sends or receives no further log after so many segments and producers.
pub(super) const COPIED: usize = 10_000;

/// Milliseconds for which a long tail is flushed while its log is served.
const AHEAD_MS: u64 = 5_000;

/// Milliseconds for which a handover waits for work in flight, before its flush and after it. For
/// an order, which only evens out the load, they cover all the time that its gates are closed.
const DRAIN_MS: u64 = 1_000;

/// Milliseconds for which a pin waits for the flush.
const FLUSH_MS: u64 = 10_000;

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
    Underway,
}

/// What a handover waits for.
#[derive(Clone, Copy, Debug)]
enum Phase {
    /// The flush of a long tail. The gates are open.
    FlushingAhead(Round),
    /// The calls that have passed its gates before they were closed so far.
    Closing(Closure, Closing),
    /// The flush. The log is frozen from here on.
    Flushing,
    /// Acknowledgements, and other work on the log.
    Draining,
}

/// The logs of a shard that belong to other shards, and those that have come from one.
#[derive(Debug, Default)]
pub(super) struct Handovers {
    /// The pins that the last sweep has started with.
    pins: Pins,
    /// The next log whose owner is looked up.
    sweep: Option<LogSlot>,
    misplaced: BTreeMap<TopicPartition, Stage>,
    queue: BTreeSet<(Instant, TopicPartition)>,
    /// With the time at which the handover is given up for now.
    underway: BTreeMap<TopicPartition, (Phase, Instant)>,
    gatekeeper: Gatekeeper,
    /// The orders that are not carried out, with the times at which they lapse.
    orders: BTreeMap<TopicPartition, (ShardId, Instant)>,
    /// The logs that an order has brought here. They stay while the pins allow it.
    ordered: BTreeSet<TopicPartition>,
    /// The logs that this shard claims, with their default owners.
    claimed: BTreeMap<TopicPartition, ShardId>,
    /// The partitions that have entered or left `claimed` since the shards were told.
    unannounced: BTreeSet<TopicPartition>,
    due: Option<Instant>,
    next_notice: Instant,
}

impl Handovers {
    /// Recovery gives each log to its owner.
    pub(super) fn new(shard: ShardId, placement: &Placement) -> Handovers {
        let own = placement.owners().claims().filter(|(_, owner)| *owner == shard);
        let claimed = own.map(|(partition, _)| (partition, placement.default_owner(partition)));
        Handovers { claimed: claimed.collect(), ..Handovers::default() }
    }

    pub(super) fn is_idle(&self) -> bool {
        let is_announced = self.unannounced.is_empty() && self.gatekeeper.is_idle();
        self.sweep.is_none() && self.misplaced.is_empty() && is_announced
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

    /// The shard to which a log of this one belongs, if that is another, and what it is told.
    fn target(&self, partition: TopicPartition, cx: &Context<'_>) -> Option<(ShardId, Origin)> {
        let (placement, directory) = (&cx.placement, cx.placement.directory_of(cx.shard));
        let allows = |shard: &ShardId| placement.allows(partition, *shard);
        let order = self.orders.get(&partition).map(|(to, _)| *to).filter(allows);
        let kept = || self.ordered.contains(&partition).then_some(cx.shard).filter(allows);
        let to = order.or_else(kept);
        let to = to.unwrap_or_else(|| placement.pinned_owner_in(directory, partition));
        (to != cx.shard && allows(&to)).then(|| {
            let default_owner = placement.default_owner_in(directory, partition);
            (to, Origin { default_owner, is_ordered: order.is_some() })
        })
    }

    /// A log is to move to another shard, or to stay on this one.
    pub(super) fn on_order(
        &mut self,
        partition: TopicPartition,
        to: ShardId,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        if partitions.slot(partition).is_none() || !cx.placement.allows(partition, to) {
            return;
        }
        if to == cx.shard {
            self.orders.remove(&partition);
        } else {
            self.orders.insert(partition, (to, cx.now.instant.plus_ms(ORDER_MS)));
        }
        self.consider(partition, partitions, cx);
    }

    /// Drops the orders that are overdue. One that is under way ends or is postponed first.
    fn drop_lapsed(&mut self, partitions: &mut Partitions, cx: &mut Context<'_>) {
        let lapsed = self.lapses().filter(|(_, at)| *at <= cx.now.instant);
        for (partition, _) in Vec::from_iter(lapsed) {
            self.orders.remove(&partition);
            self.consider(partition, partitions, cx);
        }
    }

    fn lapses(&self) -> impl Iterator<Item = (TopicPartition, Instant)> {
        let all = self.orders.iter().map(|(partition, (_, at))| (*partition, *at));
        all.filter(|(partition, _)| !self.underway.contains_key(partition))
    }

    /// A log has come from another shard.
    pub(super) fn note_arrival(
        &mut self,
        partition: TopicPartition,
        (from, origin): (ShardId, Origin),
        cx: &Context<'_>,
    ) {
        self.gatekeeper.open(partition, from);
        if origin.is_ordered {
            self.ordered.insert(partition);
        }
        if origin.default_owner != cx.shard {
            self.claimed.insert(partition, origin.default_owner);
            self.toggle(partition);
        }
    }

    /// A log has left, or is removed. Returns its default owner, if that is another shard.
    pub(super) fn note_departure(&mut self, partition: TopicPartition) -> Option<ShardId> {
        self.orders.remove(&partition);
        self.ordered.remove(&partition);
        self.claimed.remove(&partition).inspect(|_| self.toggle(partition))
    }

    /// Queues a log that belongs elsewhere, or takes one out that no longer does.
    pub(super) fn consider(
        &mut self,
        partition: TopicPartition,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        let slot = partitions.slot(partition);
        let is_misplaced = slot.is_some() && self.target(partition, cx).is_some();
        if is_misplaced == self.misplaced.contains_key(&partition) {
            return;
        }
        if is_misplaced {
            self.enqueue(partition, cx.now.instant);
        } else {
            self.give_up(partition, partitions, cx);
            self.forget(partition);
        }
        self.due = Some(cx.now.instant);
    }

    fn enqueue(&mut self, partition: TopicPartition, at: Instant) {
        self.misplaced.insert(partition, Stage::Queued(at));
        self.queue.insert((at, partition));
    }

    /// A log is no longer misplaced.
    fn forget(&mut self, partition: TopicPartition) {
        if let Some(Stage::Queued(at)) = self.misplaced.remove(&partition) {
            self.queue.remove(&(at, partition));
        }
        self.underway.remove(&partition);
    }

    /// Ends a handover that is under way, and lets the requests for the log go on.
    fn give_up(
        &mut self,
        partition: TopicPartition,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        let Some((phase, _)) = self.underway.remove(&partition) else { return };
        if !matches!(phase, Phase::FlushingAhead(_)) {
            self.gatekeeper.open(partition, cx.shard);
        }
        if let (Phase::Flushing | Phase::Draining, Some(slot)) = (phase, partitions.slot(partition))
        {
            partitions.unfreeze(slot, cx);
        }
    }

    /// A shard has closed gates.
    pub(super) fn on_closed(&mut self, from: ShardId, number: u64, cx: &Context<'_>) {
        self.gatekeeper.on_closed(from, number, cx);
        self.due = Some(cx.now.instant);
    }

    fn toggle(&mut self, partition: TopicPartition) {
        if !self.unannounced.remove(&partition) {
            self.unannounced.insert(partition);
        }
    }

    /// Takes the next steps. No log is sent unless the shard `is_applied`, between two deltas.
    pub(super) fn end_of_turn(
        &mut self,
        is_applied: bool,
        users: &mut Users<'_>,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        if let Some(from) = self.sweep {
            let held = partitions.held_from(from, LOOKS + 1);
            self.sweep = held.get(LOOKS).map(|(slot, _)| *slot);
            held.iter().take(LOOKS).for_each(|(_, one)| self.consider(*one, partitions, cx));
        }
        self.drop_lapsed(partitions, cx);
        self.due = self.sweep.map(|_| cx.now.instant);
        let delay = partitions.storage().handover_delay();
        if delay.is_some() || !partitions.storage().is_working() {
            // An event ends a full disk, so this needs no deadline.
            self.pause(delay, partitions, cx);
        } else if !is_applied {
            self.postpone_overdue(partitions, cx);
        } else {
            self.advance_all(users, partitions, cx);
            self.begin_next(users, partitions, cx);
            let queued = self.queue.first().filter(|_| self.underway.len() < UNDERWAY);
            let limits = self.underway.values().map(|(_, until)| *until);
            self.due = limits.chain(queued.map(|(at, _)| *at)).chain(self.due).min();
        }
        self.due = self.lapses().map(|(_, at)| at).chain(self.due).min();
        self.announce(cx);
        self.gatekeeper.announce(cx);
    }

    /// Serves all logs here until the directory takes writes again.
    fn pause(&mut self, delay: Option<Delay>, partitions: &mut Partitions, cx: &mut Context<'_>) {
        while let Some((&partition, _)) = self.underway.first_key_value() {
            self.postpone(partition, cx.now.instant, partitions, cx);
        }
        if let (Some(delay), Some(&(_, partition))) = (delay, self.queue.first()) {
            self.report(partition, delay, cx);
        }
    }

    /// No handover advances during a delta, however long that takes. Its requests must go on.
    fn postpone_overdue(&mut self, partitions: &mut Partitions, cx: &mut Context<'_>) {
        let now = cx.now.instant;
        let overdue = self.underway.iter().filter(|(_, (_, until))| *until <= now);
        for partition in Vec::from_iter(overdue.map(|(partition, _)| *partition)) {
            self.time_out(partition, BUSY_MS, partitions, cx);
        }
        self.due = self.underway.values().map(|(_, until)| *until).chain(self.due).min();
    }

    fn begin_next(&mut self, users: &Users<'_>, partitions: &mut Partitions, cx: &mut Context<'_>) {
        let now = cx.now.instant;
        for _ in self.underway.len()..UNDERWAY {
            let Some(&(_, partition)) = self.queue.first().filter(|(at, _)| *at <= now) else {
                break;
            };
            self.queue.pop_first();
            let slot = partitions.slot(partition).expect("a misplaced partition has a log");
            let rebuild = users.lanes.is_replacing(partition).then_some(Delay::Offline);
            if let Some(delay) = partitions.storage().log_delay(slot).or(rebuild) {
                self.enqueue(partition, now.plus_ms(DELAY_MS));
                self.report(partition, delay, cx);
            } else if partitions.may_freeze(slot) && !users.is_loading(slot) {
                let storage = partitions.storage_mut();
                let (phase, ms) = match storage.has_short_tail(slot) {
                    true => (self.close(partition, Closure::Transactions), DRAIN_MS),
                    false => (Phase::FlushingAhead(storage.begin_round(slot, cx)), AHEAD_MS),
                };
                self.misplaced.insert(partition, Stage::Underway);
                self.underway.insert(partition, (phase, now.plus_ms(ms)));
            } else {
                self.enqueue(partition, now.plus_ms(BUSY_MS));
            }
        }
    }

    fn close(&mut self, partition: TopicPartition, closure: Closure) -> Phase {
        Phase::Closing(closure, self.gatekeeper.close(partition, closure))
    }

    fn advance_all(
        &mut self,
        users: &mut Users<'_>,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        let (now, mut copied) = (cx.now.instant, 0);
        for partition in Vec::from_iter(self.underway.keys().copied()) {
            let slot = partitions.slot(partition).expect("a misplaced partition has a log");
            let Some((to, origin)) = self.target(partition, cx) else {
                // The sweep has not come to it yet.
                self.consider(partition, partitions, cx);
                continue;
            };
            if partitions.storage().log_delay(slot).is_some() || users.lanes.is_replacing(partition)
            {
                self.postpone(partition, now, partitions, cx);
            } else if !self.advance((partition, slot), origin, users, partitions, cx) {
                if self.underway[&partition].1 <= now {
                    self.time_out(partition, DELAY_MS, partitions, cx);
                    self.report(partition, Delay::Busy, cx);
                }
            } else if copied >= COPIED {
                self.due = Some(now);
            } else {
                let baggage = users.hand_over((partition, slot), to, partitions, cx);
                copied += partitions.hand_over(slot, (to, origin, baggage), cx);
                self.forget(partition);
                self.note_departure(partition);
            }
        }
    }

    /// Passes the phases whose waits are over. Returns whether the log can be sent.
    fn advance(
        &mut self,
        (partition, slot): (TopicPartition, LogSlot),
        Origin { is_ordered, .. }: Origin,
        users: &mut Users<'_>,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) -> bool {
        let now = cx.now.instant;
        loop {
            let (phase, until) = self.underway[&partition];
            let limit = |ms| if is_ordered { until } else { now.plus_ms(ms) };
            let next = match phase {
                Phase::FlushingAhead(mut round) => {
                    let is_short = partitions.storage_mut().flush_ahead(slot, &mut round, cx);
                    self.underway.insert(partition, (Phase::FlushingAhead(round), until));
                    // A pin must be met even if the producers are faster than the disk.
                    let is_due = is_short || (!is_ordered && until <= now);
                    (is_due && partitions.may_freeze(slot) && !users.is_loading(slot)).then(|| {
                        (self.close(partition, Closure::Transactions), now.plus_ms(DRAIN_MS))
                    })
                }
                Phase::Closing(_, closing) if !self.gatekeeper.is_confirmed(closing) => None,
                Phase::Closing(Closure::Transactions, _) => (!users.verifier.has_write(partition))
                    .then(|| (self.close(partition, Closure::All), until)),
                Phase::Closing(Closure::All, _) => {
                    let is_busy = partitions.has_unappended(slot) || users.is_coordinating(slot);
                    (!is_busy && partitions.freeze(slot, cx))
                        .then(|| (Phase::Flushing, limit(FLUSH_MS)))
                }
                Phase::Flushing => (partitions.storage().is_flushed(slot))
                    .then(|| (Phase::Draining, limit(DRAIN_MS))),
                Phase::Draining => {
                    return partitions.is_drained(slot)
                        && !users.is_coordinating(slot)
                        && users.delivery.drain(partition);
                }
            };
            let Some(next) = next else { return false };
            self.underway.insert(partition, next);
        }
    }

    /// Serves a log again, and queues it for a later time.
    fn postpone(
        &mut self,
        partition: TopicPartition,
        until: Instant,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        self.give_up(partition, partitions, cx);
        self.enqueue(partition, until);
    }

    /// Gives up an overdue handover. A pin's is tried again after `ms`, and an order lapses.
    fn time_out(
        &mut self,
        partition: TopicPartition,
        ms: u64,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        self.orders.entry(partition).and_modify(|(_, lapse)| *lapse = cx.now.instant);
        self.postpone(partition, cx.now.instant.plus_ms(ms), partitions, cx);
    }

    /// Reports a pin that is not met. An order just lapses.
    fn report(&mut self, partition: TopicPartition, delay: Delay, cx: &mut Context<'_>) {
        if self.next_notice <= cx.now.instant && !self.orders.contains_key(&partition) {
            self.next_notice = cx.now.instant.plus_ms(NOTICE_MS);
            cx.notice(Notice::Pin(PinNotice::Delayed(partition, delay)));
        }
    }

    /// Tells all shards of the claims that have begun or ended.
    fn announce(&mut self, cx: &mut Context<'_>) {
        let changed = std::mem::take(&mut self.unannounced).into_iter();
        let (begun, ended): (Vec<_>, Vec<_>) =
            changed.partition(|partition| self.claimed.contains_key(partition));
        let messages = [
            (!begun.is_empty()).then(|| HandoverMessage::Claim(Arc::from(begun))),
            (!ended.is_empty()).then(|| HandoverMessage::Release(Arc::from(ended))),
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
