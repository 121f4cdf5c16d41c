//! File ranges that are not in the page cache, read past it in chunks, with a short read-ahead.
//!
//! A consumer that catches up reads everything once. Through the page cache it would push out what
//! others need, and the kernel's read-ahead would delay journal writes. A chunk that was read
//! recently is left to the page cache the second time, and so is the unfinished end of a segment.

use std::collections::{HashSet, VecDeque};
use std::io;

use corelog_os::SharedFd;
use corelog_os::aligned::AlignedBuf;
use corelog_os::file::{self, Access, Existence};
use corelog_os::ring::{Op, Ring};

use super::BulkOp;
use crate::memory::fetch_memory::CHUNK_BYTES;
use crate::removed::Removed;
use crate::storage::fd_cache::FdCache;
use crate::storage::layout::{Layouts, SegmentFile};

/// Chunks of read-ahead.
const READ_AHEAD: u64 = 2;
/// Reads in flight: enough to keep the disk busy.
const MAX_READING: usize = 3;
/// The same while segments are written: journal writes wait for every read.
const MAX_READING_BESIDE_WRITES: usize = 1;
/// Chunks that count as read recently: 2 GiB.
const MAX_RECENT: usize = 4096;
/// Descriptors kept open for the next chunk.
const OPEN_FILES: usize = 16;

/// Part of a segment's file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FileRange {
    pub(crate) segment: SegmentFile,
    /// From the start of the file.
    pub(crate) at: u64,
    /// Position after the last byte.
    pub(crate) end: u64,
    /// Up to here the file never changes again.
    pub(crate) flushed: u64,
}

/// A chunk of a segment, by its number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Chunk {
    segment: SegmentFile,
    number: u64,
}

impl Chunk {
    fn start(self) -> u64 {
        self.number * CHUNK_BYTES as u64
    }

    fn end(self) -> u64 {
        self.start() + CHUNK_BYTES as u64
    }

    fn plus(self, count: u64) -> Chunk {
        Chunk { number: self.number + count, ..self }
    }
}

impl FileRange {
    /// The chunk with its first byte, if the file has all of the chunk.
    fn chunk(&self) -> Option<Chunk> {
        let chunk = Chunk { segment: self.segment, number: self.at / CHUNK_BYTES as u64 };
        (chunk.end() <= self.flushed).then_some(chunk)
    }
}

enum Content {
    /// Being read, and who waits for it.
    Reading(Vec<usize>),
    Loaded(AlignedBuf),
}

struct CachedChunk {
    chunk: Chunk,
    content: Content,
    /// The number of its last use; 0 if it was not used yet.
    used: u64,
}

impl CachedChunk {
    fn is_loaded(&self) -> bool {
        matches!(self.content, Content::Loaded(_))
    }
}

/// What the cache has of a range.
pub(super) enum Cached<'a> {
    /// The start of it, at least one byte.
    Loaded(&'a [u8]),
    /// It is being read; the waiter will hear of it.
    Reading,
}

/// A completed read of a chunk.
pub(super) struct ChunkRead {
    /// Who waited for it.
    pub(super) waiters: Vec<usize>,
    pub(super) result: io::Result<()>,
}

/// A shard's chunks in memory.
pub(super) struct ChunkCache {
    layouts: Layouts,
    files: FdCache<SegmentFile>,
    cached: Vec<CachedChunk>,
    max_cached: usize,
    /// Reads that are not submitted yet.
    waiting: VecDeque<(Chunk, Op)>,
    reading: usize,
    max_reading: usize,
    recent: RecentChunks,
    uses: u64,
}

impl ChunkCache {
    /// Has at most `max_cached` chunks in memory.
    pub(super) fn new(layouts: Layouts, max_cached: usize) -> ChunkCache {
        ChunkCache {
            layouts,
            files: FdCache::new(OPEN_FILES),
            cached: Vec::new(),
            max_cached,
            waiting: VecDeque::new(),
            reading: 0,
            max_reading: MAX_READING,
            recent: RecentChunks::default(),
            uses: 0,
        }
    }

    /// Says whether segments are being written.
    pub(super) fn set_writing(&mut self, writing: bool) {
        self.max_reading = if writing { MAX_READING_BESIDE_WRITES } else { MAX_READING };
    }

