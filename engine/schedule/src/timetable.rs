//! The unsent records of one partition. Memory has those that are due first, as many as a budget
//! allows, and the ranges say where the others are.
//!
//! A record counts as sent once it is taken. So the caller commits each take together with the next
//! checkpoint, and after a failure starts again from the stored one.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use crate::checkpoint::{Checkpoint, History, Source};
use crate::progress::{Cursor, Key, Progress};
use crate::ranges::{Range, Ranges};

/// A range is read so long before a record in it may be due.
const READ_AHEAD_MS: i64 = 60_000;

/// With so many cursors no new record is read, which lets the newest cursor overtake the others.
pub(crate) const MAX_CURSORS: usize = 8;

/// A checkpoint looks at so many records to tell when each range is due.
const EXACT_RECORDS: usize = 512;

/// The machine of one partition. `R` is a record as the caller wants to send it.
#[derive(Debug)]
pub struct Timetable<R> {
    progress: Progress,
    /// The log has been read up to this offset.
    end: i64,
    ranges: Ranges,
    /// Each record with the bytes that it takes.
    held: BTreeMap<Key, (R, usize)>,
    bytes: usize,
    budget: usize,
    /// Memory takes no key from this one on, which has had no room. Otherwise a range that is read
    /// late in a pass over the log would make those before it be read again.
    ceiling: Key,
    /// The start of the range that the caller reads again.
    reading: Option<i64>,
    /// Whether the first range may begin with sent records.
    is_loose: bool,
}

impl<R> Timetable<R> {
    /// Continues at a checkpoint, with so many bytes for records.
    #[must_use]
    pub fn new(checkpoint: &Checkpoint, budget: usize) -> Timetable<R> {
        Timetable {
            progress: checkpoint.progress.clone(),
            end: checkpoint.end,
            ranges: checkpoint.ranges.clone(),
            held: BTreeMap::new(),
            bytes: 0,
            budget: budget.max(1),
            ceiling: Key::LAST,
            reading: None,
            is_loose: false,
        }
    }

    /// Changes the bytes for records.
    pub fn set_budget(&mut self, budget: usize) {
        self.budget = budget.max(1);
        self.evict();
    }

    /// What has been taken.
    #[must_use]
    pub fn progress(&self) -> &Progress {
        &self.progress
    }

    /// The unsent records among those that have been read.
    #[must_use]
    pub fn waiting(&self) -> u64 {
        self.ranges.waiting()
    }

    /// No unsent record that has been read comes before this key.
    #[must_use]
    pub fn earliest(&self) -> Option<Key> {
        let unread = self.ranges.first_unread().map(|(key, _)| key);
        self.held.keys().next().copied().into_iter().chain(unread).min()
    }

    /// When a record can be taken, unless a range must be read first.
    #[must_use]
    pub fn next_due_ms(&self) -> Option<i64> {
        self.held.keys().next().filter(|key| **key < self.horizon()).map(|key| key.due_ms)
    }

    /// Memory has all unsent records below this key.
    fn horizon(&self) -> Key {
        self.ranges.first_unread().map_or(Key::LAST, |(key, _)| key)
    }

    /// The offset from which new records are to be read.
    #[must_use]
    pub fn tail(&self) -> Option<i64> {
        (self.progress.cursors().len() < MAX_CURSORS).then_some(self.end)
    }

    /// The offset from which records are to be read again.
    pub fn reread(&mut self, now_ms: i64) -> Option<i64> {
        let has_room = self.bytes <= self.budget / 2;
        let last = self.held.keys().next_back();
        let wanted = self.ranges.first_unread().filter(|(key, _)| {
            key.due_ms <= now_ms.saturating_add(READ_AHEAD_MS)
                && (has_room || last.is_some_and(|last| key <= last))
        });
        if wanted.is_some() && has_room {
            self.ceiling = Key::LAST;
        }
        self.reading = wanted.map(|(_, start)| start);
        self.reading
    }

