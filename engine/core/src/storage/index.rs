//! As owner: what index files have is read when first needed, and made anew from the segment where
//! they lack it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;

use crate::file::SegmentId;
use crate::id::{Offset, Timestamp};
use crate::io::context::Context;
use crate::io::effect::{FileAction, Notice, ReadFile, ReadIndex};
use crate::io::event::{Failure, Outcome};
use crate::io::message::{CallPart, OwnerCall};
use crate::log::{Decoded, Lack, Log, Points, ReadError, Scan, Scanned, Window};
use crate::position::Position;
use crate::storage::{LogSlot, Operation, Storage, StorageNews};

/// Bytes that a rebuild looks at in one go.
const REBUILD_WINDOW: u64 = 1 << 20;

/// Index files that are read or made anew at once: each is memory that no class has.
const AT_ONCE: usize = 4;

/// Bytes that an index in memory takes besides its points.
const OVERHEAD: u64 = 128;

/// A segment of a partition of this shard.
type Key = (LogSlot, Offset);

/// An index in the making.
#[derive(Debug)]
pub(crate) struct Rebuild {
    segment: SegmentId,
    /// Why.
    lack: Lack,
    /// Bytes between two points.
    spacing: u64,
    scan: Scan,
    /// The read in flight.
    window: Option<Window>,
    /// The first damaged offset. An index that lacks batches is not written.
    damaged: Option<Offset>,
    max_timestamp: Timestamp,
    points: Points,
}

/// Indexes that are in memory, and those that are on their way.
#[derive(Debug, Default)]
pub(crate) struct Indexes {
    /// When each was loaded, and its bytes.
    loaded: BTreeMap<Key, (u64, u64)>,
    by_age: BTreeMap<u64, Key>,
    loads: u64,
    /// Who waits for which, of those that are read or will be.
    waiting: BTreeMap<Key, BTreeSet<CallPart>>,
    /// For which each of them does.
    waits: BTreeMap<CallPart, Key>,
    queue: VecDeque<(LogSlot, SegmentId)>,
    reading: usize,
}

impl Indexes {
    /// An index takes so many bytes; how many it took before.
    fn note(&mut self, key: Key, bytes: u64) -> u64 {
        let (age, before) = self.loaded.get(&key).copied().unwrap_or_else(|| {
            self.loads += 1;
            (self.loads, 0)
        });
        self.loaded.insert(key, (age, bytes));
        self.by_age.insert(age, key);
        before
    }

    /// Takes out the one loaded longest ago, unless it is the last; with the bytes that it took.
    fn pop_oldest(&mut self) -> Option<(Key, u64)> {
        let key = *self.by_age.first_key_value().filter(|_| self.loaded.len() > 1)?.1;
        Some((key, self.remove(key)))
    }

    /// Takes one out; the bytes that it took.
    fn remove(&mut self, key: Key) -> u64 {
        let Some((age, bytes)) = self.loaded.remove(&key) else { return 0 };
        self.by_age.remove(&age);
        bytes
    }

    /// Nobody waits for a call any more.
    fn leave(&mut self, call: OwnerCall) {
        let parts: Vec<_> = self.waits.range(call.parts()).map(|(p, key)| (*p, *key)).collect();
        for (part, key) in parts {
            self.waits.remove(&part);
            self.waiting.get_mut(&key).map(|waiting| waiting.remove(&part));
        }
    }

    /// Those who wait for indexes.
    pub(crate) fn waiting(&self) -> usize {
        self.waits.len()
    }

    /// A segment is gone; the bytes that its index took.
    pub(crate) fn forget_segment(&mut self, slot: LogSlot, segment: Offset) -> u64 {
        self.remove((slot, segment))
    }

    /// A partition is gone; the bytes that its indexes took.
    pub(crate) fn forget(&mut self, slot: LogSlot) -> u64 {
        let all = (slot, Offset(i64::MIN))..=(slot, Offset(i64::MAX));
        let keys: Vec<Key> = self.loaded.range(all).map(|(key, _)| *key).collect();
        keys.into_iter().map(|key| self.remove(key)).sum()
    }
}

impl Rebuild {
    /// Goes on where what is known ends.
    fn new(segment: SegmentId, lack: Lack, known: Decoded, log: &Log) -> Rebuild {
        let mut points = known.points;
        if log.may_have_gaps(log.segment_of(segment.base)) {
            points.note_gap();
        }
        let last = points.all().last().copied();
        let from = Position { segment: segment.base, at: last.map_or(0, |point| point.at) };
        Rebuild {
            segment,
            lack,
            spacing: log.config().index_spacing,
            scan: Scan::new(log, from),
            window: None,
            damaged: None,
            max_timestamp: last.map_or(Timestamp::NONE, |point| point.max_before),
            points,
        }
    }

