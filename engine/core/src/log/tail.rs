//! A partition's recent bytes in memory: what consumers at the tail read, and what segments are
//! written from. A chain of aligned slabs; each belongs to one segment and starts on a block of it.

use std::collections::VecDeque;
use std::ops::Range;

use bytes::Bytes;
use corelog_mem::{BLOCK, SlabSlice, SlabWriter};

use crate::file::PADDING;
use crate::id::{Instant, Offset, Timestamp, TopicPartition};
use crate::invariant;
use crate::log::gallop;
use crate::position::Position;

/// Bytes of the smallest slab; all are powers of two.
const SMALLEST: usize = BLOCK;

/// Bytes of the largest slab.
const LARGEST: usize = 1 << 20;

/// The same when memory is short.
const LARGEST_WHEN_SHORT: usize = 64 << 10;

/// A slab that fills within this time is followed by one of twice its size: so slabs hold about as
/// much as comes in this time.
const BUSY_MS: u64 = 1000;

/// Room for a small multiple of so many batch starts is not worth freeing.
const FEW_STARTS: usize = 16;

/// Whether there is memory for slabs that may stay half empty.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Growth {
    /// There is.
    Free,
    /// There is little: slabs stay small.
    Bounded,
    /// There is next to none: slabs are no larger than what is put into them.
    Least,
}

/// Where a batch starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BatchStart {
    /// Behind the batch before it: whoever reads from there on gets this one first. Its own first
    /// offset, unless there is a gap.
    pub(crate) offset: Offset,
    pub(crate) position: Position,
    /// The greatest timestamp of the segment before it.
    pub(crate) max_before: Timestamp,
}

#[derive(Debug)]
struct Chunk {
    /// A whole block of the segment.
    start: Position,
    slab: SlabWriter,
    opened: Instant,
    /// No more will be appended: its segment has been rolled.
    closed: bool,
}

impl Chunk {
    fn end(&self) -> Position {
        self.start.plus(self.slab.len() as u64)
    }
}

/// The bytes from some block up to the end of the log, with the positions where batches start.
#[derive(Debug)]
pub(crate) struct Tail {
    /// Whose it is.
    partition: TopicPartition,
    growth: Growth,
    chunks: VecDeque<Chunk>,
    starts: VecDeque<BatchStart>,
    /// Capacity of all slabs, in bytes.
    memory: usize,
    last_block: Option<LastBlock>,
    /// The end of a last block that was read back without a known checksum, as after a start.
    unverified_end: Position,
}

/// The unfinished last block when memory let it go: the disk must give the same back.
#[derive(Clone, Copy, Debug)]
struct LastBlock {
    end: Position,
    /// CRC-32C of its bytes up to there.
    checksum: u32,
}

impl Tail {
    /// That of a log without anything in memory.
    pub(crate) fn new(partition: TopicPartition) -> Tail {
        let (chunks, starts) = (VecDeque::new(), VecDeque::new());
        let growth = Growth::Free;
        Tail {
            partition,
            growth,
            chunks,
            starts,
            memory: 0,
            last_block: None,
            unverified_end: Position::default(),
        }
    }

    /// Ends the process unless `holds`.
    #[track_caller]
    fn check(&self, holds: bool, broken: &str) {
        invariant::check(self.partition, holds, || broken.to_owned());
    }

    /// From now on slabs are large, or not.
    pub(crate) fn set_growth(&mut self, growth: Growth) {
        self.growth = growth;
    }

    /// Bytes of memory that its slabs take.
    pub(crate) fn memory(&self) -> usize {
        self.memory
    }

    /// The first byte that is in memory.
    pub(crate) fn start(&self) -> Option<Position> {
        self.chunks.front().map(|chunk| chunk.start)
    }

    /// Whether the block that starts at `position` is in memory.
    pub(crate) fn holds(&self, position: Position) -> bool {
        self.start().is_some_and(|start| start <= position)
    }

    /// From where readers may use memory without a check.
    pub(crate) fn verified_start(&self) -> Option<Position> {
        self.start().map(|start| start.max(self.unverified_end))
    }

    /// Whether they may at `position`.
    pub(crate) fn serves(&self, position: Position) -> bool {
        self.verified_start().is_some_and(|start| start <= position)
    }

