//! Appends: batches go to the storage, and are answered when they are as durable as their topic
//! asks.

use std::collections::VecDeque;

use crate::answers::Answers;
use crate::id::{Offset, TopicPartition};
use crate::io::context::Context;
use crate::io::event::Failure;
use crate::io::message::{Answer, Message, OwnerCall};
use crate::io::request::{Acks, Append, AppendError, Appended};
use crate::log::{CopiedBatch, Log, Offsets, ReadError};
use crate::partition::write_throttle::CachedAck;
use crate::partition::{Ack, PartitionNews, Partitions, Waiter, recovery};
use crate::record::Marker;
use crate::replica::Replica;
use crate::storage::{Admission, Appending, LogSlot, Source};

/// When an append is acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Level {
    /// At once, unless the disk is behind (`write.caching`).
    Memory,
    /// When it is on this broker's disk.
    Durable,
    /// When it is also below the high watermark.
    Replicated,
}

impl Level {
    fn of(append: &Append, waiter: Waiter, log: &Log) -> Level {
        let is_cached = log.config().caching.is_on();
        match (waiter, append.acks) {
            _ if append.offsets != Offsets::Assigned => Level::Durable,
            _ if recovery::is_marker(append) => Level::Durable,
            (Waiter::Controller, _) => Level::Durable,
            // A coordinator must never write markers for a decision, or confirm an offset, that a
            // crash or an election can take back. It forgets a transaction that has ended.
            (Waiter::Coordinator { .. }, _) => Level::Replicated,
            _ if append.header.is_transactional() => Level::Replicated,
            (_, Acks::All) if log.is_replicated() || !is_cached => Level::Replicated,
            _ if is_cached => Level::Memory,
            _ => Level::Durable,
        }
    }

    /// The level of a batch that ends at `end`, within the bound of `flush.messages`.
    fn bounded(self, end: Offset, log: &Log) -> Level {
        let records = u64::try_from(end.0 - log.watermarks().durable().offset.0).unwrap_or(0);
        let is_due = self == Level::Memory && records >= log.config().caching.flush_messages;
        if is_due { Level::Durable } else { self }
    }
}

/// Queues an acknowledgement in offset order: that of a duplicate may go before others.
fn enqueue(acks: &mut VecDeque<Ack>, ack: Ack) {
    let at = acks.partition_point(|other| other.end <= ack.end);
    acks.insert(at, ack);
}

/// Clients that time out and retry must not make a queue grow without a bound.
fn drop_abandoned(acks: &mut VecDeque<Ack>, is_open: impl Fn(OwnerCall) -> bool) {
    if acks.len() == acks.capacity() {
        acks.retain(|ack| match ack.waiter {
            Waiter::Call { call, .. } => ack.ends.is_some() || is_open(call),
            _ => true,
        });
        acks.reserve(acks.len());
    }
}

impl Waiter {
    fn source(self) -> Source {
        match self {
            Waiter::Call { .. } => Source::Producer,
            Waiter::Controller => Source::Controller,
            Waiter::Coordinator { .. } => Source::Coordinator,
        }
    }
}

impl Partitions {
    pub(super) fn append_call(
        &mut self,
        call: OwnerCall,
        parts: Vec<Append>,
        cx: &mut Context<'_>,
    ) {
        let is_empty = parts.is_empty();
        self.appends.insert(call, Answers::new(parts.len()));
        self.append_parts(call, parts, cx);
        if is_empty {
            self.finish_append(call, cx);
        }
    }

    /// Appends a batch, of which the waiter hears more, or says at once why not: what whoever
    /// appends does next may depend on that.
    pub(crate) fn append(
        &mut self,
        append: &Append,
        waiter: Waiter,
        cx: &mut Context<'_>,
    ) -> Result<(), AppendError> {
        self.returns.admit(append, waiter)?;
        let Some(slot) = self.slot(append.partition) else {
            return Err(match self.why_missing(append.partition) {
                ReadError::Offline => AppendError::Offline,
                ReadError::Moved => AppendError::Moved,
                ReadError::NotLeader => AppendError::NotLeader,
                _ => AppendError::UnknownPartition,
            });
        };
        let admission = match self.all[&slot].replica {
            Replica::Held(_) if recovery::is_marker(append) => Admission::Immediate,
            Replica::Held(_) if self.storage.log(slot).is_ok() => {
                self.storage.any_log_mut(slot).put_off(&append.header, cx.now);
                return Err(AppendError::NotLeader);
            }
            _ if !self.is_replicated(append.partition) => Admission::Immediate,
            _ => self.admit_replicated(slot, append, waiter, cx)?,
        };
        match self.storage.append(slot, append, waiter.source(), admission, cx)? {
            Some(appending) => self.acknowledge_at(slot, (waiter, append), appending, cx),
            None => {
                let partition = self.all.get_mut(&slot);
                partition.into_iter().for_each(|p| p.parked.push((append.clone(), waiter)));
            }
        }
        Ok(())
    }

