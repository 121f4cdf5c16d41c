//! How a coordinator comes to know its records: the partition is read from its start, as any reader
//! would read it. A new leader's log may end above its high watermark, with records that its
//! predecessor has acknowledged; so loading ends only when the high watermark has passed them.

use std::collections::VecDeque;

use bytes::BytesMut;

use crate::coordinate::{Coordinator, Coordinators, Pending, Refusal, Stage, refuse};
use crate::finding::{Finding, Findings};
use crate::id::{CallId, EffectId, Now, Offset};
use crate::io::context::Context;
use crate::io::effect::{Notice, ReadFile};
use crate::io::event::Outcome;
use crate::io::message::{Answer, Call, Message};
use crate::io::request::FetchPart;
use crate::log::{BatchCheck, FileLease, Isolation, Piece};
use crate::partition::Partitions;
use crate::record::compress::MAX_DECOMPRESSED;
use crate::record::retain::is_substitute;
use crate::record::{BatchHeader, Marker, Records, batch};
use crate::storage::LogSlot;

/// Bytes that are read at a time, and taken in by one step: some thousands of records. (Kafka's
/// `offsets.load.buffer.size` is 5 MiB, on a thread of its own.)
const LOAD_BYTES: u32 = if cfg!(test) { 512 } else { 128 << 10 };

/// Milliseconds until a failed load is retried, quadrupled from the first to the last. A repair
/// ends the wait, but none follows a transient error or a read that was in flight during one.
const RETRY_MS: (u64, u64) = (250, 10_000);

/// Milliseconds between two looks at a high watermark that is below the log end: doubled from the
/// first to the last, from which on the requests that wait are refused.
const FIRST_PAUSE_MS: u64 = 2;
const LAST_PAUSE_MS: u64 = 256;

/// How far it is.
#[derive(Debug, Default)]
pub(super) struct Loading {
    next: Offset,
    /// The log end offset when no earlier coordinator had a batch in flight any more.
    until: Option<Offset>,
    pause_ms: u64,
    /// Whether a read of the log or of a file is in flight. Only its result continues the load.
    is_reading: bool,
    /// What is still to come of the present read.
    pieces: VecDeque<Piece>,
    /// Bytes of a file that have been asked for, and what keeps it until they are read.
    asked: u32,
    lease: Option<FileLease>,
    bytes: BytesMut,
    /// Until the bytes of the present read have passed it.
    check: Option<BatchCheck>,
}

/// What a step of loading leads to.
enum Step {
    Again,
    /// Others first.
    Later,
    /// Something is to come first.
    Wait,
    /// The high watermark is to move first.
    Behind,
    Loaded,
    Failed(String),
}

impl<C: Coordinator> Coordinators<C> {
    /// Reads on, as far as that is possible now.
    pub(super) fn load(
        &mut self,
        slot: LogSlot,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        loop {
            match self.load_step(slot, partitions, cx) {
                Step::Again => {}
                Step::Later => return self.go_on_later(cx.now, slot),
                Step::Wait => return,
                Step::Behind => return self.pause(slot, cx),
                Step::Loaded => return self.loaded(slot, partitions, cx),
                Step::Failed(why) => return self.not_loaded(slot, &why, cx),
            }
        }
    }

    fn load_step(&mut self, slot: LogSlot, partitions: &Partitions, cx: &mut Context<'_>) -> Step {
        let Some(loading) = self.loading(slot) else { return Step::Wait };
        if loading.is_reading {
            return Step::Wait;
        }
        match loading.pieces.pop_front() {
            Some(Piece::Memory(bytes)) => {
                loading.bytes.extend_from_slice(&bytes);
                Step::Again
            }
            Some(Piece::File { segment, at, len, lease, .. }) => {
                let len = u32::try_from(len).unwrap_or(u32::MAX);
                (loading.asked, loading.lease, loading.is_reading) = (len, Some(lease), true);
                let id = cx.next_effect();
                self.pending.insert(id, Pending::Load(slot));
                cx.fx.reads.push(ReadFile { id, segment, at, len });
                Step::Wait
            }
            None if !loading.bytes.is_empty() => match self.replay(cx.now, slot) {
                Ok(()) => Step::Later,
                Err(why) => Step::Failed(why),
            },
            None => self.look_for_more(slot, partitions, cx),
        }
    }