    /// Takes back the unfinished last block, which ends at `end`.
    pub(crate) fn restore(&mut self, now: Instant, end: Position, bytes: &[u8]) {
        if self.last_block.is_none_or(|last| last.end != end) {
            self.unverified_end = end;
        }
        self.push(now, end.block_start(), &[bytes]);
    }

    /// Notes that a batch starts at the end of what has been pushed.
    pub(crate) fn add_start(&mut self, offset: Offset, position: Position, max_before: Timestamp) {
        self.starts.push_back(BatchStart { offset, position, max_before });
    }

    /// Appends bytes, in parts, that belong at `position`: the end of what is here (or a block
    /// start, when there is nothing of that segment yet).
    pub(crate) fn push(&mut self, now: Instant, mut position: Position, parts: &[&[u8]]) {
        let mut left = parts.iter().map(|part| part.len()).sum();
        for mut bytes in parts.iter().copied() {
            while !bytes.is_empty() {
                if !self.chunks.back().is_some_and(|c| c.end() == position && c.slab.room() > 0) {
                    self.open(now, position, left);
                }
                let Some(chunk) = self.chunks.back_mut() else { return };
                let count = chunk.slab.append_cold(bytes);
                position = position.plus(count as u64);
                left -= count;
                bytes = &bytes[count..];
            }
        }
    }

    fn open(&mut self, now: Instant, position: Position, wanted: usize) {
        self.check(position == position.block_start(), "a slab starts within a block");
        let size = self.next_size(now, position, wanted);
        self.memory += size;
        let slab = SlabWriter::new(size);
        self.chunks.push_back(Chunk { start: position, slab, opened: now, closed: false });
    }

    /// Appends full slabs that belong at `position`, the end of what is here: a block's start.
    pub(super) fn adopt(&mut self, now: Instant, mut position: Position, slabs: &[SlabSlice]) {
        self.check(position == position.block_start(), "a slab starts within a block");
        for bytes in slabs {
            let Some(slab) = SlabWriter::full(bytes.clone()) else { return };
            let (start, closed) = (position, false);
            self.memory += slab.capacity();
            position = position.plus(slab.len() as u64);
            self.chunks.push_back(Chunk { start, slab, opened: now, closed });
        }
    }

    /// Extends a CRC-32C by `from..to`, which is in memory and in one segment.
    pub(super) fn append_checksum(&self, sum: u32, from: Position, to: Position) -> u32 {
        self.borrowed(from, to).fold(sum, crc32c::crc32c_append)
    }

    /// Grows with the rate: twice the last one when that has filled fast, else little more than
    /// what is wanted.
    fn next_size(&self, now: Instant, position: Position, wanted: usize) -> usize {
        let largest = match self.growth {
            Growth::Free => LARGEST,
            Growth::Bounded | Growth::Least => LARGEST_WHEN_SHORT,
        };
        let fits = wanted.next_power_of_two().clamp(SMALLEST, largest);
        let Some(last) = self.chunks.back().filter(|c| c.start.segment == position.segment) else {
            return fits;
        };
        let busy = self.growth != Growth::Least && now.ms_since(last.opened) < BUSY_MS;
        let grown = (last.slab.capacity() * 2).min(largest);
        if busy { grown.max(fits) } else { fits }
    }

    /// The segment of the last slab is finished.
    pub(crate) fn close(&mut self) {
        if let Some(chunk) = self.chunks.back_mut() {
            chunk.closed = true;
        }
    }

    /// The slices that hold `from..to`, which is in memory and in one segment.
    pub(crate) fn slices(&self, from: Position, to: Position) -> Vec<SlabSlice> {
        self.parts(from, to).map(|(slab, part)| slab.slice(part)).collect()
    }

    fn parts(
        &self,
        from: Position,
        to: Position,
    ) -> impl Iterator<Item = (&SlabWriter, Range<usize>)> {
        self.check(from.segment == to.segment, "slices are asked for of two segments");
        let first = gallop::partition_point(&self.chunks, |chunk| chunk.end() <= from);
        let chunks = self.chunks.range(first..).take_while(move |chunk| chunk.start < to);
        chunks.map(move |chunk| {
            let start = from.at.max(chunk.start.at) - chunk.start.at;
            let end = to.min(chunk.end()).at - chunk.start.at;
            (&chunk.slab, start as usize..end as usize)
        })
    }

