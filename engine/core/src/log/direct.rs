//! Large runs of batches are written once: whole blocks of them go straight to the segment while a
//! commit is written that refers to them, and only what is left at their ends is in the commit.
//! Until the commit is durable nobody counts on these blocks; then all before them has still to be
//! flushed before they are.
//!
//! The first of them may hold bytes that were acknowledged before. It is then written over only if
//! the journal has all of those, as for any segment write (ARCHITECTURE.md, invariant 8).

use std::collections::VecDeque;

use corelog_mem::BLOCK;

use crate::id::TopicPartition;
use crate::journal::entry::{EntryKind, Reference};
use crate::limits::DirectLimits;
use crate::little_endian::length_of;
use crate::log::room::Room;
use crate::log::{Flushing, Journaling, Log, SegmentWrite};
use crate::position::{Boundary, Position};

/// A run is at most so long, unless a single batch is: its checksum is computed in one go.
const MOST: u64 = 4 << 20;

/// Runs of one log that are under way at a time: one is written while the one before it is synced.
const UNDER_WAY: usize = 2;

/// What was written, and may be.
#[derive(Debug, Default)]
pub(super) struct Direct {
    pub(super) room: Room,
    /// Blocks that commits refer to and that do not count as flushed yet, ascending.
    ranges: VecDeque<Range>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Range {
    from: Position,
    pub(super) to: Position,
}

/// The next run: the entry starts at `start`, ends at `to`, and leaves out `range`.
pub(super) struct Run {
    start: Position,
    pub(super) range: Range,
    to: Boundary,
}

impl Log {
    /// The next entry if it is large, and its segment has room for it; `end` is where that ends.
    pub(super) fn direct_entry(&self, end: Boundary, limits: DirectLimits) -> Option<Journaling> {
        let run = self.next_run(end, limits)?;
        let Run { start, range: Range { from, to: until }, to } = run;
        if !self.direct.room.reaches(until) {
            return None;
        }
        let (bytes, checksum) = (self.tail.slices(from, until), self.checksum(from, until));
        let segment = self.segment_id(start.segment);
        let reference = Reference {
            at: length_of((from.at - start.at) as usize),
            len: length_of((until.at - from.at) as usize),
            cut: segment.generation.cut,
            checksum,
        };
        let len = length_of((to.position.at - start.at) as usize);
        let mut head = self.entry(EntryKind::Data, start, to, len);
        head.reference = Some(reference);
        let reach = self.reach(segment);
        let write = Some(SegmentWrite { segment, at: from.at, bytes, reach });
        Some(Journaling { head, boundary: to, write })
    }

    pub(super) fn next_run(&self, end: Boundary, limits: DirectLimits) -> Option<Run> {
        let journaled = self.watermarks.journaled();
        let start = self.journal_from.block_start();
        let is_short = end.position.at - start.at < limits.least;
        if is_short || self.partition == TopicPartition::METADATA {
            return None;
        }
        // The segment may be the only one to have what was acknowledged of this block, or is just
        // getting it. Commits that have it again may not be durable.
        let is_written = matches!(self.flushing, Flushing::Writing(to) if to > start);
        let is_kept = is_written || self.watermarks.flushed() > start;
        let from = if is_kept { start.plus(BLOCK as u64) } else { start };
        let to = self.boundary_within(start.plus(MOST), end);
        let to = if to.position > journaled { to } else { self.first_boundary(journaled, end) };
        let until = to.position.block_start();
        let is_large = until.at >= from.at.saturating_add(limits.least.max(BLOCK as u64));
        is_large.then_some(Run { start, range: Range { from, to: until }, to })
    }

    /// A commit refers to these blocks.
    pub fn written_directly(&mut self, write: &SegmentWrite) {
        let from = Position { segment: write.segment.base, at: write.at };
        let len: usize = write.bytes.iter().map(|piece| piece.len()).sum();
        self.direct.ranges.push_back(Range { from, to: from.plus(len as u64) });
    }

    /// Where the first such blocks start, if they are in the segment of `position`.
    pub(super) fn next_direct(&self, position: Position) -> Option<Position> {
        let from = self.direct.ranges.front()?.from;
        (from.segment == position.segment).then_some(from)
    }

    /// Whether the next run is large and enough are under way: each costs a flush, and a file takes
    /// one at a time, so that it is better to gather until then.
    #[must_use]
    pub fn gathers(&self, limits: DirectLimits) -> bool {
        let durable = self.watermarks.durable().position;
        let oldest = self.direct.ranges.iter().nth_back(UNDER_WAY - 1);
        let is_busy = oldest.is_some_and(|range| range.to > durable);
        let end = self.segment_boundary(self.watermarks.journaled());
        is_busy && self.next_run(end, limits).is_some()
    }

