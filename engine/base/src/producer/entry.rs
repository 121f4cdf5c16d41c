//! One producer: its epoch, its last batches, its open transaction, and how all of it is spelled in
//! a snapshot.
//!
//! A snapshot is a byte that says its version, and entries; without any it is empty. An entry is a
//! run of variable-length integers: producer id; -1 if it is forgotten, else eight times the number
//! of batches and flags; since when it is known, epoch; if a marker came last, or batches are
//! missing, the offset and time of the last one, and the epoch of the last coordinator; if a
//! transaction is open, offset, segment and position of its first batch; then the batches from the
//! oldest on, each as last sequence, last offset, offset delta and timestamp, less those of the
//! batch before it.

use std::fmt;

use super::transactions::Before;
use super::{Decision, Verdict};
use crate::id::{Instant, Offset, ProducerEpoch, ProducerId, Timestamp};
use crate::position::{Boundary, Position};
use crate::record::varint::{self, Unterminated};
use crate::record::{BatchHeader, Marker, ProducerFields, Sequence};

/// How many batches of a producer are remembered: as many as a client may have in flight.
pub(super) const BATCHES: usize = 5;
/// Since when a producer is known that is forgotten, in version 2.
const NEVER: Offset = Offset(-1);
/// In place of the number of batches.
const FORGOTTEN: i64 = -1;
/// Kafka's `RecordBatch.NO_PRODUCER_EPOCH`.
pub(super) const NO_EPOCH: ProducerEpoch = ProducerEpoch(-1);

/// Earlier batches of the epoch may be missing.
const IS_PARTIAL: i64 = 1;
/// The last batch or marker is told.
const HAS_LATEST: i64 = 2;
/// A transaction is open.
const IS_OPEN: i64 = 4;
const FLAG_BITS: u32 = 3;

/// A batch that a producer wrote.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AppendedBatch {
    /// The sequence of its last record.
    pub last: Sequence,
    /// The offset of its last record.
    pub last_offset: Offset,
    /// Records in the batch, less one.
    pub offset_delta: i32,
    /// The latest timestamp in it, or the time of the append.
    pub timestamp: Timestamp,
}

impl AppendedBatch {
    pub(super) fn of(producer: &ProducerFields, batch: &BatchHeader) -> AppendedBatch {
        AppendedBatch {
            last: producer.last,
            last_offset: batch.last_offset(),
            offset_delta: batch.last_offset_delta,
            timestamp: batch.max_timestamp,
        }
    }

    /// The sequence of its first record.
    #[must_use]
    pub fn first(&self) -> Sequence {
        self.last.minus(self.offset_delta)
    }

    /// The offset of its first record.
    #[must_use]
    pub fn base_offset(&self) -> Offset {
        Offset(self.last_offset.0.saturating_sub(i64::from(self.offset_delta)))
    }
}

/// One producer's state.
///
/// Invariant: all batches are of this epoch, and the last one is the newest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Entry {
    epoch: ProducerEpoch,
    /// The first offset that it wrote, as far as the log has known it ever since.
    since: Offset,
    latest: Latest,
    /// The epoch of the coordinator that wrote its last marker, or -1.
    coordinator_epoch: i32,
    /// Where its open transaction begins.
    open: Option<Offset>,
    len: usize,
    batches: [AppendedBatch; BATCHES],
    /// Whether it may have written more in this epoch, before what is remembered: if that is
    /// nothing, any sequence can be next.
    is_partial: bool,
    in_snapshot: bool,
    /// When this run of the broker stored its last batch; the default if it has not.
    pub(super) written: Instant,
}

/// The last batch of a producer, or the last marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Latest {
    pub(super) offset: Offset,
    pub(super) timestamp: Timestamp,
}

/// What a snapshot says of a producer.
#[derive(Debug)]
pub(super) enum Known {
    /// What it is, and where its open transaction begins.
    Entry(Box<Entry>, Option<Boundary>),
    /// That it is forgotten.
    Forgotten,
}