    fn look_for_more(
        &mut self,
        slot: LogSlot,
        partitions: &Partitions,
        cx: &mut Context<'_>,
    ) -> Step {
        let Ok(log) = partitions.storage().log(slot) else { return Step::Wait };
        let (start, high) = (log.watermarks().log_start(), log.high_watermark().offset);
        let Some(host) = self.hosts.get_mut(&slot) else { return Step::Wait };
        let Stage::Loading(loading) = &mut host.stage else { return Step::Wait };
        loading.next = loading.next.max(start);
        if !self.orphaned_writes.contains_key(&slot) {
            loading.until.get_or_insert(log.watermarks().end().offset);
        }
        if loading.next >= high {
            let is_whole = loading.until.is_some_and(|until| high >= until);
            return if is_whole { Step::Loaded } else { Step::Behind };
        }
        loading.is_reading = true;
        let (partition, offset) = (host.partition, loading.next);
        let id = cx.next_call();
        self.reads.insert(id, slot);
        let part = FetchPart {
            partition,
            offset,
            max_bytes: LOAD_BYTES,
            epoch: None,
            last_epoch: None,
            log_start: Default::default(),
        };
        let call = Call::Read {
            parts: vec![part],
            max_bytes: LOAD_BYTES,
            enough: 0,
            isolation: Isolation::ReadUncommitted,
            reader: Default::default(),
        };
        cx.send(cx.shard, Message::Call(id, call));
        Step::Wait
    }

    fn pause(&mut self, slot: LogSlot, cx: &mut Context<'_>) {
        let loading = self.loading(slot).expect("it is being loaded");
        loading.pause_ms = (2 * loading.pause_ms).clamp(FIRST_PAUSE_MS, LAST_PAUSE_MS);
        let pause_ms = loading.pause_ms;
        if pause_ms == LAST_PAUSE_MS {
            for call in self.backlog.take(slot) {
                refuse::<C>(call, Refusal::Loading, cx);
            }
        }
        if !self.is_over {
            self.set_deadline(slot, Some(cx.now.instant.plus_ms(pause_ms)));
        }
    }

    /// Sets a timer that nothing has asked for.
    #[cfg(test)]
    pub(crate) fn wake(&mut self, slot: LogSlot, now: Now) {
        self.set_deadline(slot, Some(now.instant));
    }

    /// Whether a call was one of theirs.
    pub(crate) fn awaits(&self, id: CallId) -> bool {
        self.reads.contains_key(&id) || self.asked.contains_key(&id)
    }

    /// A call is answered: mostly, more of a partition that is loaded has been found, or not.
    pub(crate) fn on_answer(
        &mut self,
        id: CallId,
        answer: Answer,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        let Some(slot) = self.reads.remove(&id) else {
            return self.on_asked(id, answer, partitions, cx);
        };
        let Answer::Read(mut results) = answer else { return };
        let Some(loading) = self.loading(slot) else { return };
        loading.is_reading = false;
        match results.pop() {
            None => {}
            Some(Ok(fetched)) if fetched.pieces.is_empty() => {
                // Offsets may have gaps, so the next batch can lie above the high watermark.
                if loading.until.is_none_or(|until| fetched.high_watermark < until) {
                    self.pause(slot, cx);
                } else {
                    self.not_loaded(slot, "it ends too early", cx);
                }
            }
            Some(Ok(fetched)) => {
                loading.check = BatchCheck::of(&fetched.pieces);
                loading.pieces = fetched.pieces.into();
                self.load(slot, partitions, cx);
            }
            Some(Err(_)) => self.not_loaded(slot, "it cannot be read", cx),
        }
    }

    fn loading(&mut self, slot: LogSlot) -> Option<&mut Loading> {
        match &mut self.hosts.get_mut(&slot)?.stage {
            Stage::Loading(loading) => Some(loading),
            Stage::Fresh | Stage::Active | Stage::Failed(_) => None,
        }
    }