    /// Notes the sound batches of a read.
    fn take(&mut self, log: &Log, bytes: Result<Bytes, Failure>) -> Result<(), ReadError> {
        let read = match &bytes {
            Ok(bytes) => Ok(&bytes[..]),
            Err(failure) => Err(failure.as_damage().ok_or(ReadError::Offline)?),
        };
        for found in self.scan.take(log, self.window.expect("a read was in flight"), read) {
            match found {
                Scanned::Batch(Position { at, .. }, header) => {
                    self.points.offer(header.base_offset, at, self.max_timestamp, self.spacing);
                    self.max_timestamp = self.max_timestamp.max(header.max_timestamp);
                }
                Scanned::Damage(damage) => {
                    self.points.note_damage();
                    self.damaged = self.damaged.or(Some(damage.from));
                    // The lost records may be the newest, so no search by time may pass over them.
                    if damage.until > log.watermarks().log_start() {
                        let newest = log.segment_of(self.segment.base).max_timestamp;
                        self.max_timestamp = self.max_timestamp.max(newest);
                    }
                }
            }
        }
        Ok(())
    }
}

impl Storage {
    /// Reads a segment's index file for one more reader, who hears of it by [`StorageNews::Index`].
    pub(crate) fn load_index(
        &mut self,
        slot: LogSlot,
        segment: SegmentId,
        reader: CallPart,
        cx: &mut Context<'_>,
    ) {
        let key = (slot, segment.base);
        let is_asked_for = self.indexes.waiting.contains_key(&key);
        self.indexes.waiting.entry(key).or_default().insert(reader);
        self.indexes.waits.insert(reader, key);
        if !is_asked_for {
            self.indexes.queue.push_back((slot, segment));
            self.read_indexes(cx);
        }
    }

    /// Nobody waits for a call any more.
    pub(crate) fn leave_indexes(&mut self, call: OwnerCall) {
        self.indexes.leave(call);
    }

    /// Readers that wait for an index.
    pub(crate) fn waiting_for_indexes(&self) -> usize {
        self.indexes.waiting()
    }

    /// Reads as many index files as may be read at once.
    fn read_indexes(&mut self, cx: &mut Context<'_>) {
        while self.indexes.reading < AT_ONCE {
            let Some((slot, segment)) = self.indexes.queue.pop_front() else { return };
            let key = (slot, segment.base);
            if self.indexes.waiting.get(&key).is_none_or(BTreeSet::is_empty) {
                self.indexes.waiting.remove(&key);
                continue;
            }
            self.indexes.reading += 1;
            self.read_index(slot, segment, cx);
        }
    }

    fn read_index(&mut self, slot: LogSlot, segment: SegmentId, cx: &mut Context<'_>) {
        let until = self.indexed(slot, segment).unwrap_or_default();
        let id = self.begin(Operation::Index { slot, segment, until }, cx);
        cx.fx.indexes.push(ReadIndex { id, segment });
    }

    /// How far a segment's index file should go.
    fn indexed(&self, slot: LogSlot, segment: SegmentId) -> Option<u64> {
        let log = &self.logs.get(&slot)?.log;
        log.indexed(segment.base).filter(|_| log.segment_id(segment.base) == segment)
    }

    /// An index file has been read, or there is none.
    pub(super) fn on_index(
        &mut self,
        slot: LogSlot,
        segment: SegmentId,
        until: u64,
        outcome: Outcome,
        cx: &mut Context<'_>,
    ) {
        let bytes = self.bytes_of(slot, outcome);
        let is_there = self.indexed(slot, segment).is_some();
        let Some(partition) = self.logs.get_mut(&slot).filter(|_| is_there) else {
            return self.index_done(slot, segment, Ok(()), cx);
        };
        let unreadable = matches!(bytes, Err(Failure::Io(_)));
        let file = bytes.unwrap_or_default();
        let decoded = partition.log.decode_index(segment.base, &file, until);
        if decoded.until < until {
            let lack = match unreadable {
                true => Lack::Damaged,
                false => partition.log.lack_of_index(segment.base, &file, &decoded),
            };
            let rebuild = Box::new(Rebuild::new(segment, lack, decoded, &partition.log));
            return self.rebuild(slot, rebuild, cx);
        }
        self.take_index(slot, segment, decoded, cx);
    }

    /// The points before `decoded.until` are known: all, unless the file has got more meanwhile.
    fn take_index(
        &mut self,
        slot: LogSlot,
        segment: SegmentId,
        decoded: Decoded,
        cx: &mut Context<'_>,
    ) {
        let partition = self.logs.get_mut(&slot);
        let loaded =
            partition.map(|p| p.log.load_index(segment.base, decoded.points, decoded.until));
        if loaded == Some(false) {
            return self.read_index(slot, segment, cx);
        }
        self.index_loaded(slot, segment.base);
        self.index_done(slot, segment, Ok(()), cx);
    }