impl Entry {
    /// One that has written nothing in this epoch yet.
    pub(super) fn new(epoch: ProducerEpoch, since: Offset) -> Entry {
        Entry {
            epoch,
            since,
            latest: Latest { offset: since, timestamp: Timestamp::NONE },
            coordinator_epoch: -1,
            open: None,
            len: 0,
            batches: [AppendedBatch::default(); BATCHES],
            is_partial: false,
            in_snapshot: false,
            written: Instant::default(),
        }
    }

    /// One whose batches are forgotten, so that any sequence can be next.
    pub(super) fn without_batches(epoch: ProducerEpoch, since: Offset) -> Entry {
        Entry { is_partial: true, ..Entry::new(epoch, since) }
    }

    /// One with these batches, the oldest first.
    pub(super) fn of(
        epoch: ProducerEpoch,
        since: Offset,
        latest: Latest,
        batches: impl Iterator<Item = AppendedBatch>,
        is_partial: bool,
    ) -> Entry {
        let mut entry = Entry { is_partial, ..Entry::new(epoch, since) };
        batches.for_each(|batch| entry.push(epoch, batch));
        Entry { latest, ..entry }
    }

    pub(super) fn since(&self) -> Offset {
        self.since
    }

    pub(super) fn epoch(&self) -> ProducerEpoch {
        self.epoch
    }

    pub(super) fn latest(&self) -> Latest {
        self.latest
    }

    pub(super) fn coordinator_epoch(&self) -> i32 {
        self.coordinator_epoch
    }

    pub(super) fn set_coordinator_epoch(&mut self, epoch: i32) {
        self.coordinator_epoch = epoch;
    }

    pub(super) fn open(&self) -> Option<Offset> {
        self.open
    }

    pub(super) fn set_open(&mut self, first: Option<Offset>) {
        self.open = first;
    }

    /// Whether the next sequence of this epoch is known. A snapshot may have none of the batches.
    pub(super) fn knows_sequence(&self, epoch: ProducerEpoch) -> bool {
        epoch != self.epoch || self.len > 0 || !self.is_partial
    }

    /// Whether the last snapshot has an entry for this producer.
    pub(super) fn is_in_snapshot(&self) -> bool {
        self.in_snapshot
    }

    pub(super) fn set_in_snapshot(&mut self) {
        self.in_snapshot = true;
    }

    pub(super) fn batches(&self) -> &[AppendedBatch] {
        &self.batches[..self.len]
    }

    pub(super) fn newest(&self) -> Option<AppendedBatch> {
        self.batches().last().copied()
    }

    pub(super) fn push(&mut self, epoch: ProducerEpoch, batch: AppendedBatch) {
        self.go_on_in(epoch);
        if self.len == BATCHES {
            self.batches.rotate_left(1);
            (self.len, self.is_partial) = (self.len - 1, true);
        }
        self.batches[self.len] = batch;
        self.len += 1;
        self.latest = Latest { offset: batch.last_offset, timestamp: batch.timestamp };
    }

    /// A transaction has ended.
    pub(super) fn end(&mut self, epoch: ProducerEpoch, marker: Marker, latest: Latest) {
        self.go_on_in(epoch);
        self.open = None;
        self.coordinator_epoch = marker.coordinator_epoch;
        self.latest = latest;
    }

    fn go_on_in(&mut self, epoch: ProducerEpoch) {
        if epoch != self.epoch {
            (self.epoch, self.len, self.is_partial) = (epoch, 0, false);
        }
    }

    /// Kafka's order: duplicate, then epoch, then sequence.
    pub(super) fn check(&self, batch: &ProducerFields) -> Verdict {
        // A coordinator's: it writes each batch once, and does not number them.
        if batch.first == Sequence::NONE && batch.epoch >= self.epoch {
            return Verdict::Accept;
        }
        if batch.epoch == self.epoch {
            let same =
                |known: &&AppendedBatch| (known.first(), known.last) == (batch.first, batch.last);
            return match (self.batches().iter().find(same), self.newest()) {
                (Some(known), _) => Verdict::Duplicate(*known),
                (None, Some(newest)) => self.check_sequence(newest.last.plus(1), batch.first),
                (None, None) if self.is_partial => Verdict::Accept,
                (None, None) => self.check_sequence(Sequence(0), batch.first),
            };
        }
        if batch.epoch < self.epoch {
            return Verdict::Fenced { current: self.epoch };
        }
        self.check_sequence(Sequence(0), batch.first)
    }

