//! Reads and verifies the file ranges of a response before its size is announced.
//!
//! A range that is read for the first time goes past the page cache, and is sent from the buffers
//! in which it was verified. A range that is cached or was read recently, or for which the response
//! has no memory, is verified in the page cache and then spliced. Both ways read the device once.
//!
//! Readers that are near each other stay out of the page cache. They share the buffers instead, by
//! joining a load in flight or through [`super::shared_ranges`].

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use corelog_core::id::Instant;
use corelog_core::io::verify::Verify;
use corelog_core::log::BatchCheck;
use corelog_os::file::{self, Access, Existence};
use corelog_os::ring::{Op, Ring};
use corelog_os::{SharedFd, pagecache};

use super::BulkOp;
use super::chunk_reads::{ChunkReads, ReadId};
use super::file_range::{FileRange, MIN_SPLICE_BYTES};
use super::read_ahead::ReadAhead;
use super::read_pace::DiskLoad;
use super::shared_ranges::{SHORT_PART_BYTES, SharedRanges};
use super::verified::VerifiedRanges;
use crate::memory::budget::Budget;
use crate::memory::fetch_memory::CHUNK_BYTES;
use crate::removed::Removed;
use crate::runtime::oneshot::Sender;
use crate::storage::aligned::{aligned_len, block_start};
use crate::storage::fd_cache::FdCache;
use crate::storage::layout::{Layouts, SegmentFile};

/// Descriptors kept open for the next range.
const OPEN_FILES: usize = 16;

/// Where a verified range is.
pub(crate) enum Loaded {
    Memory(Vec<Bytes>),
    PageCache,
}

/// A verified range, or the request that locates its damage.
pub(crate) type LoadResult = Result<Loaded, Verify>;

/// Who waits for a range.
pub(super) enum Requester {
    Task(Sender<LoadResult>),
    /// A transfer whose pages were evicted, by its number.
    Transfer(usize),
}

/// A range to verify. It starts with its first expected batch.
pub(crate) struct Load {
    pub(crate) range: FileRange,
    /// The bytes that follow it in memory, where its last batch may end.
    pub(crate) rest: Vec<Bytes>,
    /// Whether memory for the range has been charged.
    pub(crate) has_memory: bool,
}

struct ActiveLoad {
    load: Load,
    requester: Requester,
    file: SharedFd,
    check: BatchCheck,
    loaded: Loaded,
    /// Off after a failed read, which may have failed beyond this range.
    reads_ahead: bool,
    has_neighbour: bool,
    /// Whether other loads may have its bytes, once those have passed.
    is_shared: bool,
    /// The loads that wait for its bytes.
    joined: Vec<ActiveLoad>,
    since: Instant,
}

/// All loads of a bulk thread.
pub(super) struct Loads {
    layouts: Layouts,
    /// By segment and whether the file is open for direct reads.
    files: FdCache<(SegmentFile, bool)>,
    reads: ChunkReads,
    ahead: ReadAhead,
    shared: SharedRanges,
    verified: Arc<VerifiedRanges>,
    waiting: Vec<(ReadId, ActiveLoad)>,
    /// Transfers whose loads have ended, and whether those have passed.
    reloaded: Vec<(usize, bool)>,
}

impl Loads {
    /// Keeps so many chunks for read-ahead, and as many unused buffers.
    pub(super) fn new(layouts: Layouts, chunks: usize, verified: Arc<VerifiedRanges>) -> Loads {
        let (reads, ahead) = (ChunkReads::new(chunks), ReadAhead::new(chunks));
        let (files, shared) = (FdCache::new(OPEN_FILES), SharedRanges::new(Budget::new(0)));
        let (waiting, reloaded) = (Vec::new(), Vec::new());
        Loads { layouts, files, reads, ahead, shared, verified, waiting, reloaded }
    }

    pub(super) fn set_budget(&mut self, budget: Arc<Budget>) {
        self.shared = SharedRanges::new(budget);
    }