    /// Reads the next window of a segment whose index is rebuilt, or ends the rebuild.
    fn rebuild(&mut self, slot: LogSlot, mut rebuild: Box<Rebuild>, cx: &mut Context<'_>) {
        let (segment, log) = (rebuild.segment, &self.logs[&slot].log);
        let end = self.indexed(slot, segment).expect("the log has the segment");
        let reached = rebuild.scan.reported().position;
        if reached.at < end {
            if rebuild.scan.next(log, REBUILD_WINDOW).is_none() {
                // The segment has grown.
                rebuild.scan = Scan::new(log, reached);
            }
            let window = rebuild.scan.next(log, REBUILD_WINDOW).expect("indexed bytes exist");
            rebuild.window = Some(window);
            let id = self.begin(Operation::Rebuild(slot, rebuild), cx);
            let (at, len) = (window.position.at, window.stored);
            return cx.fx.reads.push(ReadFile { id, segment, at, len });
        }
        let decoded = Decoded { points: rebuild.points.take_before(end), until: end };
        self.take_index(slot, segment, decoded, cx);
        let log = &self.logs[&slot].log;
        if let Some(from) = rebuild.damaged {
            // The scan loads this index too, and must not ask for another scan.
            if log.damage_in(segment.base).is_empty() && from >= log.watermarks().log_start() {
                self.suspects.add(slot, from);
            }
        } else if let Some(pages) = log.all_pages(segment.base) {
            let id = self.begin(Operation::Nothing, cx);
            cx.file(id, FileAction::WriteIndex(segment, pages));
            cx.notice(Notice::IndexRebuilt(segment, rebuild.lack));
        }
    }

    /// One more window of a segment whose index is made anew.
    pub(super) fn on_rebuild(
        &mut self,
        slot: LogSlot,
        mut rebuild: Box<Rebuild>,
        outcome: Outcome,
        cx: &mut Context<'_>,
    ) {
        let (segment, bytes) = (rebuild.segment, self.bytes_of(slot, outcome));
        if self.indexed(slot, segment).is_none() {
            return self.index_done(slot, segment, Ok(()), cx);
        }
        let log = &self.logs[&slot].log;
        if !rebuild.scan.is_current(log) {
            return self.read_index(slot, segment, cx);
        }
        match rebuild.take(log, bytes) {
            Ok(()) => self.rebuild(slot, rebuild, cx),
            Err(error) => self.index_done(slot, segment, Err(error), cx),
        }
    }

    /// What a segment's index file has is in memory, or has become more there; the oldest others
    /// make room for it.
    pub(super) fn index_loaded(&mut self, slot: LogSlot, segment: Offset) {
        let Some(partition) = self.logs.get(&slot) else { return };
        let bytes = partition.log.index_bytes(segment) + OVERHEAD;
        let before = self.indexes.note((slot, segment), bytes);
        self.memory.index_loaded(before, bytes);
        while self.memory.exceeds_indexes() {
            let Some(((slot, segment), bytes)) = self.indexes.pop_oldest() else { break };
            self.memory.index_unloaded(bytes);
            if let Some(partition) = self.logs.get_mut(&slot) {
                partition.log.unload_index(segment);
            }
        }
    }

    /// An index is there, or cannot be: who waits for it goes on. If its segment is gone by now,
    /// without it.
    fn index_done(
        &mut self,
        slot: LogSlot,
        segment: SegmentId,
        index: Result<(), ReadError>,
        cx: &mut Context<'_>,
    ) {
        self.indexes.reading -= 1;
        let waiting = self.indexes.waiting.remove(&(slot, segment.base)).unwrap_or_default();
        for part in &waiting {
            self.indexes.waits.remove(part);
        }
        self.news.push_back(StorageNews::Index(slot, waiting.into_iter().collect(), index));
        self.read_indexes(cx);
    }

    /// What a read has given. Bytes that a failed sync may have taken back are no damage.
    pub(crate) fn bytes_of(&self, slot: LogSlot, outcome: Outcome) -> Result<Bytes, Failure> {
        match outcome {
            _ if self.log(slot).is_err_and(|error| error == ReadError::Offline) => {
                Err(Failure::Offline)
            }
            Outcome::Read(bytes) => Ok(bytes),
            Outcome::Done => Ok(Bytes::new()),
            Outcome::Failed(failure) => Err(failure),
        }
    }

    /// Whether a reader still waits for the index that it has asked for.
    pub(crate) fn awaits_index(&self, reader: CallPart) -> bool {
        self.indexes.waits.contains_key(&reader)
    }
}
