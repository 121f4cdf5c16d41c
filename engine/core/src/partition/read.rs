//! As owner: reads. What memory and indexes tell is answered at once; the rest looks at stored
//! bytes first. Readers that find too little watch their partitions.

use std::collections::VecDeque;

use bytes::Bytes;

use crate::answers::Answers;
use crate::id::{LeaderEpoch, Offset, TopicPartition};
use crate::io::context::Context;
use crate::io::message::{Answer, CallPart, Message, OwnerCall};
use crate::io::request::{self, FetchPart, Fetched, is_urgent};
use crate::limits::WAKES;
use crate::log::{EpochEnd, Found, Isolation, Log, Oversize, Piece, Plan, ReadError, Want, Window};
use crate::partition::replica_read::Admitted;
use crate::partition::{Interrupted, Partitions, Purpose};
use crate::storage::{LogSlot, Storage};

/// What bounds a read call.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    /// Bytes for all parts.
    pub(super) max_bytes: u32,
    /// If there are fewer, their partitions are watched.
    pub(super) enough: u32,
    pub(super) isolation: Isolation,
}

/// A read call that is not answered.
#[derive(Debug)]
pub(crate) struct ReadCall {
    parts: Vec<FetchPart>,
    results: Answers<Result<Fetched, ReadError>>,
    limits: Limits,
    sender: request::Reader,
    /// How often followers had been woken when it began.
    follower_wakes: u64,
    /// The same for readers that wait for the store.
    remote_wakes: u64,
    /// Parts whose first batch was too large beside what others seemed to have.
    too_large: VecDeque<u32>,
    /// Whether one of those is being read again.
    is_ending: bool,
}

/// One part of a read call.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reader {
    call: OwnerCall,
    part: u32,
    want: Want,
    /// If the log is replicated.
    admitted: Option<Admitted>,
}

impl Reader {
    pub(super) fn key(self) -> CallPart {
        (self.call, self.part)
    }

    pub(super) fn offset(self) -> Offset {
        self.want.offset
    }

    pub(super) fn is_replica(self) -> bool {
        self.want.isolation == Isolation::LogEnd
    }

    pub(super) fn is_repair(self) -> bool {
        self.admitted.is_some_and(|admitted| admitted.is_repair)
    }

    /// Bytes of a partition that has something, before it is known how much.
    fn may_take(self) -> u64 {
        u64::from(self.want.max_bytes).max(1)
    }
}

impl Partitions {
    pub(super) fn read_call(
        &mut self,
        call: OwnerCall,
        parts: &[FetchPart],
        (limits, sender): (Limits, &request::Reader),
        cx: &mut Context<'_>,
    ) {
        self.unwatch(call);
        let read = ReadCall {
            parts: parts.to_vec(),
            results: Answers::new(parts.len()),
            limits,
            sender: sender.clone(),
            follower_wakes: self.replication.follower_wakes,
            remote_wakes: self.remote.as_ref().map_or(0, |remote| remote.wakes),
            too_large: VecDeque::new(),
            is_ending: false,
        };
        self.reads.insert(call, read);
        self.replication.throttle_reserved = 0;
        let Limits { max_bytes: mut room, isolation, .. } = limits;
        let mut oversize = Oversize::Whole;
        for (part, wanted) in (0..).zip(parts) {
            let max_bytes = wanted.max_bytes.min(room);
            let FetchPart { offset, last_epoch, .. } = *wanted;
            let want = Want { offset, last_epoch, max_bytes, oversize, isolation };
            let reader = Reader { call, part, want, admitted: None };
            let len = self.read_part(wanted, sender, reader, cx);
            room = room.saturating_sub(u32::try_from(len).unwrap_or(u32::MAX));
            if len > 0 {
                oversize = Oversize::Nothing;
            }
        }
        if parts.is_empty() {
            self.finish_read(call, cx);
        }
    }

    /// Reads one part; says how many bytes it has or may take.
    fn read_part(
        &mut self,
        part: &FetchPart,
        sender: &request::Reader,
        mut reader: Reader,
        cx: &mut Context<'_>,
    ) -> u64 {
        let planned = match self.is_replicated(part.partition) {
            true => self.plan_replicated(part, sender, &mut reader.want, cx).map(
                |(slot, plan, admitted)| {
                    reader.admitted = Some(admitted);
                    (slot, plan)
                },
            ),
            false => self.plan_part(part, reader.want),
        };
        match planned {
            Ok((slot, plan)) => self.carry_out(slot, reader, plan, cx),
            Err(error) => self.on_refused(reader, error, cx),
        }
    }