    /// Checks the role of the replica, and the state of the ISR.
    fn admit_replicated(
        &mut self,
        slot: LogSlot,
        append: &Append,
        waiter: Waiter,
        cx: &Context<'_>,
    ) -> Result<Admission, AppendError> {
        let log = match self.storage.log_mut(slot) {
            Ok(log) => log,
            Err(ReadError::Moved) => return Err(AppendError::Moved),
            Err(_) => return Err(AppendError::Offline),
        };
        let partition = self.all.get_mut(&slot).expect("the log has a partition");
        match (&partition.replica, append.offsets) {
            (Replica::Follower { .. }, Offsets::Kept { .. })
            | (Replica::Sole(_), Offsets::Assigned) => {}
            (Replica::Leader(leader), Offsets::Assigned) => {
                let view = self.replication.view(log, &self.placement, cx);
                let needs_isr = Level::of(append, waiter, log) == Level::Replicated;
                let is_under_min_isr = leader.is_under_min_isr(&view);
                if needs_isr && is_under_min_isr {
                    log.put_off(&append.header, cx.now);
                    return Err(AppendError::NotEnoughReplicas);
                }
                partition.is_deferring |= !is_under_min_isr && leader.awaits_reconciliation(&view);
            }
            _ => return Err(AppendError::NotLeader),
        }
        Ok(if partition.is_deferring { Admission::Deferred } else { Admission::Immediate })
    }

    /// The same for a waiter to whom it makes no difference when it hears of a refusal.
    pub(crate) fn append_or_tell(&mut self, append: Append, waiter: Waiter, cx: &mut Context<'_>) {
        if let Err(error) = self.append(&append, waiter, cx) {
            self.returns.on_refused(append, waiter, &error, cx);
            self.appended(waiter, Err(error), cx);
        }
    }

    /// Answers when the log is as durable as it must be for that.
    fn acknowledge_at(
        &mut self,
        slot: LogSlot,
        (waiter, append): (Waiter, &Append),
        appending: Appending,
        cx: &mut Context<'_>,
    ) {
        let Some(partition) = self.all.get_mut(&slot) else { return };
        let Ok(log) = self.storage.log(slot) else { return };
        let Appending { end, answer } = appending;
        let is_local = !append.precondition.is_mirrored();
        let marker = is_local.then(|| Marker::of(&append.header, &append.batch)).flatten();
        let ends = marker.map(|marker| (append.header.producer_id, marker.end));
        let (ack, level) = (Ack { end, waiter, answer, ends }, Level::of(append, waiter, log));
        let (is_cached, level) = (log.config().caching.is_on(), level.bounded(end, log));
        let (is_replicated, durable) = (log.is_replicated(), log.watermarks().durable().offset);
        if level != Level::Replicated && append.offsets == Offsets::Assigned && marker.is_none() {
            partition.unreplicated_end = partition.unreplicated_end.max(end);
        }
        match level {
            Level::Memory => {
                let cached = CachedAck { slot, end, waiter, bytes: append.batch.len() as u64 };
                let (room, now) = (self.storage.headroom(), cx.now.instant);
                match partition.replicated_acks.back().map(|last| last.end) {
                    // It does not overtake the batch of a transaction.
                    Some(end) if !is_replicated => {
                        partition.replicated_acks.push_back(Ack { end, ..ack })
                    }
                    _ if end <= durable || self.write_throttle.admit(cached, room, now) => {
                        self.appended(waiter, Ok(answer), cx)
                    }
                    _ => enqueue(&mut partition.acks, ack),
                }
            }
            Level::Durable => enqueue(&mut partition.acks, ack),
            Level::Replicated => {
                let acks = &mut partition.replicated_acks;
                if is_replicated {
                    drop_abandoned(acks, |call| self.appends.contains_key(&call));
                }
                enqueue(acks, ack);
            }
        }
        if level != Level::Memory {
            self.storage.end_delay(slot, cx.now);
        }
        if is_cached && !is_replicated {
            // The high watermark of a sole replica that caches is its log end.
            self.wake_consumers(slot);
        }
        if is_replicated {
            // Followers do not wait for this broker's commit, so that the disk writes overlap.
            self.wake_followers(slot);
            self.advance(slot, cx);
        } else if end <= durable {
            self.acknowledge(slot, cx);
        }
    }

