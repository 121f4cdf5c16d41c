//! A short read-ahead past the page cache, and the memory of which chunks were read recently.
//!
//! A consumer that catches up reads everything once. Through the page cache it would push out what
//! others need, and the kernel's read-ahead would delay journal writes.

use std::collections::{HashMap, VecDeque};
use std::ops::Range;

use bytes::Bytes;
use corelog_core::id::Instant;
use corelog_os::SharedFd;

use super::chunk_reads::{ChunkReads, ReadId};
use super::file_range::FileRange;
use crate::memory::fetch_memory::CHUNK_BYTES;
use crate::removed::Removed;
use crate::storage::aligned::block_start;
use crate::storage::layout::SegmentFile;

const CHUNK: u64 = CHUNK_BYTES as u64;
/// Chunks for one reader, including the one that it is at: at least and at most.
const READ_AHEAD: (usize, usize) = (3, 5);
/// Milliseconds after which a chunk that nobody has taken gives up its place.
const ABANDONED_MS: u64 = 1_000;
/// Chunks that count as read recently: 2 GiB.
const MAX_RECENT: usize = 4096;

/// Blocks that a reader is expected to want. They are not verified yet.
pub(super) struct Chunk {
    segment: SegmentFile,
    pub(super) blocks: Range<u64>,
    pub(super) read: ReadId,
    /// Once the read has completed.
    pub(super) bytes: Option<Bytes>,
    since: Instant,
}

/// The read-ahead of a shard.
pub(super) struct ReadAhead {
    chunks: Vec<Chunk>,
    max_chunks: usize,
    /// The unfinished reads of dropped chunks.
    abandoned: Vec<ReadId>,
    /// With whether the last reader had no neighbour.
    recent: HashMap<(SegmentFile, u64), bool>,
    order: VecDeque<(SegmentFile, u64)>,
}

impl ReadAhead {
    pub(super) fn new(max_chunks: usize) -> ReadAhead {
        let (chunks, abandoned, recent, order) = Default::default();
        ReadAhead { chunks, max_chunks, abandoned, recent, order }
    }

    /// The chunk that has this byte.
    pub(super) fn find(&self, segment: SegmentFile, at: u64) -> Option<&Chunk> {
        self.chunks.iter().find(|chunk| chunk.segment == segment && chunk.blocks.contains(&at))
    }

    /// Whether a reader without a neighbour has recently gone past this byte.
    pub(super) fn was_read_alone(&self, segment: SegmentFile, at: u64) -> bool {
        self.recent.get(&(segment, at / CHUNK)) == Some(&true)
    }

    /// Reads on from `at` as far as there is room, if the bytes before were read recently.
    /// The room is divided among so many `files`.
    pub(super) fn extend(
        &mut self,
        (range, file): (&FileRange, &SharedFd),
        mut at: u64,
        files: usize,
        reads: &mut ChunkReads,
        now: Instant,
    ) {
        let (segment, end) = (range.segment, block_start(range.flushed));
        if at < CHUNK || !self.recent.contains_key(&(segment, at / CHUNK - 1)) {
            return;
        }
        for _ in 0..(self.max_chunks / files.max(1)).clamp(READ_AHEAD.0, READ_AHEAD.1) {
            if let Some(chunk) = self.find(segment, at) {
                at = chunk.blocks.end;
                continue;
            }
            if self.chunks.len() >= self.max_chunks {
                self.drop_chunks(|one| now >= one.since.plus_ms(ABANDONED_MS));
            }
            if at >= end || self.chunks.len() >= self.max_chunks {
                return;
            }
            let blocks = block_start(at)..end.min(block_start(at) + CHUNK);
            let read = reads.queue(file, blocks.clone(), false);
            at = blocks.end;
            self.chunks.push(Chunk { segment, blocks, read, bytes: None, since: now });
        }
    }

    /// A read has completed, whether or not it is of a chunk.
    pub(super) fn on_read(&mut self, read: ReadId, bytes: &Bytes) {
        if let Some(chunk) = self.chunks.iter_mut().find(|chunk| chunk.read == read) {
            chunk.bytes = Some(bytes.clone());
        }
    }

    /// A reader has taken these bytes. A chunk that ends among them is dropped.
    pub(super) fn taken(&mut self, segment: SegmentFile, bytes: Range<u64>, is_alone: bool) {
        self.drop_chunks(|one| one.segment == segment && bytes.contains(&(one.blocks.end - 1)));
        for number in bytes.start / CHUNK..bytes.end / CHUNK {
            if self.recent.insert((segment, number), is_alone).is_none() {
                self.order.push_back((segment, number));
            }
            if self.order.len() > MAX_RECENT {
                self.recent.remove(&self.order.pop_front().expect("there are chunks"));
            }
        }
    }

    pub(super) fn forget(&mut self, removed: Removed) {
        self.drop_chunks(|chunk| removed.covers(chunk.segment.1));
    }

    /// An unfinished read whose chunk was dropped. A load may still wait for that read.
    pub(super) fn next_abandoned(&mut self) -> Option<ReadId> {
        self.abandoned.pop()
    }

    fn drop_chunks(&mut self, is_dropped: impl FnMut(&mut Chunk) -> bool) {
        let unread = self.chunks.extract_if(.., is_dropped).filter(|one| one.bytes.is_none());
        self.abandoned.extend(unread.map(|one| one.read));
    }
}
