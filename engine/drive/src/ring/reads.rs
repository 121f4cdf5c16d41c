//! Reads of segments: keeps files open, reads whole blocks, limits the memory of buffers.

use std::collections::{HashMap, VecDeque};
use std::ffi::CString;
use std::io;
use std::mem;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use corelog_core::file::SegmentId;
use corelog_core::id::{EffectId, Instant};
use corelog_core::io::event::{Event, Failure, Outcome};
use corelog_os::SharedFd;
use corelog_os::aligned::{AlignedBuf, BLOCK};
use corelog_os::file::{self, Access, Existence, OpenHow};
use corelog_os::ring::Op;

use super::RingOp;
use crate::removed::Removals;
use crate::runtime::oneshot::Sender;
use crate::storage::aligned::{aligned_len, block_start, into_bytes};
use crate::storage::failure::{NOT_WHOLE, failure};
use crate::storage::fd_cache::FdCache;
use crate::storage::layout::{Layouts, SegmentFile};

/// How a segment is open. Reads are direct, as writes are; only `splice` needs the page cache.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum FileKind {
    /// O_DIRECT, to be read.
    Direct,
    /// Through the page cache, to be spliced.
    Buffered,
}

/// Why a task's read failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ReadError(pub(crate) Failure);

type Key = (SegmentFile, FileKind);

/// A read, queued or in flight.
pub(super) struct SegmentRead {
    at: u64,
    len: usize,
    id: EffectId,
    /// Blocks that have been read, if the kernel has stopped early.
    received: Vec<u8>,
}

/// An open in flight.
pub(super) struct Opening(Key);

#[derive(Default)]
struct OpenWaiters {
    reads: Vec<SegmentRead>,
    tasks: Vec<Sender<Result<SharedFd, ReadError>>>,
    /// Whether the file was removed meanwhile and so is not to be kept open.
    removed: bool,
}

/// All reads of a shard. The functions return the operations to submit.
pub(super) struct SegmentReads {
    layouts: Layouts,
    files: FdCache<Key>,
    opening: HashMap<Key, OpenWaiters>,
    in_flight: usize,
    /// Limit of the buffers in flight, in bytes; a single read may exceed it.
    max_bytes: usize,
    queue: VecDeque<(SegmentRead, SharedFd)>,
}

impl SegmentReads {
    pub(super) fn new(layouts: Layouts, max_bytes: usize, open_files: usize) -> SegmentReads {
        let (files, opening) = (FdCache::new(open_files), HashMap::new());
        SegmentReads { layouts, files, opening, in_flight: 0, max_bytes, queue: VecDeque::new() }
    }

    pub(super) fn forget(&mut self, removed: &Removals) {
        self.files.forget(|((_, segment), _)| removed.covers(segment));
        let opening =
            self.opening.iter_mut().filter(|(((_, segment), _), _)| removed.covers(*segment));
        opening.for_each(|(_, waiting)| waiting.removed = true);
    }

    pub(super) fn close_unused(&mut self, now: Instant) {
        self.files.close_unused(now);
    }

    pub(super) fn next_closing(&self) -> Option<Instant> {
        self.files.next_closing()
    }

    /// A read for the core.
    pub(super) fn start_for_core(
        &mut self,
        segment: SegmentId,
        at: u64,
        len: usize,
        id: EffectId,
    ) -> Vec<(Op, RingOp)> {
        let read = SegmentRead { at, len, id, received: Vec::new() };
        let key = ((self.layouts.own, segment), FileKind::Direct);
        if let Some(file) = self.files.get_linked(key) {
            self.queue.push_back((read, file));
            return self.start_queued();
        }
        self.wait_for(key, |waiting| waiting.reads.push(read))
    }

    pub(super) fn open(
        &mut self,
        segment: SegmentFile,
        kind: FileKind,
        sender: Sender<Result<SharedFd, ReadError>>,
    ) -> Vec<(Op, RingOp)> {
        let key = (segment, kind);
        if let Some(file) = self.files.get_linked(key) {
            sender.send(Ok(file));
            return Vec::new();
        }
        self.wait_for(key, |waiting| waiting.tasks.push(sender))
    }