    /// Answers the appends that are durable, or replicated, as their levels require.
    pub(super) fn acknowledge(&mut self, slot: LogSlot, cx: &mut Context<'_>) {
        let Some(partition) = self.all.get_mut(&slot) else { return };
        let Ok(log) = self.storage.log(slot) else { return };
        let durable = log.watermarks().durable().offset;
        let replicated = durable.min(log.high_watermark_offset());
        let (is_replicated, mut is_any) = (log.is_replicated(), false);
        let mut queues = [&mut partition.acks, &mut partition.replicated_acks].map(std::mem::take);
        for (acks, mark) in queues.iter_mut().zip([durable, replicated]) {
            while let Some(ack) = acks.pop_front_if(|ack| ack.end <= mark) {
                let ended = |(producer, end)| PartitionNews::Ended(slot, producer, end);
                self.decided.extend(ack.ends.map(ended));
                self.appended(ack.waiter, Ok(ack.answer), cx);
                is_any = true;
            }
        }
        let partition = self.all.get_mut(&slot).expect("an answer removes no partition");
        [partition.acks, partition.replicated_acks] = queues;
        if is_any && !is_replicated {
            self.wake_consumers(slot);
        }
    }

    /// The ISR is below its minimum, so the high watermark stands still: producers need not wait
    /// for their timeout. Coordinators and markers do wait: their batches may yet be committed.
    pub(super) fn fail_unreplicated(&mut self, slot: LogSlot, cx: &mut Context<'_>) {
        let is_producers =
            |ack: &Ack| matches!(ack.waiter, Waiter::Call { .. }) && ack.ends.is_none();
        self.fail_replicated_acks(
            slot,
            is_producers,
            &AppendError::NotEnoughReplicasAfterAppend,
            cx,
        );
    }

    /// The leader has a new epoch. Its coordinator loads again, without its earlier batches.
    pub(super) fn fail_coordinator(&mut self, slot: LogSlot, cx: &mut Context<'_>) {
        let is_coordinator = |waiter: Waiter| matches!(waiter, Waiter::Coordinator { .. });
        self.fail_replicated_acks(
            slot,
            |ack| is_coordinator(ack.waiter),
            &AppendError::NotLeader,
            cx,
        );
        let Some(partition) = self.all.get_mut(&slot) else { return };
        let parked = partition.parked.extract_if(.., |(_, waiter)| is_coordinator(*waiter));
        for (append, waiter) in parked.collect::<Vec<_>>() {
            self.storage.stop_waiting(&append);
            self.appended(waiter, Err(AppendError::NotLeader), cx);
        }
    }

    fn fail_replicated_acks(
        &mut self,
        slot: LogSlot,
        fails: impl Fn(&Ack) -> bool,
        error: &AppendError,
        cx: &mut Context<'_>,
    ) {
        let Some(partition) = self.all.get_mut(&slot) else { return };
        let failed: Vec<Ack> = partition.replicated_acks.iter().copied().filter(&fails).collect();
        partition.replicated_acks.retain(|ack| !fails(ack));
        failed.into_iter().for_each(|ack| self.appended(ack.waiter, Err(error.clone()), cx));
    }

    /// One append is decided.
    pub(crate) fn appended(
        &mut self,
        waiter: Waiter,
        result: Result<Appended, AppendError>,
        cx: &mut Context<'_>,
    ) {
        let Waiter::Call { call, part } = waiter else {
            let decided = PartitionNews::Decided(waiter, result.map(drop));
            return self.decided.push_back(decided);
        };
        let Some(open) = self.appends.get_mut(&call) else { return };
        open.put(part, result);
        if open.is_whole() {
            self.finish_append(call, cx);
        }
    }