    pub(super) fn start(&mut self, load: Load, requester: Requester, now: Instant) {
        let (range, check) = (&load.range, BatchCheck::new(load.range.expected.clone()));
        let has_neighbour =
            matches!(requester, Requester::Task(_)) && self.shared.note_reader(range, now);
        let is_direct = load.has_memory && self.is_for_memory(range, has_neighbour);
        let Ok(file) = self.open(range.segment, is_direct) else {
            return self.answer(requester, Err(Verify::after(&check)));
        };
        if !is_direct {
            self.verified.prepare(range, &file, now);
            if self.verified.has(range, now) {
                return self.answer(requester, Ok(Loaded::PageCache));
            }
        }
        let loaded = if is_direct { Loaded::Memory(Vec::new()) } else { Loaded::PageCache };
        let has_device = !self.layouts.of(range.segment).recycles_pages();
        let is_shared = is_direct && range.is_long();
        let active = ActiveLoad {
            load,
            requester,
            file,
            check,
            loaded,
            reads_ahead: is_shared && has_device,
            has_neighbour,
            is_shared,
            joined: Vec::new(),
            since: now,
        };
        self.take_shared(active, now);
    }

    /// Begins a load with what others have verified or are loading, and reads only the rest.
    fn take_shared(&mut self, mut active: ActiveLoad, now: Instant) {
        let Loaded::Memory(parts) = &mut active.loaded else { return self.advance(active, now) };
        let range = &active.load.range;
        let mut at = range.at + parts.iter().map(|part| part.len() as u64).sum::<u64>();
        while let Some(part) = self.shared.get(range, at) {
            at += part.len() as u64;
            // A part is charged by its length, so a short one must not keep a whole buffer.
            let is_short = part.len() < SHORT_PART_BYTES;
            parts.push(if is_short { Bytes::copy_from_slice(&part) } else { part });
        }
        self.ahead.taken(range.segment, range.at..at, false);
        if at >= range.expected.bytes.end {
            return self.answer(active.requester, Ok(active.loaded));
        }
        if at < range.end
            && let Some(first) = self.in_flight(range.segment, at)
        {
            return first.joined.push(active);
        }
        // A check cannot begin in the middle of its range.
        match parts.iter().try_for_each(|part| active.check.feed(part)) {
            Ok(()) => self.advance(active, now),
            Err(_) => self.finish(active, false, now),
        }
    }

    /// The load that will share this byte.
    fn in_flight(&mut self, segment: SegmentFile, at: u64) -> Option<&mut ActiveLoad> {
        self.waiting.iter_mut().map(|(_, active)| active).find(|active| {
            let range = &active.load.range;
            active.is_shared && range.segment == segment && (range.at..range.end).contains(&at)
        })
    }

    fn is_for_memory(&mut self, range: &FileRange, has_neighbour: bool) -> bool {
        let FileRange { segment, at, flushed, .. } = *range;
        let is_copied = !range.is_long() || self.layouts.of(segment).recycles_pages();
        if is_copied
            || self.ahead.find(segment, at).is_some()
            || self.shared.get(range, at).is_some()
            || self.in_flight(segment, at).is_some()
        {
            return true;
        }
        // Nobody goes past a file's unfinished last chunk, so it would never count as recent.
        let is_last = (at + 1).next_multiple_of(CHUNK_BYTES as u64) > flushed;
        let is_cached = |file| pagecache::holds(file, at, MIN_SPLICE_BYTES as u32);
        !(is_last
            || (!has_neighbour && self.ahead.was_read_alone(segment, at))
            || self.open(segment, false).is_ok_and(is_cached))
    }

    fn open(&mut self, segment: SegmentFile, is_direct: bool) -> io::Result<SharedFd> {
        if let Some(file) = self.files.get_linked((segment, is_direct)) {
            return Ok(file);
        }
        let access = if is_direct { Access::ReadDirect } else { Access::Read };
        let access = self.layouts.of(segment).access(access);
        let file =
            Arc::new(file::open(&self.layouts.segment(segment), access, Existence::Present)?);
        // If this fails, the kernel only reads more than it should.
        let _ = file::read_nothing_ahead(&file);
        self.files.insert((segment, is_direct), file.clone());
        Ok(file)
    }