    /// The same as shared bytes.
    pub(crate) fn bytes(&self, from: Position, to: Position) -> Vec<Bytes> {
        self.parts(from, to).map(|(slab, part)| Bytes::from_owner(slab.slice(part))).collect()
    }

    /// The same as borrowed bytes.
    pub(super) fn borrowed(&self, from: Position, to: Position) -> impl Iterator<Item = &[u8]> {
        self.parts(from, to).map(|(slab, part)| &slab.bytes()[part])
    }

    /// The last, unfinished block `from..to` as a private copy, padded.
    pub(crate) fn padded_block(&self, from: Position, to: Position) -> SlabSlice {
        let mut copy = SlabWriter::new(BLOCK);
        for slice in self.slices(from, to) {
            copy.append(&slice);
        }
        self.check(
            copy.len() as u64 == to.at - from.at,
            "memory lacks some of what is in no segment",
        );
        copy.pad_to_block(PADDING);
        copy.slice(0..BLOCK)
    }

    /// The batch that holds `offset`, or comes behind it when none does, if its first byte is in
    /// memory.
    pub(crate) fn find(&self, offset: Offset) -> Option<BatchStart> {
        let behind = gallop::partition_point(&self.starts, |start| start.offset <= offset);
        behind.checked_sub(1).map(|at| self.starts[at])
    }

    /// The first batch that starts at `position` or later.
    pub(crate) fn first_start_from(&self, position: Position) -> Option<BatchStart> {
        let at = gallop::partition_point(&self.starts, |start| start.position < position);
        self.starts.get(at).copied()
    }

    /// The last batch start that is not behind `position`.
    pub(crate) fn last_start_to(&self, position: Position) -> Option<BatchStart> {
        let behind = gallop::partition_point(&self.starts, |start| start.position <= position);
        behind.checked_sub(1).map(|at| self.starts[at])
    }

    /// Lets go of all slabs; says how much memory came free.
    pub(crate) fn clear(&mut self) -> usize {
        self.chunks.clear();
        self.starts = VecDeque::new();
        std::mem::take(&mut self.memory)
    }

    /// Lets go of the first slab if all of it lies before `flushed`; says how much memory came
    /// free. A slab whose last block is unfinished goes only when that block is on disk padded.
    pub(crate) fn evict_front(&mut self, flushed: Position) -> Option<usize> {
        let front = self.chunks.front()?;
        if front.end() > flushed {
            return None;
        }
        let chunk = self.chunks.pop_front()?;
        let keep = self.chunks.front().map_or(chunk.end(), |next| next.start);
        let gone = self.starts.partition_point(|start| start.position < keep);
        self.starts.drain(..gone);
        // No budget counts this list, and each log may once have had the whole tail.
        if self.starts.capacity() > 8 * self.starts.len().max(FEW_STARTS) {
            self.starts.shrink_to(2 * self.starts.len());
        }
        self.memory -= chunk.slab.capacity();
        if self.chunks.is_empty() {
            let end = chunk.end();
            let start = end.block_start().at - chunk.start.at;
            let bytes = chunk.slab.slice(start as usize..chunk.slab.len());
            self.last_block = Some(LastBlock { end, checksum: crc32c::crc32c(&bytes) });
        }
        Some(chunk.slab.capacity())
    }