    fn plan_part(&self, part: &FetchPart, want: Want) -> Result<(LogSlot, Plan), ReadError> {
        let (slot, log) = self.log(part.partition, part.epoch)?;
        Ok((slot, log.plan(want)?))
    }

    /// The log of a partition for a client that knows it in this epoch.
    pub(super) fn log(
        &self,
        partition: TopicPartition,
        epoch: Option<LeaderEpoch>,
    ) -> Result<(LogSlot, &Log), ReadError> {
        let slot = self.slot(partition).ok_or_else(|| self.why_missing(partition))?;
        let log = self.storage.log(slot)?;
        match epoch {
            Some(known) if known < log.leader_epoch() => Err(ReadError::FencedEpoch),
            Some(known) if known > log.leader_epoch() => Err(ReadError::UnknownEpoch),
            _ if self.all[&slot].replica.is_held() => Err(ReadError::NotLeader),
            _ => Ok((slot, log)),
        }
    }

    fn carry_out(
        &mut self,
        slot: LogSlot,
        mut reader: Reader,
        plan: Plan,
        cx: &mut Context<'_>,
    ) -> u64 {
        match plan {
            Plan::Ready(found) => {
                let len = found.pieces.iter().map(|piece| piece.len()).sum();
                self.count_read(slot, reader, &found, len);
                let fetched = fetched(slot, None, found, &self.storage);
                self.read_done(reader, fetched, cx);
                len
            }
            Plan::TooLarge => {
                if let Some(read) = self.reads.get_mut(&reader.call) {
                    read.too_large.push_back(reader.part);
                }
                self.read_done(reader, fetched(slot, None, Found::default(), &self.storage), cx);
                0
            }
            Plan::Diverged(end) => {
                let fetched = fetched(slot, Some(end), Found::default(), &self.storage);
                self.read_done(reader, fetched, cx);
                0
            }
            Plan::Look(window) => {
                self.look(slot, window, Purpose::Read(reader), cx);
                reader.may_take()
            }
            Plan::NeedIndex(segment) => {
                if segment.base > reader.want.offset {
                    // The read has passed a gap, and memory may not hold both segments' indexes.
                    (reader.want.offset, reader.want.last_epoch) = (segment.base, None);
                }
                self.await_index(slot, segment, Interrupted::Read(reader), cx);
                reader.may_take()
            }
        }
    }

    fn count_read(&mut self, slot: LogSlot, reader: Reader, found: &Found, len: u64) {
        let is_consumer =
            |read: &ReadCall| !matches!(read.sender, request::Reader::Follower { .. });
        let is_consumer = len > 0 && self.reads.get(&reader.call).is_some_and(is_consumer);
        self.storage.count_read(slot, len, is_consumer);
        let slices = found.pieces.iter().filter_map(Piece::memory);
        let bytes: u64 = slices.map(|slice| slice.len() as u64).sum();
        if bytes > 0 && is_consumer {
            self.storage.count_consumed(bytes);
        }
    }

    pub(super) fn on_window(
        &mut self,
        slot: LogSlot,
        reader: Reader,
        window: Window,
        bytes: Result<Bytes, ReadError>,
        cx: &mut Context<'_>,
    ) {
        if !self.is_open(reader) {
            return;
        }
        let planned = plan_window(slot, reader.want, window, bytes, &self.storage);
        match planned {
            Ok(plan) => self.carry_out(slot, reader, plan, cx),
            Err(error) => self.on_refused(reader, error, cx),
        };
    }

    /// Goes on with a read once its index is there, or cannot be.
    pub(super) fn resume_read(
        &mut self,
        slot: LogSlot,
        reader: Reader,
        index: Result<(), ReadError>,
        cx: &mut Context<'_>,
    ) {
        let planned = index.and(self.storage.log(slot)).and_then(|log| log.plan(reader.want));
        match planned {
            Ok(plan) => self.carry_out(slot, reader, plan, cx),
            Err(error) => self.on_refused(reader, error, cx),
        };
    }