    /// Blocks that a durable commit refers to count as flushed once all before them is.
    /// Returns the bytes to subtract from the disk's free space.
    pub fn skip_direct(&mut self) -> u64 {
        let before = self.watermarks.flushed();
        while let Some(Range { from, to }) = self.direct.ranges.front().copied() {
            let is_next = self.watermarks.flushed() >= from;
            if !is_next || self.watermarks.durable().position < to {
                break;
            }
            self.direct.ranges.pop_front();
            self.set_flushed(to);
        }
        let flushed = self.watermarks.flushed();
        self.direct.room.consume(self.bytes_between(before, flushed), flushed)
    }

    /// Whether a commit refers to blocks that do not count as flushed yet.
    #[must_use]
    pub fn has_direct(&self) -> bool {
        !self.direct.ranges.is_empty()
    }

    /// Nothing more of it will count as flushed: it is offline.
    pub fn forget_direct(&mut self) {
        self.direct.ranges.clear();
    }

    /// Bytes of payload that the next entry needs at least.
    #[must_use]
    pub fn least_payload(&self, limits: DirectLimits) -> u64 {
        if self.has_room(limits) { 2 * BLOCK as u64 } else { self.smallest_entry() }
    }

    /// Whether the next run is large, and its segment has room for it.
    #[must_use]
    pub fn has_room(&self, limits: DirectLimits) -> bool {
        let end = self.segment_boundary(self.watermarks.journaled());
        let run = self.next_run(end, limits);
        run.is_some_and(|run| self.direct.room.reaches(run.range.to))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::id::{LeaderEpoch, Now, PartitionIndex, TopicId};
    use crate::journal::commit::Seq;
    use crate::log::{
        Finish, LogConfig, LogImage, ManifestEntry, ManifestUpdate, Offsets, PreparedAppend,
    };
    use crate::position::LogVersion;
    use crate::record::compress::Codec;
    use crate::record::{BatchBuilder, BatchHeader, NewRecord};

    const LIMITS: DirectLimits = DirectLimits { least: 8192, room: 1 << 20, choice: None };

    /// From where to where an entry refers to its segment.
    type Blocks = Option<(u64, u64)>;

    struct World {
        log: Log,
        seq: u64,
    }

    impl World {
        fn new() -> World {
            let partition = TopicPartition { topic: TopicId([7; 16]), index: PartitionIndex(0) };
            let image = LogImage::empty(LogVersion::default());
            let config = Arc::new(LogConfig::default());
            let mut log =
                Log::new(partition, image, config, LeaderEpoch(1), ManifestEntry::Present);
            log.set_room(log.segment_id(crate::id::Offset::ZERO), 1 << 20);
            World { log, seq: 0 }
        }

        /// Appends a batch that ends so many bytes behind the last.
        fn append(&mut self, bytes: usize) {
            let value = Vec::from_iter((71..bytes).map(|at| (at % 251) as u8));
            let mut batch = BatchBuilder::new(Codec::None);
            batch.append(NewRecord { value: Some(&value), ..NewRecord::default() });
            let bytes = batch.build().expect("small");
            let header = BatchHeader::parse(&bytes).expect("a batch");
            let batch = PreparedAppend { bytes: &bytes, header, offsets: Offsets::Assigned };
            self.log.append(Now::default(), &batch);
        }

        /// Journals all; gives where each entry starts, and the blocks that it refers to.
        fn journal(&mut self) -> Vec<(u64, Blocks, Boundary)> {
            let mut found = Vec::new();
            while let Some(entry) = self.log.next_entry(1 << 20, LIMITS) {
                self.seq += 1;
                self.log.journaled(Seq(self.seq), entry.boundary);
                entry.write.iter().for_each(|write| self.log.written_directly(write));
                let blocks = entry.head.blocks().map(|b| (b.at, b.at + u64::from(b.len)));
                let pieces: usize = entry.payload(&self.log).map(<[u8]>::len).sum();
                assert_eq!(pieces, entry.head.payload_len());
                found.push((entry.head.position.at, blocks, entry.boundary));
            }
            found
        }

        fn append_durably(&mut self, bytes: usize) -> Vec<(u64, Blocks)> {
            self.append(bytes);
            let found = self.journal();
            for (.., boundary) in &found {
                self.log.committed(*boundary);
                self.log.skip_direct();
            }
            found.into_iter().map(|(at, blocks, _)| (at, blocks)).collect()
        }

        /// Writes what can be written to the segment.
        fn flush(&mut self) {
            while self.log.next_write(1 << 20, Finish::Pad).is_some() {
                self.log.written();
                self.log.skip_direct();
            }
        }
    }

    #[test]
    fn a_large_run_is_written_once_and_its_ends_are_journaled() {
        let mut world = World::new();
        assert_eq!(world.append_durably(3000), [(0, None)], "it is small");
        assert_eq!(world.append_durably(20_000), [(0, Some((0, 20_480)))], "the journal has all");
        assert_eq!(world.log.watermarks().flushed().at, 20_480, "nothing else is to be written");
        assert_eq!(world.append_durably(20_000), [(20_480, Some((20_480, 40_960)))]);
        assert!(world.log.next_write(1 << 20, Finish::WholeBlocks).is_none());
    }

    #[test]
    fn a_block_that_only_the_segment_has_is_journaled_before_it_is_written_over() {
        let mut world = World::new();
        world.append_durably(3000);
        world.flush();
        let flushed = world.log.watermarks().flushed();
        let sync = world.log.next_sync().expect("news");
        assert_eq!(world.log.release_until(sync.position).count(), 1);
        let _ = world.log.records(sync, ManifestUpdate::Changes);
        // It is journaled again, but not durably yet.
        world.append(100);
        let again = world.journal();
        assert_eq!((again[0].0, again[0].1), (0, None));
        world.append(20_000);
        let large = world.journal();
        assert_eq!((large[0].0, large[0].1), (0, Some((4096, 20_480))));
        for (.., boundary) in again.iter().chain(&large) {
            world.log.committed(*boundary);
            world.log.skip_direct();
        }
        assert_eq!(world.log.watermarks().flushed(), flushed, "the first block is to come");
        let write = world.log.next_write(1 << 20, Finish::WholeBlocks).expect("a block");
        assert_eq!((write.at, write.bytes.len()), (0, 1));
        world.log.written();
        world.log.skip_direct();
        assert_eq!(world.log.watermarks().flushed().at, 20_480);
    }

    #[test]
    fn a_run_is_written_beside_one_other_and_the_third_gathers() {
        let mut world = World::new();
        world.append(20_000);
        let first = world.journal();
        world.append(20_000);
        assert!(!world.log.gathers(LIMITS));
        assert_eq!(world.journal()[0].1, Some((16_384, 36_864)), "no block is written by both");
        world.append(100);
        assert!(!world.log.gathers(LIMITS), "what is small waits for nothing");
        world.append(20_000);
        assert!(world.log.gathers(LIMITS));
        world.log.committed(first[0].2);
        assert!(!world.log.gathers(LIMITS));
    }

    #[test]
    fn a_reference_has_the_checksum_of_its_blocks() {
        // The first batch moves the others' headers and ends across block boundaries.
        for first in (4020..4110).chain([200]) {
            for run in [&[20_480][..], &[20_000, 200, 70_000], &[24_576, 24_576, 9_000]] {
                for is_flushed in [false, true] {
                    let mut world = World::new();
                    world.append_durably(first);
                    if is_flushed {
                        world.flush();
                    }
                    for _ in 0..2 {
                        run.iter().for_each(|bytes| world.append(*bytes));
                        let entry = world.log.next_entry(1 << 20, LIMITS).expect("an entry");
                        let slices = entry.write.expect("a large run").bytes;
                        let bytes = Vec::from_iter(slices.iter().map(|slice| &slice[..])).concat();
                        let blocks = entry.head.blocks().expect("a reference");
                        assert!(blocks.are(&bytes), "{run:?} after {first}, {is_flushed}");
                        world.journal();
                    }
                }
            }
        }
    }

    #[test]
    fn a_log_rolls_early_for_a_spare_that_suits_its_segments() {
        use crate::log::spares::SpareOffer;

        let full_len = LogConfig::default().segment_bytes;
        for (base, len, rolls) in [
            (0, full_len, true),
            (0, 3 * full_len, false),
            (0, full_len / 9, false),
            (7, full_len, false),
        ] {
            let mut world = World::new();
            world.append_durably(20_000);
            let segment = world.log.segment_id(crate::id::Offset(base));
            world.log.consider_offer(SpareOffer { segment, len });
            world.append_durably(100);
            world.append(20_000);
            let wanted = world.log.wants_room(LIMITS).map(|it| (it.segment.base.0, it.full_len));
            assert_eq!(wanted, rolls.then_some((1, full_len)), "{len} bytes for segment {base}");
        }
    }

    #[test]
    fn without_room_the_journal_has_everything() {
        let mut world = World::new();
        let segment = world.log.segment_id(crate::id::Offset::ZERO);
        world.log.set_room(segment, 12_288);
        world.append(20_000);
        let wanted = world.log.wants_room(LIMITS).expect("an allocation");
        assert_eq!((wanted.until, wanted.reach, wanted.is_named), (32_768, 12_288, true));
        assert_eq!(world.journal()[0].1, None);
        assert_eq!(world.log.wants_room(LIMITS), None, "nothing is left");
    }
}