    /// Looks up the start of a range that is not empty. `None` when it is not in the cache.
    pub(super) fn find(
        &mut self,
        range: &FileRange,
        waiter: usize,
        ring: &mut Ring<BulkOp>,
    ) -> Option<Cached<'_>> {
        let chunk = range.chunk()?;
        let found = self.cached.iter().position(|entry| entry.chunk == chunk)?;
        if let Content::Reading(waiters) = &mut self.cached[found].content {
            waiters.push(waiter);
            return Some(Cached::Reading);
        }
        self.uses += 1;
        self.cached[found].used = self.uses;
        if chunk.number > 0 && self.recent.contains(Chunk { number: chunk.number - 1, ..chunk }) {
            self.read_ahead(chunk, range.flushed, ring);
        }
        match &self.cached[found].content {
            Content::Loaded(bytes) => {
                let from = (range.at - chunk.start()) as usize;
                let to = (range.end.min(chunk.end()) - chunk.start()) as usize;
                Some(Cached::Loaded(&bytes[from..to]))
            }
            Content::Reading(_) => None,
        }
    }

    /// Starts to read the start of a range into the cache; false when it is for the page cache.
    pub(super) fn read(
        &mut self,
        range: &FileRange,
        waiter: usize,
        ring: &mut Ring<BulkOp>,
    ) -> bool {
        let Some(chunk) = range.chunk() else { return false };
        if self.recent.contains(chunk) {
            return false;
        }
        let oldest = self.evictable().min_by_key(|(_, entry)| (entry.used == 0, entry.used));
        let oldest = oldest.map(|(index, _)| index);
        self.start(chunk, vec![waiter], oldest, ring)
    }

    /// Reads the next chunks, in place of chunks that have been used.
    fn read_ahead(&mut self, chunk: Chunk, flushed: u64, ring: &mut Ring<BulkOp>) {
        for chunk in (1..=READ_AHEAD).map(|count| chunk.plus(count)) {
            let there = self.cached.iter().any(|entry| entry.chunk == chunk);
            if chunk.end() > flushed || there || self.recent.contains(chunk) {
                continue;
            }
            let uses = self.uses;
            let used = self.evictable().filter(|(_, entry)| entry.used > 0 && entry.used != uses);
            let oldest = used.min_by_key(|(_, entry)| entry.used).map(|(index, _)| index);
            self.start(chunk, Vec::new(), oldest, ring);
        }
    }

    fn evictable(&self) -> impl Iterator<Item = (usize, &CachedChunk)> {
        self.cached.iter().enumerate().filter(|(_, entry)| entry.is_loaded())
    }

    /// Reads a chunk, in place of the entry `oldest` if the cache is full; false if there is none.
    fn start(
        &mut self,
        chunk: Chunk,
        waiters: Vec<usize>,
        oldest: Option<usize>,
        ring: &mut Ring<BulkOp>,
    ) -> bool {
        let full = self.cached.len() >= self.max_cached;
        if full && oldest.is_none() {
            return false;
        }
        let Some(file) = self.file(chunk.segment) else { return false };
        let reading_now = CachedChunk { chunk, content: Content::Reading(waiters), used: 0 };
        let buffer = match oldest.filter(|_| full) {
            Some(oldest) => {
                match std::mem::replace(&mut self.cached[oldest], reading_now).content {
                    Content::Loaded(buffer) => buffer,
                    Content::Reading(_) => AlignedBuf::zeroed(CHUNK_BYTES),
                }
            }
            None => {
                self.cached.push(reading_now);
                AlignedBuf::zeroed(CHUNK_BYTES)
            }
        };
        self.recent.insert(chunk);
        let op = Op::Read { file, at: chunk.start(), into: buffer, len: CHUNK_BYTES };
        self.waiting.push_back((chunk, op));
        self.submit(ring);
        true
    }

    fn submit(&mut self, ring: &mut Ring<BulkOp>) {
        while self.reading < self.max_reading
            && let Some((chunk, op)) = self.waiting.pop_front()
        {
            self.reading += 1;
            ring.submit(op, BulkOp::Chunk(chunk));
        }
    }

    /// `None` when the file system has no direct reads, or the file is gone.
    fn file(&mut self, segment: SegmentFile) -> Option<SharedFd> {
        if let Some(file) = self.files.get(segment) {
            return Some(file);
        }
        let path = self.layouts.segment(segment);
        let file = file::open(&path, Access::ReadDirect, Existence::Present).ok()?;
        let file = SharedFd::new(file);
        self.files.insert(segment, file.clone());
        Some(file)
    }

    /// A read has completed.
    pub(super) fn complete(
        &mut self,
        chunk: Chunk,
        op: Op,
        result: io::Result<u32>,
        ring: &mut Ring<BulkOp>,
    ) -> ChunkRead {
        self.reading -= 1;
        self.submit(ring);
        let whole = result.and_then(|count| match count as usize {
            CHUNK_BYTES => Ok(()),
            _ => Err(io::ErrorKind::UnexpectedEof.into()),
        });
        let reading_now = |entry: &CachedChunk| entry.chunk == chunk && !entry.is_loaded();
        let Some(found) = self.cached.iter().position(reading_now) else {
            return ChunkRead { waiters: Vec::new(), result: whole };
        };
        let entry = self.cached.swap_remove(found);
        if let (Ok(()), Op::Read { into, .. }) = (&whole, op) {
            self.cached.push(CachedChunk { chunk, content: Content::Loaded(into), used: 0 });
        }
        let Content::Reading(waiters) = entry.content else { unreachable!("it was being read") };
        ChunkRead { waiters, result: whole }
    }

    /// Drops what is removed, except chunks that are being read.
    pub(super) fn forget(&mut self, removed: Removed) {
        self.files.forget(|(_, segment)| removed.covers(segment));
        self.cached.retain(|entry| !(entry.is_loaded() && removed.covers(entry.chunk.segment.1)));
    }
}

/// The chunks that were read recently.
#[derive(Default)]
struct RecentChunks {
    chunks: HashSet<Chunk>,
    order: VecDeque<Chunk>,
}

impl RecentChunks {
    fn contains(&self, chunk: Chunk) -> bool {
        self.chunks.contains(&chunk)
    }

    fn insert(&mut self, chunk: Chunk) {
        if self.chunks.insert(chunk) {
            self.order.push_back(chunk);
        }
        if self.order.len() > MAX_RECENT
            && let Some(oldest) = self.order.pop_front()
        {
            self.chunks.remove(&oldest);
        }
    }
}