    fn read_done(
        &mut self,
        reader: Reader,
        result: Result<Fetched, ReadError>,
        cx: &mut Context<'_>,
    ) {
        let result = match reader.admitted {
            Some(admitted) => self.finish_replicated(admitted, result, cx),
            None => result,
        };
        let Some(read) = self.reads.get_mut(&reader.call) else { return };
        read.results.put(reader.part, result);
        if read.results.is_whole() && !read.is_ending {
            self.finish_read(reader.call, cx);
        }
    }

    fn finish_read(&mut self, call: OwnerCall, cx: &mut Context<'_>) {
        if !self.read_too_large(call, cx) {
            return;
        }
        let Some(mut read) = self.reads.remove(&call) else { return };
        let results = read.results.take();
        let bytes: u64 = results.iter().flatten().map(Fetched::len).sum();
        if bytes < u64::from(read.limits.enough) && !results.iter().any(is_urgent) {
            self.watch(call, &read, &results);
        }
        cx.send(call.from, Message::Answer(call.id, Answer::Read(results)));
    }

    /// If no part has anything after all, reads those again that were too large, the first batch
    /// whole, until one has: a reader would not get on without it. Whether that is over.
    fn read_too_large(&mut self, call: OwnerCall, cx: &mut Context<'_>) -> bool {
        let Some(read) = self.reads.get(&call) else { return false };
        if read.results.iter().flatten().any(|fetched| !fetched.is_empty()) {
            return true;
        }
        while let Some(read) = self.reads.get_mut(&call)
            && let Some(part) = read.too_large.pop_front()
        {
            let wanted = read.parts[part as usize];
            let max_bytes = wanted.max_bytes.min(read.limits.max_bytes);
            read.results.reopen(part);
            read.is_ending = true;
            let FetchPart { offset, last_epoch, .. } = wanted;
            let (oversize, isolation) = (Oversize::Whole, read.limits.isolation);
            let want = Want { offset, last_epoch, max_bytes, oversize, isolation };
            let sender = read.sender.clone();
            let len =
                self.read_part(&wanted, &sender, Reader { call, part, want, admitted: None }, cx);
            let Some(read) = self.reads.get_mut(&call) else { return false };
            read.is_ending = false;
            if len > 0 || !read.results.is_whole() {
                return read.results.is_whole();
            }
        }
        true
    }

    /// Wakes `call` when one of these partitions has more than it has just been told.
    fn watch(&mut self, call: OwnerCall, read: &ReadCall, results: &[Result<Fetched, ReadError>]) {
        let is_follower = self.replication.is_clustered()
            && matches!(read.sender, request::Reader::Follower { .. } | request::Reader::Parked(_));
        if is_follower && read.follower_wakes != self.replication.follower_wakes {
            // It may have missed an append while it waited for the disk.
            self.wakes.insert(call);
        }
        if self.remote.as_ref().is_some_and(|remote| remote.wakes != read.remote_wakes)
            && results.iter().flatten().any(|fetched| fetched.pending_ms.is_some())
        {
            // Or a download.
            self.wakes.insert(call);
        }
        for (part, result) in read.parts.iter().zip(results) {
            let told = result.as_ref().ok().map(|fetched| fetched.high_watermark);
            let slot = self.slot(part.partition);
            let Some((slot, log)) =
                slot.and_then(|slot| Some((slot, self.storage.log(slot).ok()?)))
            else {
                // Gone since it was read: nothing of it will ever wake the reader.
                self.wakes.insert(call);
                continue;
            };
            if !is_follower && told.is_some_and(|told| log.high_watermark_offset() > told) {
                self.wakes.insert(call);
            }
            let partition = self.all.entry(slot).or_default();
            match is_follower {
                true => partition.follower_watchers.insert(call),
                false => partition.watchers.insert(call),
            };
            let slots = || Vec::with_capacity(read.parts.len());
            self.watched.entry(call).or_insert_with(slots).push(slot);
        }
    }

    /// Those who watch a partition are woken at the end of the turn.
    pub(super) fn wake_watchers(&mut self, slot: LogSlot) {
        self.wake_consumers(slot);
        self.wake_followers(slot);
    }