    /// As Kafka's `ProducerAppendInfo.checkProducerEpoch`: a marker that raises the epoch comes
    /// once for each transaction, or again when nothing has begun since.
    pub(super) fn check_marker(&self, marker: &ProducerFields, decided: Decision) -> Verdict {
        let is_late = marker.epoch == self.epoch && decided.raises_epoch && self.open.is_some();
        match marker.epoch < self.epoch || is_late {
            true => Verdict::Fenced { current: self.epoch },
            false => Verdict::Accept,
        }
    }

    fn check_sequence(&self, expected: Sequence, got: Sequence) -> Verdict {
        // Without an epoch, sequences mean nothing to Kafka.
        if got == expected || self.epoch == NO_EPOCH {
            return Verdict::Accept;
        }
        Verdict::OutOfOrder { expected, got }
    }

    /// Appends the entry as of a log that ends at `end`, where the producer was `then`.
    pub(super) fn encode(&mut self, id: ProducerId, end: Offset, then: Before, out: &mut Vec<u8>) {
        if self.since >= end {
            if std::mem::take(&mut self.in_snapshot) {
                encode_forgotten(id, out);
            }
            return;
        }
        self.in_snapshot = true;
        self.spell(id, end, then, out);
    }

    /// Appends all of an entry that has no open transaction.
    pub(super) fn encode_whole(&self, id: ProducerId, out: &mut Vec<u8>) {
        self.spell(id, Offset(i64::MAX), Before { epoch: self.epoch, open: None }, out);
    }

    fn spell(&self, id: ProducerId, end: Offset, then: Before, out: &mut Vec<u8>) {
        let is_same = then.epoch == self.epoch;
        let known = self.batches().iter().filter(|batch| is_same && batch.last_offset < end);
        let (count, newest) = (known.clone().count(), known.clone().next_back());
        let latest = match newest {
            _ if self.latest.offset < end => self.latest,
            Some(newest) => Latest { offset: newest.last_offset, timestamp: newest.timestamp },
            None => Latest { offset: self.since, ..self.latest },
        };
        let is_newest = newest.is_some_and(|newest| newest.last_offset == latest.offset);
        let flags = [
            (!is_same || self.is_partial, IS_PARTIAL),
            (!is_newest || self.coordinator_epoch >= 0, HAS_LATEST),
            (then.open.is_some(), IS_OPEN),
        ];
        let flags: i64 = flags.iter().filter(|(is_set, _)| *is_set).map(|(_, flag)| flag).sum();
        let mut put = |values: &[i64]| values.iter().for_each(|value| varint::put(out, *value));
        put(&[id.0, (count as i64) << FLAG_BITS | flags, self.since.0, i64::from(then.epoch.0)]);
        if flags & HAS_LATEST != 0 {
            put(&[latest.offset.0, latest.timestamp.0, i64::from(self.coordinator_epoch)]);
        }
        if let Some(Boundary { offset, position }) = then.open {
            put(&[offset.0, position.segment.0, position.at as i64]);
        }
        let mut last = AppendedBatch::default();
        for batch in known {
            for (value, base) in fields(batch).into_iter().zip(fields(&last)) {
                varint::put(out, value.wrapping_sub(base));
            }
            last = *batch;
        }
    }