    fn wait_for(&mut self, key: Key, join: impl FnOnce(&mut OpenWaiters)) -> Vec<(Op, RingOp)> {
        if let Some(waiting) = self.opening.get_mut(&key) {
            join(waiting);
            return Vec::new();
        }
        join(self.opening.entry(key).or_default());
        let access = match key.1 {
            FileKind::Direct => self.layouts.of(key.0).access(Access::ReadDirect),
            FileKind::Buffered => Access::Read,
        };
        let how = OpenHow { access, existence: Existence::Present };
        let path = c_path(&self.layouts.segment(key.0));
        vec![(Op::Open { path, how }, RingOp::Open(Opening(key)))]
    }

    /// An open has completed.
    pub(super) fn opened(
        &mut self,
        Opening(key): Opening,
        result: io::Result<Option<OwnedFd>>,
        events: &mut Vec<Event>,
    ) -> Vec<(Op, RingOp)> {
        let OpenWaiters { reads, tasks, removed } = self.opening.remove(&key).unwrap_or_default();
        let file = result.map_err(|error| failure(&error)).and_then(|fd| fd.ok_or(NOT_WHOLE));
        match file {
            Ok(file) => {
                // The kernel reads megabytes ahead, and others would wait for the disk.
                if key.1 == FileKind::Buffered {
                    // If this fails, it only reads more than it should.
                    let _ = file::read_nothing_ahead(&file);
                }
                let file = Arc::new(file);
                if !removed {
                    self.files.insert(key, file.clone());
                }
                tasks.into_iter().for_each(|task| task.send(Ok(file.clone())));
                self.queue.extend(reads.into_iter().map(|read| (read, file.clone())));
                self.start_queued()
            }
            Err(failure) => {
                tasks.into_iter().for_each(|task| task.send(Err(ReadError(failure))));
                reads.into_iter().for_each(|read| answer(read.id, Err(failure), events));
                Vec::new()
            }
        }
    }

    /// A read has completed, wholly or in part.
    pub(super) fn done(
        &mut self,
        mut read: SegmentRead,
        op: Op,
        result: io::Result<u32>,
        events: &mut Vec<Event>,
    ) -> Vec<(Op, RingOp)> {
        let Op::Read { file, into, len, .. } = op else { return Vec::new() };
        self.in_flight -= into.len();
        match result {
            Err(error) => answer(read.id, Err(failure(&error)), events),
            Ok(count) => {
                let count = count as usize;
                let at_end = count == 0 || !count.is_multiple_of(BLOCK);
                if count < len && !at_end {
                    // Short, but maybe not at the end of the file: the next read tells.
                    read.received.extend_from_slice(&into[..count]);
                    self.queue.push_front((read, file));
                } else {
                    let bytes = read.bytes(into, count);
                    answer(read.id, Ok(bytes), events);
                }
            }
        }
        self.start_queued()
    }

    /// Starts queued reads as far as the limit allows.
    fn start_queued(&mut self) -> Vec<(Op, RingOp)> {
        let mut ops = Vec::new();
        while let Some((read, _)) = self.queue.front() {
            let (at, len) = read.missing_blocks();
            if self.in_flight > 0 && self.in_flight + len > self.max_bytes {
                break;
            }
            let Some((read, file)) = self.queue.pop_front() else { break };
            self.in_flight += len;
            let op = Op::Read { file, at, into: AlignedBuf::zeroed(len), len };
            ops.push((op, RingOp::Read(read)));
        }
        ops
    }
}

impl SegmentRead {
    /// Position and length of the blocks that are still missing.
    fn missing_blocks(&self) -> (u64, usize) {
        let whole = aligned_len(self.at, self.len);
        (block_start(self.at) + self.received.len() as u64, whole - self.received.len())
    }

    /// The requested bytes out of the blocks.
    fn bytes(&mut self, last: AlignedBuf, count: usize) -> Bytes {
        let skip = (self.at - block_start(self.at)) as usize;
        if self.received.is_empty() {
            let end = (skip + self.len).min(count);
            return into_bytes(last, skip.min(end)..end);
        }
        let mut blocks = mem::take(&mut self.received);
        blocks.extend_from_slice(&last[..count]);
        let end = (skip + self.len).min(blocks.len());
        Bytes::from(blocks).slice(skip.min(end)..end)
    }
}

fn answer(id: EffectId, result: Result<Bytes, Failure>, events: &mut Vec<Event>) {
    events.push(Event::Done(id, result.map_or_else(Outcome::Failed, Outcome::Read)));
}

/// # Panics
/// Never: the layout's names contain no zero byte, and a directory's path that does cannot be made.
fn c_path(path: &Path) -> CString {
    CString::new(path.as_os_str().as_bytes()).expect("a path that exists has no zero byte")
}