    /// Bytes of a file have come, or not.
    pub(crate) fn on_done(
        &mut self,
        id: EffectId,
        outcome: Outcome,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        let Some(Pending::Load(slot)) = self.pending.remove(&id) else { return };
        let Some(loading) = self.loading(slot) else { return };
        loading.is_reading = false;
        let mut check = loading.check.take().expect("a file's piece has a check");
        let why = match outcome {
            Outcome::Read(bytes) if bytes.len() == loading.asked as usize => {
                loading.bytes.extend_from_slice(&bytes);
                let rest = loading.pieces.iter().filter_map(Piece::memory);
                let fed = [&bytes].into_iter().chain(rest).try_for_each(|bytes| check.feed(bytes));
                match fed {
                    Ok(()) => return self.load(slot, partitions, cx),
                    Err(cause) => format!("offset {}: {cause}", check.sound().offset),
                }
            }
            Outcome::Read(_) => "its file is too short".to_owned(),
            Outcome::Done | Outcome::Failed(_) => "its file cannot be read".to_owned(),
        };
        partitions.storage_mut().suspect(slot, check.sound().offset);
        self.not_loaded(slot, &why, cx);
    }

    fn replay(&mut self, now: Now, slot: LogSlot) -> Result<(), String> {
        let Some(host) = self.hosts.get_mut(&slot) else { return Ok(()) };
        let Stage::Loading(loading) = &mut host.stage else { return Ok(()) };
        let bytes = loading.bytes.split().freeze();
        let before = loading.next;
        for part in batch::split(&bytes) {
            let (header, batch) = part.map_err(|error| error.to_string())?;
            replay(&mut host.coordinator, &header, &batch, now)?;
            loading.next = header.next_offset();
        }
        let moved = loading.next > before;
        moved.then_some(()).ok_or_else(|| "it ends too early".to_owned())
    }

    fn loaded(&mut self, slot: LogSlot, partitions: &mut Partitions, cx: &mut Context<'_>) {
        self.learn_published(cx);
        let Some(host) = self.hosts.get_mut(&slot) else { return };
        host.stage = Stage::Active;
        self.retry_ms.remove(&slot);
        host.coordinator.learn(&self.image);
        let output = host.coordinator.loaded(cx.now);
        self.follow(slot, output, partitions, cx);
        self.attend(slot, partitions, cx);
    }

    /// Names the partitions whose loads have failed several times in a row.
    pub(crate) fn add_findings(&self, findings: &mut Findings) {
        let failing = self.retry_ms.iter().filter(|(_, wait_ms)| **wait_ms == RETRY_MS.1);
        for host in failing.filter_map(|(slot, _)| self.hosts.get(slot)) {
            let problem = "the coordinator cannot load this partition, and refuses its clients";
            let remedy = "follow the finding about the partition's damage, if there is one; else \
                          the broker's log names the record that cannot be read";
            findings.add(Finding::fault("coordinator_failed", problem, remedy).of(host.partition));
        }
    }

    fn not_loaded(&mut self, slot: LogSlot, why: &str, cx: &mut Context<'_>) {
        let Some(host) = self.hosts.get_mut(&slot) else { return };
        cx.notice(Notice::CoordinatorUnreadable(host.partition, why.to_owned()));
        let wait_ms = self.retry_ms.entry(slot).or_default();
        *wait_ms = (4 * *wait_ms).clamp(RETRY_MS.0, RETRY_MS.1);
        let again = cx.now.instant.plus_ms(*wait_ms);
        host.stage = Stage::Failed(again);
        self.set_deadline(slot, C::ACTS_ALONE.then_some(again));
        for call in self.backlog.take(slot) {
            refuse::<C>(call, Refusal::NotHere, cx);
        }
    }
}

fn replay<C: Coordinator>(
    coordinator: &mut C,
    header: &BatchHeader,
    batch: &[u8],
    now: Now,
) -> Result<(), String> {
    let at = |error: &dyn std::fmt::Display| format!("offset {}: {error}", header.base_offset);
    if !batch::crc_matches(header, batch) {
        return Err(at(&"the checksum does not match"));
    }
    if is_substitute(header) {
        coordinator.skipped(header.last_offset());
    }
    if header.is_control() {
        if let Some(marker) = Marker::of(header, batch) {
            // What follows comes with the records behind it.
            coordinator.transaction_ended(header.producer_id, marker.end, now);
        }
        return Ok(());
    }
    let records = Records::open(header, batch, MAX_DECOMPRESSED).map_err(|error| at(&error))?;
    for record in records.iter() {
        let record = record.map_err(|error| at(&error))?;
        let key = record.key.unwrap_or_default();
        coordinator.replay(key, record.value, header, now).map_err(|error| at(&error))?;
    }
    Ok(())
}