    /// Answers a call with the acknowledgements that it has so far. Its batches stay.
    pub(super) fn end_append(&mut self, call: OwnerCall, cx: &mut Context<'_>) {
        if let Some(mut open) = self.appends.remove(&call) {
            let results = open.take_or(&Err(AppendError::TimedOut));
            cx.send(call.from, Message::Answer(call.id, Answer::Append(results)));
        }
    }

    fn finish_append(&mut self, call: OwnerCall, cx: &mut Context<'_>) {
        let Some(mut done) = self.appends.remove(&call) else { return };
        cx.send(call.from, Message::Answer(call.id, Answer::Append(done.take())));
    }

    /// What the next batch needs is there, or cannot be: those that waited go on.
    pub(super) fn on_prepared(
        &mut self,
        slot: LogSlot,
        prepared: Result<Option<CopiedBatch>, Failure>,
        cx: &mut Context<'_>,
    ) {
        let Some(partition) = self.all.get_mut(&slot) else { return };
        let excess = self.pieces.take_excess(&mut partition.parked, cx.now.instant);
        excess.for_each(|append| self.storage.stop_waiting(append));
        let mut parked = std::mem::take(&mut partition.parked).into_iter();
        let has_followers = matches!(partition.replica, Replica::Leader(_));
        partition.is_deferring = false;
        let Ok(mut copied) = prepared else {
            return parked.for_each(|(append, waiter)| {
                self.storage.stop_waiting(&append);
                self.appended(waiter, Err(AppendError::Offline), cx);
            });
        };
        let mut is_refused = false;
        while let Some((append, waiter)) = parked.next() {
            let is_coordinators = matches!(waiter, Waiter::Coordinator { .. });
            if is_coordinators && is_refused {
                // It takes back everything that it decided behind what is refused. Nothing is wrong
                // with that: whoever asked for it may ask again.
                self.storage.stop_waiting(&append);
                self.appended(waiter, Err(AppendError::Busy), cx);
                continue;
            }
            // The epoch or the ISR may have changed meanwhile.
            let admission = has_followers.then(|| self.admit_replicated(slot, &append, waiter, cx));
            let result = match (admission, copied.take()) {
                (None | Some(Ok(Admission::Immediate)), copied) => {
                    self.storage.append_waiting(slot, &append, copied.as_ref(), cx)
                }
                (Some(Ok(Admission::Deferred)), _) => Ok(None),
                (Some(Err(error)), _) => {
                    self.storage.stop_waiting(&append);
                    Err(error)
                }
            };
            match result {
                Ok(Some(appending)) => self.acknowledge_at(slot, (waiter, &append), appending, cx),
                Err(error) => {
                    is_refused |= is_coordinators;
                    self.returns.on_refused(append, waiter, &error, cx);
                    self.appended(waiter, Err(error), cx);
                }
                Ok(None) => {
                    let Some(partition) = self.all.get_mut(&slot) else { return };
                    partition.parked = std::iter::once((append, waiter)).chain(parked).collect();
                    return;
                }
            }
        }
    }

    /// Answers everything that waits for a partition with an error.
    pub(super) fn fail_waiters(
        &mut self,
        slot: LogSlot,
        error: &AppendError,
        cx: &mut Context<'_>,
    ) {
        self.wake_watchers(slot);
        self.write_throttle.update(slot, None);
        let Some(partition) = self.all.get_mut(&slot) else { return };
        let acks = [&mut partition.acks, &mut partition.replicated_acks].map(std::mem::take);
        let parked = std::mem::take(&mut partition.parked);
        partition.is_deferring = false;
        for ack in acks.into_iter().flatten() {
            self.appended(ack.waiter, Err(error.clone()), cx);
        }
        for (append, waiter) in parked {
            self.storage.stop_waiting(&append);
            self.returns.on_refused(append, waiter, error, cx);
            self.appended(waiter, Err(error.clone()), cx);
        }
    }

    /// The offset behind what consumers may read.
    pub(crate) fn high_watermark(&self, partition: TopicPartition) -> Option<Offset> {
        let log = self.storage.log(self.slot(partition)?).ok()?;
        Some(log.high_watermark_offset())
    }
}
