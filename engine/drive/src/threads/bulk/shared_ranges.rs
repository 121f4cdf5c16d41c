//! Verified bytes that stay in memory for a reader that is about to ask for them.
//!
//! A reader is known only by the position at which its last range has ended. Bytes stay while such
//! a position is shortly before them, so a lone reader retains nothing. The bytes cannot become
//! stale: a file's flushed part never changes, and other contents get a new generation.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::mem;
use std::sync::Arc;

use bytes::Bytes;
use corelog_core::id::Instant;

use super::file_range::FileRange;
use crate::memory::budget::{Budget, Charge};
use crate::memory::fetch_memory::CHUNK_BYTES;
use crate::removed::Removed;
use crate::storage::layout::SegmentFile;

/// Milliseconds without a fetch after which a reader counts as gone.
const IDLE_MS: u64 = 2_000;
/// Milliseconds between checks for readers that are gone, and for responses that need memory.
const SWEEP_MS: u64 = 100;
/// Readers of a segment that are at most so many bytes apart are neighbours.
const NEAR_BYTES: u64 = 64 << 20;
const MAX_BYTES: u64 = 256 << 20;
/// A part below this length gets a buffer of its own, so that it does not keep a whole chunk.
pub(super) const SHORT_PART_BYTES: usize = CHUNK_BYTES / 4;
const MAX_FILES: usize = 1_024;
/// Of one file.
const MAX_READERS: usize = 64;

struct Reader {
    at: u64,
    until: Instant,
}

#[derive(Default)]
struct SharedFile {
    /// The one that has been idle longest is first.
    readers: Vec<Reader>,
    /// By their ends.
    parts: BTreeMap<u64, Bytes>,
    /// The memory of the parts at the last trim.
    bytes: u64,
}

impl SharedFile {
    /// Drops the parts that end within `reach` of no reader before them, and corrects the `total`.
    fn trim(&mut self, reach: u64, total: &mut u64) {
        let is_wanted = |end| self.readers.iter().any(|one| one.at < end && end - one.at <= reach);
        self.parts.retain(|end, _| is_wanted(*end));
        *total -= mem::replace(&mut self.bytes, buffer_bytes(self.parts.values()));
        *total += self.bytes;
    }
}

/// The memory that consecutive parts keep allocated. Short parts have buffers of their own. Longer
/// parts keep whole chunks, and share a chunk if they are adjacent in memory.
fn buffer_bytes<'a>(parts: impl Iterator<Item = &'a Bytes>) -> u64 {
    let (mut parts, mut total) = (parts.peekable(), 0);
    while let Some(first) = parts.next() {
        let (start, mut len) = (first.as_ptr().addr(), first.len());
        while let Some(next) = parts.next_if(|next| next.as_ptr().addr() == start + len) {
            len += next.len();
        }
        total += if len < SHORT_PART_BYTES { len } else { len.next_multiple_of(CHUNK_BYTES) };
    }
    total as u64
}

/// The readers that a bulk thread serves, and the bytes that it retains for them.
pub(super) struct SharedRanges {
    files: HashMap<SegmentFile, SharedFile>,
    /// Since the last trim.
    changed: HashSet<SegmentFile>,
    bytes: u64,
    /// How far ahead of a reader bytes are retained. It shrinks while memory is short.
    reach: u64,
    budget: Arc<Budget>,
    charge: Charge,
    next_sweep: Instant,
}

impl SharedRanges {
    /// Retains bytes in what responses leave of `budget`.
    pub(super) fn new(budget: Arc<Budget>) -> SharedRanges {
        SharedRanges {
            files: HashMap::new(),
            changed: HashSet::new(),
            bytes: 0,
            reach: NEAR_BYTES,
            charge: budget.charge(0),
            budget,
            next_sweep: Instant(0),
        }
    }

    /// How many files are being read.
    pub(super) fn files(&self) -> usize {
        self.files.len()
    }

