//! Appends: batches go to the storage, and are answered when they are as durable as their topic
//! asks.

use crate::answers::Answers;
use crate::id::{Offset, TopicPartition};
use crate::invariant;
use crate::io::context::Context;
use crate::io::event::Failure;
use crate::io::message::{Answer, Message, OwnerCall};
use crate::io::request::{Append, AppendError, Appended};
use crate::log::{CopiedBatch, ReadError};
use crate::partition::{Ack, Partition, PartitionNews, Partitions, Waiter};
use crate::record::Marker;
use crate::storage::{Appending, LogSlot, Source};

impl Partition {
    /// Notes an acknowledgement in offset order: that of a duplicate may go before others.
    fn wait(&mut self, ack: Ack) {
        let at = self.acks.partition_point(|other| other.end <= ack.end);
        self.acks.insert(at, ack);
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
        append: Append,
        waiter: Waiter,
        cx: &mut Context<'_>,
    ) -> Result<(), AppendError> {
        let Some(slot) = self.slot(append.partition) else {
            return Err(match self.why_missing(append.partition) {
                ReadError::Offline => AppendError::Offline,
                ReadError::Moved => AppendError::Moved,
                _ => AppendError::UnknownPartition,
            });
        };
        match self.storage.append(slot, &append, waiter.source(), cx)? {
            Some(appending) => self.acknowledge_at(slot, (waiter, &append), appending, cx),
            None => {
                let partition = self.all.get_mut(&slot);
                partition.into_iter().for_each(|p| p.parked.push((append.clone(), waiter)));
            }
        }
        Ok(())
    }

    /// The same for a waiter to whom it makes no difference when it hears of a refusal.
    pub(crate) fn append_or_tell(&mut self, append: Append, waiter: Waiter, cx: &mut Context<'_>) {
        if let Err(error) = self.append(append, waiter, cx) {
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
        let Appending { end, answer } = appending;
        let marker = Marker::of(&append.header, &append.batch);
        let ends = marker.map(|marker| (append.header.producer_id, marker.end));
        // A coordinator acts on its records: it must never write markers for a decision, or confirm
        // an offset, that a crash can take back.
        let needs_disk = append.header.is_transactional() || waiter.source() != Source::Producer;
        partition.wait(Ack { end, waiter, answer, needs_disk, ends });
        self.acknowledge(slot, cx);
    }

    /// Answers what waits below the high watermark, and notes readers to be woken.
    pub(super) fn acknowledge(&mut self, slot: LogSlot, cx: &mut Context<'_>) {
        let Some(partition) = self.all.get_mut(&slot) else { return };
        let Ok(log) = self.storage.log(slot) else { return };
        let (high, durable) = (log.high_watermark().offset, log.watermarks().durable().offset);
        // A commit is for good, and a coordinator forgets what has ended: not even a topic that
        // caches loses a record of a transaction, or its marker.
        let is_ready = |ack: &&Ack| ack.end <= if ack.needs_disk { durable } else { high };
        let ready = partition.acks.iter().take_while(is_ready).count();
        if ready == 0 {
            return;
        }
        let ready: Vec<Ack> = partition.acks.drain(..ready).collect();
        let ascend = ready.is_sorted_by_key(|ack| ack.end);
        invariant::check(
            log.partition(),
            ascend && ready.last().is_none_or(|a| a.end <= high),
            || format!("acknowledged up to {high} are {ready:?}"),
        );
        self.wake_watchers(slot);
        for ack in ready {
            let ends = ack.ends.map(|(producer, end)| PartitionNews::Ended(slot, producer, end));
            self.decided.extend(ends);
            self.appended(ack.waiter, Ok(ack.answer), cx);
        }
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
        let mut parked = std::mem::take(&mut partition.parked).into_iter();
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
            match self.storage.append_waiting(slot, &append, copied.take().as_ref(), cx) {
                Ok(Some(appending)) => self.acknowledge_at(slot, (waiter, &append), appending, cx),
                Err(error) => {
                    is_refused |= is_coordinators;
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
        let Some(partition) = self.all.get_mut(&slot) else { return };
        let acks = std::mem::take(&mut partition.acks);
        let parked = std::mem::take(&mut partition.parked);
        for ack in acks {
            self.appended(ack.waiter, Err(error.clone()), cx);
        }
        for (append, waiter) in parked {
            self.storage.stop_waiting(&append);
            self.appended(waiter, Err(error.clone()), cx);
        }
    }

    /// The offset behind what consumers may read.
    pub(crate) fn high_watermark(&self, partition: TopicPartition) -> Option<Offset> {
        let log = self.storage.log(self.slot(partition)?).ok()?;
        Some(log.high_watermark().offset)
    }
}