    pub(super) fn wake_consumers(&mut self, slot: LogSlot) {
        let Some(partition) = self.all.get_mut(&slot) else { return };
        // `append` would rebuild the whole set for each partition.
        self.wakes.extend(std::mem::take(&mut partition.watchers));
    }

    pub(super) fn wake_followers(&mut self, slot: LogSlot) {
        let Some(partition) = self.all.get_mut(&slot) else { return };
        self.replication.follower_wakes += 1;
        while let Some(call) = partition.follower_watchers.pop_first() {
            self.wakes.insert(call);
        }
    }

    /// The reader is gone or served: a read of its that is under way ends.
    pub(super) fn end_read(&mut self, call: OwnerCall, cx: &mut Context<'_>) {
        self.unwatch(call);
        if self.reads.remove(&call).is_some() {
            self.leave_indexes(call);
            cx.send(call.from, Message::Answer(call.id, Answer::Read(Vec::new())));
        }
    }

    fn is_open(&self, reader: Reader) -> bool {
        self.reads.contains_key(&reader.call)
    }

    /// Stops watching for a reader.
    fn unwatch(&mut self, call: OwnerCall) {
        self.wakes.remove(&call);
        for slot in self.watched.remove(&call).unwrap_or_default() {
            if let Some(partition) = self.all.get_mut(&slot) {
                partition.watchers.remove(&call);
                partition.follower_watchers.remove(&call);
            }
        }
    }

    /// Wakes each reader once for all that happened in this turn; of very many, the rest in the
    /// next.
    pub(crate) fn wake_readers(&mut self, cx: &mut Context<'_>) {
        for _ in 0..WAKES {
            let Some(call) = self.wakes.pop_first() else { break };
            self.unwatch(call);
            cx.send(call.from, Message::Wake(call.id));
        }
        self.wakes_due = (!self.wakes.is_empty()).then_some(cx.now.instant);
    }

    /// The local log has refused a part, which the store may serve. Returns the part's bytes.
    fn on_refused(&mut self, reader: Reader, error: ReadError, cx: &mut Context<'_>) -> u64 {
        let Some(read) = self.reads.get(&reader.call) else { return 0 };
        let partition = read.parts[reader.part as usize].partition;
        let is_follower = matches!(read.sender, request::Reader::Follower { .. });
        let is_consumer = !reader.is_replica();
        let result = match (error, self.slot(partition)) {
            (ReadError::Remote, Some(slot)) if is_consumer => {
                match self.read_remote(slot, reader.want, cx).transpose() {
                    Some(result) => result,
                    None => return self.carry_out(slot, reader, Plan::TooLarge, cx),
                }
            }
            (ReadError::Remote, _) if is_follower => Err(ReadError::MovedToRemote),
            // A repair asks the store itself.
            (ReadError::Remote, _) => Err(ReadError::Damaged),
            (ReadError::Damaged, Some(slot)) if is_consumer => {
                Err(self.damage_error(slot, reader.offset()))
            }
            _ => Err(error),
        };
        let len = result.as_ref().map_or(0, Fetched::len);
        self.read_done(reader, result, cx);
        len
    }
}

pub(super) fn fetched(
    slot: LogSlot,
    diverging: Option<EpochEnd>,
    found: Found,
    storage: &Storage,
) -> Result<Fetched, ReadError> {
    let log = storage.log(slot)?;
    let Found { pieces, aborted } = found;
    Ok(Fetched {
        high_watermark: log.high_watermark_offset(),
        last_stable: log.last_stable().offset,
        purged: log.purged_offset(),
        log_start: log.log_start(),
        diverging,
        pieces,
        aborted,
        preferred_replica: None,
        is_urgent: false,
        pending_ms: None,
    })
}

fn plan_window(
    slot: LogSlot,
    want: Want,
    window: Window,
    bytes: Result<Bytes, ReadError>,
    storage: &Storage,
) -> Result<Plan, ReadError> {
    let log = storage.log(slot)?;
    // Records may have been deleted meanwhile.
    log.check_range(want.offset)?;
    match bytes {
        // A file may have been replaced and removed while it was read.
        Err(_) if window.layout != log.layout() => log.plan(want),
        bytes => log.plan_in(want, window, &bytes?),
    }
}