    /// Cuts one entry off the front of `rest`, of a snapshot of this version.
    pub(super) fn decode(
        version: u8,
        rest: &mut &[u8],
    ) -> Result<(ProducerId, Known), MalformedEntry> {
        let next = &mut || -> Result<i64, MalformedEntry> {
            varint::get_i64(|| {
                let (byte, tail) = rest.split_first().ok_or(MalformedEntry)?;
                *rest = tail;
                Ok(*byte)
            })
        };
        let (id, count) = (ProducerId(next()?), next()?);
        if version < 3 {
            return Ok((id, Known::earlier(version, count, next)?));
        }
        if count == FORGOTTEN {
            return Ok((id, Known::Forgotten));
        }
        let (count, flags) = (count >> FLAG_BITS, count & ((1 << FLAG_BITS) - 1));
        let mut entry = Entry::new(NO_EPOCH, Offset(next()?));
        entry.epoch = ProducerEpoch(small(next()?)?);
        entry.is_partial = flags & IS_PARTIAL != 0;
        let mut latest = None;
        if flags & HAS_LATEST != 0 {
            latest = Some(Latest { offset: Offset(next()?), timestamp: Timestamp(next()?) });
            entry.coordinator_epoch = small(next()?)?;
        }
        let mut open = None;
        if flags & IS_OPEN != 0 {
            let (offset, segment) = (Offset(next()?), Offset(next()?));
            let at = u64::try_from(next()?).map_err(|_| MalformedEntry)?;
            open = Some(Boundary { offset, position: Position { segment, at } });
        }
        entry.take_batches(count, next)?;
        entry.latest = latest.unwrap_or(entry.latest);
        entry.open = open.map(|first| first.offset);
        entry.in_snapshot = true;
        Ok((id, Known::Entry(Box::new(entry), open)))
    }

    fn take_batches(
        &mut self,
        count: i64,
        next: &mut impl FnMut() -> Result<i64, MalformedEntry>,
    ) -> Result<(), MalformedEntry> {
        usize::try_from(count).ok().filter(|count| *count <= BATCHES).ok_or(MalformedEntry)?;
        let mut values = [0i64; 4];
        for _ in 0..count {
            for value in &mut values {
                *value = value.wrapping_add(next()?);
            }
            let batch = AppendedBatch {
                last: Sequence(small(values[0])?),
                last_offset: Offset(values[1]),
                offset_delta: small(values[2])?,
                timestamp: Timestamp(values[3]),
            };
            self.push(self.epoch, batch);
        }
        Ok(())
    }
}

impl Known {
    /// What versions 1 and 2 say, which know of no transactions.
    fn earlier(
        version: u8,
        count: i64,
        next: &mut impl FnMut() -> Result<i64, MalformedEntry>,
    ) -> Result<Known, MalformedEntry> {
        let since = match version {
            1 if count == 0 => NEVER,
            // It may have written ever since the log began.
            1 => Offset::ZERO,
            _ => Offset(next()?),
        };
        if count == 0 && since < Offset::ZERO {
            return Ok(Known::Forgotten);
        }
        // Without an epoch any batch can be next.
        let mut entry = Entry::new(NO_EPOCH, since);
        if count != 0 {
            entry.epoch = ProducerEpoch(small(next()?)?);
            entry.take_batches(count, next)?;
        }
        entry.in_snapshot = true;
        Ok(Known::Entry(Box::new(entry), None))
    }
}

/// Appends an entry that says that `id` is not remembered.
pub(super) fn encode_forgotten(id: ProducerId, out: &mut Vec<u8>) {
    for value in [id.0, FORGOTTEN] {
        varint::put(out, value);
    }
}

fn fields(batch: &AppendedBatch) -> [i64; 4] {
    let AppendedBatch { last, last_offset, offset_delta, timestamp } = *batch;
    [i64::from(last.0), last_offset.0, i64::from(offset_delta), timestamp.0]
}

fn small<T: TryFrom<i64>>(value: i64) -> Result<T, MalformedEntry> {
    T::try_from(value).map_err(|_| MalformedEntry)
}

/// The bytes are not entries of a producer snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MalformedEntry;

impl fmt::Display for MalformedEntry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("malformed entry of a producer snapshot")
    }
}

impl std::error::Error for MalformedEntry {}

impl From<Unterminated> for MalformedEntry {
    fn from(_: Unterminated) -> MalformedEntry {
        MalformedEntry
    }
}