    /// Whether these may be the bytes of the unfinished last block, which ends at `end`: those that
    /// memory let go, if it had them.
    pub(crate) fn is_last_block(&self, end: Position, bytes: &[u8]) -> bool {
        let known = self.last_block.filter(|last| last.end == end);
        known.is_none_or(|last| last.checksum == crc32c::crc32c(bytes))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn position(at: u64) -> Position {
        Position { segment: Offset(0), at }
    }

    fn filled(sizes: &[usize]) -> Tail {
        let mut tail = Tail::new(TopicPartition::METADATA);
        let mut at = 0;
        for (i, size) in sizes.iter().enumerate() {
            tail.add_start(Offset(i as i64), position(at), Timestamp::NONE);
            tail.push(Instant(0), position(at), &[&vec![i as u8; *size]]);
            at += *size as u64;
        }
        tail
    }

    fn read(tail: &Tail, from: u64, to: u64) -> Vec<u8> {
        tail.bytes(position(from), position(to)).concat()
    }

    #[test]
    fn what_was_pushed_is_read_back_across_slabs() {
        let tail = filled(&[100, 5000, 70_000, 10]);
        assert!(tail.chunks.len() > 1);
        let expected = [vec![0u8; 100], vec![1; 5000], vec![2; 70_000], vec![3; 10]].concat();
        assert_eq!(read(&tail, 0, 75_110), expected);
        assert_eq!(read(&tail, 99, 101), [0, 1]);
        for chunk in &tail.chunks {
            assert_eq!(chunk.start.at % BLOCK as u64, 0);
        }
    }

    #[test]
    fn offsets_and_places_find_their_batches() {
        let tail = filled(&[100, 200, 300]);
        let at = |start: Option<BatchStart>| start.map(|m| (m.offset.0, m.position.at));
        assert_eq!(at(tail.find(Offset(1))), Some((1, 100)));
        assert_eq!(at(tail.find(Offset(9))), Some((2, 300)));
        assert_eq!(at(tail.last_start_to(position(299))), Some((1, 100)));
        assert_eq!(at(tail.last_start_to(position(300))), Some((2, 300)));
        assert_eq!(at(tail.first_start_from(position(101))), Some((2, 300)));
        assert_eq!(at(tail.first_start_from(position(301))), None);
    }

    #[test]
    fn batch_starts_are_freed_with_their_slabs() {
        let (mut evicted, mut cleared) = (filled(&[100; 2_000]), filled(&[100; 2_000]));
        while evicted.evict_front(position(200_000)).is_some() {}
        cleared.clear();
        assert_eq!((evicted.starts.capacity(), cleared.starts.capacity()), (0, 0));
    }

    #[test]
    fn a_slab_goes_only_when_it_is_flushed() {
        let mut tail = filled(&[4096, 4096, 100]);
        let memory = tail.memory();
        assert_eq!(tail.evict_front(position(4095)), None);
        let freed = tail.evict_front(position(4096)).expect("the first slab is flushed");
        assert_eq!(tail.memory(), memory - freed);
        assert_eq!(tail.find(Offset(0)), None);
        assert_eq!(tail.start(), Some(position(4096)));
    }

    #[test]
    fn slabs_grow_with_the_rate_and_shrink_again() {
        let mut tail = Tail::new(TopicPartition::METADATA);
        let mut at = 0;
        let mut push = |tail: &mut Tail, now: u64, size: usize| {
            tail.push(Instant(now), position(at), &[&vec![0; size]]);
            at += size as u64;
            tail.chunks.back().map(|c| c.slab.capacity())
        };
        let sizes: Vec<_> =
            (0..10).filter_map(|turn| push(&mut tail, turn * 10, 4096 << turn)).collect();
        let expected: Vec<_> = (0..10).map(|turn| (4096 << turn).min(LARGEST)).collect();
        assert_eq!(sizes, expected, "twice as large each time, to a point");
        tail.set_growth(Growth::Bounded);
        assert_eq!(push(&mut tail, 100, 1 << 20), Some(LARGEST_WHEN_SHORT));
        tail.set_growth(Growth::Least);
        assert_eq!(push(&mut tail, 110, 5_000), Some(8192));
        assert_eq!(push(&mut tail, 120, 3_192 + 10), Some(4096), "no more than is wanted");
        tail.set_growth(Growth::Free);
        assert_eq!(push(&mut tail, 130, 5_000), Some(8192));
        assert_eq!(push(&mut tail, 5_000_000, 8192), Some(4096));
    }

    #[test]
    fn an_unfinished_block_is_padded() {
        let tail = filled(&[4096, 100]);
        let block = tail.padded_block(position(4096), position(4196));
        assert_eq!(block.len(), BLOCK);
        assert!(block.is_aligned());
        assert!(block[..100].iter().all(|b| *b == 1) && block[100..].iter().all(|b| *b == PADDING));
    }
}