    /// Begins to take in the offsets `from..to`, which were read for [`Timetable::tail`] or
    /// [`Timetable::reread`]. `None` if they are of no use any more.
    pub fn intake(&mut self, from: i64, to: i64) -> Option<Intake<'_, R>> {
        if to <= from {
            return None;
        }
        self.is_loose = true;
        let empty = |end| Range { start: from, end, waiting: 0, unread: None };
        if from == self.end {
            self.end = to;
            self.ranges.0.push(empty(to));
            return Some(Intake { index: self.ranges.0.len() - 1, before: None, timetable: self });
        }
        let index = self.ranges.0.iter().position(|range| range.start == from)?;
        let mut before = self.ranges.0[index];
        self.ranges.0[index] = empty(to.min(before.end));
        if to < before.end {
            before.begin_at(to);
            self.ranges.0.insert(index + 1, before);
            self.reading = Some(to);
        }
        Some(Intake { index, before: Some(before), timetable: self })
    }

    /// Memory may exceed the budget by one record, so that a record of any size gets in.
    fn evict(&mut self) {
        while let Some(last) = self.held.last_entry()
            && self.bytes - last.get().1 >= self.budget
        {
            let (key, (_, bytes)) = last.remove_entry();
            self.bytes -= bytes;
            self.turn_away(key);
        }
    }

    fn turn_away(&mut self, key: Key) {
        self.ceiling = self.ceiling.min(key);
        if let Some(range) = self.ranges.of(key.offset) {
            range.lacks(key);
        }
    }

    /// The log starts at this offset. Returns how many unsent records it is known to have lost.
    pub fn starts_at(&mut self, start: i64) -> u64 {
        self.end = self.end.max(start);
        if self.ranges.0.first().is_none_or(|first| first.start >= start) {
            return 0;
        }
        let (before, mut dropped) = (self.waiting(), 0);
        self.ranges.0.retain(|range| range.end > start);
        let kept_from = self.ranges.0.first().map_or(start, |first| first.start);
        self.held.retain(|key, (_, bytes)| {
            if key.offset < start {
                self.bytes -= *bytes;
                dropped += u64::from(key.offset >= kept_from);
            }
            key.offset >= start
        });
        if let Some(first) = self.ranges.0.first_mut().filter(|first| first.start < start) {
            first.begin_at(start);
            first.waiting = first.waiting.saturating_sub(dropped);
        }
        self.ranges.drop_finished();
        before - self.waiting()
    }

    /// Lets the next take pass the sent records at the start of the first range, so that they can
    /// be deleted. This looks at all records in memory.
    pub fn tighten(&mut self) {
        if std::mem::take(&mut self.is_loose)
            && let Some(first) = self.ranges.0.first_mut().filter(|first| first.unread.is_none())
            && let Some(lowest) = self.held.keys().map(|key| key.offset).min()
            && (first.start..first.end).contains(&lowest)
        {
            first.start = lowest;
        }
    }

    /// The records that are due, in the order of sending, until they take `most_bytes`.
    pub fn take(&mut self, now_ms: i64, most_bytes: usize) -> Vec<R> {
        let later = Key { due_ms: now_ms.saturating_add(1), offset: 0 };
        let (limit, before, mut taken) = (later.min(self.horizon()), self.bytes, Vec::new());
        while before - self.bytes < most_bytes
            && let Some(first) = self.held.first_entry().filter(|first| *first.key() < limit)
        {
            let (key, (record, bytes)) = first.remove_entry();
            self.bytes -= bytes;
            if let Some(range) = self.ranges.of(key.offset) {
                range.waiting = range.waiting.saturating_sub(1);
            }
            taken.push(record);
            self.is_loose = true;
        }
        self.ranges.drop_finished();
        self.progress.raise_low(self.ranges.0.first().map_or(self.end, |first| first.start));
        // A cursor that covers no further record is only worth having if it replaces others.
        if !taken.is_empty() || self.progress.cursors().len() > 1 {
            let before = self.earliest().map_or(later, |earliest| earliest.min(later));
            self.progress.add(Cursor { end: self.end, before });
        }
        taken
    }

    /// What a scheduler needs to continue here, without reading the log again.
    #[must_use]
    pub fn checkpoint(&self, source: Source, history: &History) -> Checkpoint {
        let mut ranges = self.ranges.clone();
        let mut keys = self.held.keys().copied();
        for key in keys.by_ref().take(EXACT_RECORDS) {
            if let Some(range) = ranges.of(key.offset) {
                range.lacks(key);
            }
        }
        let rest_ms = keys.next().map(|key| key.due_ms);
        for range in &mut ranges.0 {
            let due_ms = range.unread.map(|key| key.due_ms).into_iter().chain(rest_ms).min();
            range.unread = Some(Key { due_ms: due_ms.unwrap_or(0), offset: range.start });
        }
        let (progress, history) = (self.progress.clone(), history.clone());
        Checkpoint { source, progress, history, end: self.end, ranges }
    }
}

/// Takes in one read. It must see every committed record of that read, and then be finished.
#[derive(Debug)]
#[must_use]
pub struct Intake<'a, R> {
    timetable: &'a mut Timetable<R>,
    /// The range of what was read.
    index: usize,
    /// The range that is read again, as it was; without the part that was read, if more remains.
    before: Option<Range>,
}

impl<R> Intake<'_, R> {
    /// The offsets that are wanted.
    #[must_use]
    pub fn offsets(&self) -> std::ops::Range<i64> {
        let range = &self.timetable.ranges.0[self.index];
        range.start..range.end
    }

    /// Takes in one record. `make` gives it and its bytes, if memory is to hold it.
    pub fn record(&mut self, key: Key, make: impl FnOnce() -> (R, usize)) {
        if !self.offsets().contains(&key.offset) || self.timetable.progress.is_sent(key) {
            return;
        }
        let timetable = &mut *self.timetable;
        timetable.ranges.0[self.index].waiting += 1;
        if key >= timetable.ceiling {
            timetable.ranges.0[self.index].lacks(key);
        } else if let Entry::Vacant(place) = timetable.held.entry(key) {
            timetable.bytes += place.insert(make()).1;
            timetable.evict();
        }
    }

    /// Returns how many unsent records have turned out to be gone from the log.
    pub fn finish(self) -> u64 {
        let Intake { timetable, index, before } = self;
        let read = timetable.ranges.0[index];
        let mut missing = before.map_or(0, |before| before.waiting.saturating_sub(read.waiting));
        if before.is_some_and(|before| before.end > read.end) {
            timetable.ranges.0[index + 1].waiting = std::mem::take(&mut missing);
        }
        timetable.ranges.drop_finished();
        timetable.ranges.merge(timetable.reading);
        missing
    }
}