    /// Moves a reader past the range that it asks for. Returns whether the reader has a neighbour.
    pub(super) fn note_reader(&mut self, range: &FileRange, now: Instant) -> bool {
        let may_add = range.is_long() && self.files.len() < MAX_FILES;
        if !(may_add || self.files.contains_key(&range.segment)) {
            return false;
        }
        self.changed.insert(range.segment);
        let readers = &mut self.files.entry(range.segment).or_default().readers;
        let own = readers.iter().position(|one| one.at == range.at);
        if let Some(index) = own.or((readers.len() >= MAX_READERS).then_some(0)) {
            readers.remove(index);
        }
        let has_neighbour = readers.iter().any(|one| one.at.abs_diff(range.at) <= NEAR_BYTES);
        // Otherwise the reader goes on in the tail or in the next segment.
        if range.end < range.flushed {
            readers.push(Reader { at: range.end, until: now.plus_ms(IDLE_MS) });
        }
        has_neighbour
    }

    /// Some bytes of a range from `at` on, if they are retained.
    pub(super) fn get(&self, range: &FileRange, at: u64) -> Option<Bytes> {
        let (&end, part) = self.files.get(&range.segment)?.parts.range(at + 1..).next()?;
        let (start, end) = (end - part.len() as u64, end.min(range.end));
        let has_byte = (start..end).contains(&at);
        has_byte.then(|| part.slice((at - start) as usize..(end - start) as usize))
    }

    /// Adds the bytes of a range that has passed. They stay at least until the next trim.
    pub(super) fn add(&mut self, range: &FileRange, parts: &[Bytes]) {
        self.changed.insert(range.segment);
        let (file, mut end) = (self.files.entry(range.segment).or_default(), range.at);
        for part in parts {
            end += part.len() as u64;
            let known = file.parts.entry(end).or_default();
            if known.len() < part.len() {
                *known = part.clone();
            }
        }
    }

    /// Drops what nobody is about to read, and then the farthest bytes until the rest fits.
    pub(super) fn trim(&mut self, now: Instant) {
        if now >= self.next_sweep {
            (self.next_sweep, self.reach) = (now.plus_ms(SWEEP_MS), NEAR_BYTES);
            self.changed.extend(self.files.keys().copied());
        }
        for segment in mem::take(&mut self.changed) {
            let Some(file) = self.files.get_mut(&segment) else { continue };
            file.readers.retain(|one| now < one.until);
            file.trim(self.reach, &mut self.bytes);
            if file.readers.is_empty() {
                self.files.remove(&segment);
            }
        }
        while self.bytes > 0 && self.bytes > self.room() {
            self.reach = self.reach * 3 / 4;
            self.files.values_mut().for_each(|file| file.trim(self.reach, &mut self.bytes));
        }
        self.charge.settle(self.bytes);
    }

    /// Keeps the budget well below one half, from where responses get no memory for file ranges.
    fn room(&self) -> u64 {
        let (used, limit) = self.budget.usage();
        let responses = used.saturating_sub(self.charge.bytes());
        (limit / 8 * 3).saturating_sub(responses).min(MAX_BYTES)
    }

    /// When [`trim`](Self::trim) is due, if nothing else happens before.
    pub(super) fn next_expiry(&self) -> Option<Instant> {
        (!self.files.is_empty()).then_some(self.next_sweep)
    }