    /// Ends a load, or gets its next bytes.
    fn advance(&mut self, mut active: ActiveLoad, now: Instant) {
        let (range, at) = (&active.load.range, active.check.position().at);
        if active.joined.is_empty()
            && matches!(&active.requester, Requester::Task(task) if !task.is_wanted())
        {
            return;
        }
        // Chunks are shared too, so a load of a forgotten file neither adds nor takes any.
        let reads_ahead = active.reads_ahead && active.is_shared;
        if reads_ahead {
            self.ahead.extend((range, &active.file), at, self.shared.files(), &mut self.reads, now);
        }
        if at >= range.end {
            let fed = active.load.rest.iter().try_for_each(|bytes| active.check.feed(bytes));
            return self.finish(active, fed.is_ok(), now);
        }
        let read = match self.ahead.find(range.segment, at).filter(|_| reads_ahead) {
            Some(chunk) => match chunk.bytes.clone() {
                Some(bytes) => return self.take(active, chunk.blocks.start, &bytes, now),
                None => chunk.read,
            },
            None => {
                let len = aligned_len(at, (range.end - at) as usize).min(CHUNK_BYTES) as u64;
                let is_buffered = matches!(active.loaded, Loaded::PageCache);
                let is_quick = len <= MIN_SPLICE_BYTES
                    || self.layouts.of(range.segment).recycles_pages()
                    || (is_buffered && pagecache::holds(&active.file, block_start(at), len as u32));
                self.reads.queue(&active.file, block_start(at)..block_start(at) + len, is_quick)
            }
        };
        self.waiting.push((read, active));
    }

    /// Verifies a load's part of the bytes that were read at `start`.
    fn take(&mut self, mut active: ActiveLoad, start: u64, bytes: &Bytes, now: Instant) {
        let (range, at) = (&active.load.range, active.check.position().at);
        let end = range.end.min(start + bytes.len() as u64);
        if end <= at {
            return match std::mem::take(&mut active.reads_ahead) {
                true => self.advance(active, now),
                false => self.finish(active, false, now),
            };
        }
        let part = bytes.slice((at - start) as usize..(end - start) as usize);
        if active.check.feed(&part).is_err() {
            return self.finish(active, false, now);
        }
        if let Loaded::Memory(parts) = &mut active.loaded {
            self.ahead.taken(range.segment, at..end, !active.has_neighbour);
            // A part is charged by its length, so a short one must not keep a whole buffer.
            let is_short = part.len() < bytes.len() / 4;
            parts.push(if is_short { Bytes::copy_from_slice(&part) } else { part });
        }
        self.advance(active, now);
    }

    /// Ends a load. If it has failed, those that joined it read for themselves: their batches may
    /// be sound.
    fn finish(&mut self, mut active: ActiveLoad, has_passed: bool, now: Instant) {
        let joined = std::mem::take(&mut active.joined);
        self.report(active, has_passed);
        for next in joined {
            self.take_shared(next, now);
        }
    }

    fn report(&mut self, active: ActiveLoad, has_passed: bool) {
        if !(has_passed && active.check.is_complete()) {
            // The device may have the right bytes, so the next try must find no cached ones.
            self.forget(Removed::Segment(active.load.range.segment.1));
            let _ = pagecache::evict(&active.file);
            return self.answer(active.requester, Err(Verify::after(&active.check)));
        }
        match &active.loaded {
            Loaded::PageCache => self.verified.add(&active.load.range, active.since),
            Loaded::Memory(parts) if active.is_shared => self.shared.add(&active.load.range, parts),
            Loaded::Memory(_) => {}
        }
        self.answer(active.requester, Ok(active.loaded));
    }

    fn answer(&mut self, requester: Requester, result: LoadResult) {
        match requester {
            Requester::Task(task) => task.send(result),
            Requester::Transfer(number) => self.reloaded.push((number, result.is_ok())),
        }
    }

    /// A read has completed.
    pub(super) fn complete(&mut self, id: ReadId, op: Op, result: io::Result<u32>, now: Instant) {
        let (start, bytes) = self.reads.complete(id, op, result);
        self.ahead.on_read(id, &bytes);
        for (_, active) in Vec::from_iter(self.waiting.extract_if(.., |(read, _)| *read == id)) {
            self.take(active, start, &bytes, now);
        }
    }

    /// Frees the shared bytes that are not needed or have no room, and closes unused files.
    pub(super) fn expire(&mut self, now: Instant) {
        self.shared.trim(now);
        self.files.close_unused(now);
    }