    pub(super) fn forget(&mut self, removed: Removed) {
        for (_, file) in self.files.extract_if(|segment, _| removed.covers(segment.1)) {
            self.bytes -= file.bytes;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    fn range(number: u64) -> FileRange {
        FileRange::example(0, number * MIB..(number + 1) * MIB)
    }

    /// Fetches the ranges with these numbers. Returns how many of them were not retained.
    fn fetch(shared: &mut SharedRanges, numbers: &[u64]) -> usize {
        let mut reads = 0;
        for range in numbers.iter().copied().map(range) {
            shared.note_reader(&range, Instant(0));
            if shared.get(&range, range.at).is_none() {
                shared.add(&range, &[Bytes::from(vec![0_u8; MIB as usize])]);
                reads += 1;
            }
            shared.trim(Instant(0));
        }
        reads
    }

    #[test]
    fn bytes_stay_only_for_a_reader_shortly_before_them() {
        let rows: [(&str, &[u64], usize, u64); 6] = [
            ("alone", &[0, 1, 2, 3], 4, 0),
            ("one lags", &[0, 0, 1, 2], 4, 2),
            ("it catches up", &[0, 0, 1, 2, 1, 2], 4, 0),
            ("a third still lags", &[0, 0, 0, 1, 2, 1, 2], 5, 2),
            ("far apart", &[0, 100, 101], 3, 0),
            ("the nearest fit", &[0, 0, 1, 2, 3, 4, 5, 1, 2], 7, 1),
        ];
        for (name, numbers, reads, retained) in rows {
            let budget = Budget::new(8 * MIB);
            let mut shared = SharedRanges::new(budget.clone());
            assert_eq!(fetch(&mut shared, numbers), reads, "{name}");
            assert_eq!(budget.usage().0, retained * MIB, "{name}");
        }
    }

    #[test]
    fn parts_are_charged_for_their_buffers() {
        let rows: [(&[&[usize]], u64); 4] = [
            (&[&[100]], 100),
            (&[&[128]], 512),
            (&[&[260], &[260]], 1_024),
            (&[&[200, 312], &[130, 130]], 1_024),
        ];
        for (buffers, kib) in rows {
            let mut parts = Vec::new();
            for lengths in buffers {
                let mut buffer = Bytes::from(vec![0_u8; CHUNK_BYTES]);
                parts.extend(lengths.iter().map(|len| buffer.split_to(len << 10)));
            }
            let budget = Budget::new(8 * MIB);
            let mut shared = SharedRanges::new(budget.clone());
            shared.note_reader(&range(0), Instant(0));
            shared.add(&range(1), &parts);
            shared.trim(Instant(0));
            assert_eq!(budget.usage().0, kib << 10, "{buffers:?}");
        }
    }

    #[test]
    fn memory_is_given_back() {
        let [own, other] = [0, 7].map(|base| FileRange::example(base, 0..1).segment.1);
        for (ms, responses, removed, retained) in [
            (IDLE_MS - 1, 0, Removed::Segment(other), 2),
            (IDLE_MS, 0, Removed::Segment(other), 0),
            (0, 2, Removed::Segment(other), 1),
            (0, 8, Removed::Segment(other), 0),
            (0, 0, Removed::Segment(own), 0),
            (0, 0, Removed::Partition(own.partition), 0),
        ] {
            let budget = Budget::new(8 * MIB);
            let (mut shared, mut charge) = (SharedRanges::new(budget.clone()), budget.charge(0));
            fetch(&mut shared, &[0, 0, 1, 2]);
            charge.settle(responses * MIB);
            shared.forget(removed);
            shared.trim(Instant(0).plus_ms(ms));
            assert_eq!(budget.usage().0, (responses + retained) * MIB, "{ms} {removed:?}");
            assert_eq!(shared.get(&range(1), MIB).is_some(), retained > 0, "{ms} {removed:?}");
        }
    }

    #[test]
    fn a_range_gets_only_its_own_bytes() {
        let mut shared = SharedRanges::new(Budget::new(0));
        shared.add(&FileRange::example(0, 10..16), &["abcd", "ef"].map(Bytes::from));
        for (base, bytes, found) in [
            (0, 9..16, None),
            (0, 10..16, Some("abcd")),
            (0, 11..13, Some("bc")),
            (0, 14..20, Some("ef")),
            (0, 16..20, None),
            (7, 10..16, None),
        ] {
            let range = FileRange::example(base, bytes);
            assert_eq!(shared.get(&range, range.at), found.map(Bytes::from), "{range:?}");
        }
    }
}