    /// When [`expire`](Self::expire) or [`submit`](Self::submit) is due at the latest.
    pub(super) fn next_deadline(&self, now: Instant) -> Option<Instant> {
        let all = [self.shared.next_expiry(), self.reads.next_look(now), self.files.next_closing()];
        all.into_iter().flatten().min()
    }

    /// Submits the reads that may run.
    pub(super) fn submit(&mut self, load: DiskLoad, now: Instant, ring: &mut Ring<BulkOp>) {
        self.cancel_abandoned();
        let is_awaited = |id: ReadId| self.waiting.iter().any(|(read, _)| *read == id);
        self.reads.submit(load, now, is_awaited, ring);
    }

    /// On a busy disk nothing else removes these reads, since awaited reads overtake them.
    fn cancel_abandoned(&mut self) {
        while let Some(id) = self.ahead.next_abandoned() {
            if self.waiting.iter().all(|(read, _)| *read != id) {
                self.reads.cancel(id);
            }
        }
    }

    /// A transfer whose load has ended, and whether the load has passed.
    pub(super) fn next_reloaded(&mut self) -> Option<(usize, bool)> {
        self.reloaded.pop()
    }

    /// Drops all that is kept of some files.
    pub(super) fn forget(&mut self, removed: Removed) {
        self.files.forget(|((_, segment), _)| removed.covers(segment));
        self.ahead.forget(removed);
        self.verified.forget(removed);
        self.shared.forget(removed);
        // A partition that returns to this broker uses the names of its files again.
        for (_, active) in &mut self.waiting {
            if removed.covers(active.load.range.segment.1) {
                active.is_shared = false;
                active.joined.iter_mut().for_each(|next| next.is_shared = false);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use corelog_os::event::EventFd;

    use super::*;
    use crate::storage::layout::Layout;

    const CHUNK: u64 = CHUNK_BYTES as u64;

    fn range(base: i64) -> FileRange {
        FileRange::example(base, CHUNK..2 * CHUNK)
    }

    /// Begins a load that follows an earlier one of its file. No read is submitted.
    fn read_on(loads: &mut Loads, base: i64, ms: u64) {
        loads.ahead.taken(range(base).segment, 0..CHUNK, true);
        let active = ActiveLoad {
            load: Load { range: range(base), rest: Vec::new(), has_memory: true },
            requester: Requester::Transfer(0),
            file: EventFd::new().expect("eventfd").descriptor(),
            check: BatchCheck::new(range(base).expected),
            loaded: Loaded::Memory(Vec::new()),
            reads_ahead: true,
            has_neighbour: false,
            is_shared: true,
            joined: Vec::new(),
            since: Instant(0),
        };
        loads.advance(active, Instant(0).plus_ms(ms));
    }

    #[test]
    fn abandoned_read_ahead_gives_up_its_place_and_its_reads() {
        fn forget(loads: &mut Loads) {
            loads.forget(Removed::Segment(range(0).segment.1));
        }
        fn forget_and_advance(loads: &mut Loads) {
            forget(loads);
            let (_, active) = loads.waiting.pop().expect("a load");
            loads.advance(active, Instant(0));
        }
        fn pass(loads: &mut Loads) {
            loads.ahead.taken(range(0).segment, CHUNK..3 * CHUNK, false);
        }
        for (name, event, files_with_chunks, queued) in [
            ("the file is removed", forget as fn(&mut Loads), [false, false], 1),
            ("its load goes on", forget_and_advance, [false, false], 1),
            ("a neighbour passes two chunks", pass, [true, false], 2),
            ("another file, at once", |loads| read_on(loads, 7, 0), [true, false], 4),
            ("another file, later", |loads| read_on(loads, 7, 1_000), [false, true], 4),
        ] {
            let all = Arc::from([Layout::new("unused".as_ref())]);
            let mut loads = Loads::new(Layouts { all, own: range(0).segment.0 }, 3, Arc::default());
            read_on(&mut loads, 0, 0);
            event(&mut loads);
            loads.cancel_abandoned();
            let found = [0, 7].map(|one| loads.ahead.find(range(one).segment, 3 * CHUNK).is_some());
            assert_eq!((found, loads.reads.queued()), (files_with_chunks, queued), "{name}");
        }
    }
}
