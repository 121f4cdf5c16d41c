//! The ring of a shard: journal writes, segment reads, polls of sockets and of the shard's
//! waker. The shard sleeps in it.
//!
//! The event loop and the tasks share it. They queue operations; the loop submits them together, at
//! the latest in the system call that also sleeps.

pub(crate) mod reads;
pub(crate) mod workers;

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use corelog_core::id::{EffectId, Instant};
use corelog_core::io::effect::{ReadFile, WriteJournal};
use corelog_core::io::event::{Event, Outcome};
use corelog_os::SharedFd;
use corelog_os::cpu::CoreId;
use corelog_os::file::free_bytes;
use corelog_os::ring::{Backend, Completion, Op, Readiness, Ring, WorkerLimits};
use corelog_os::timestamp::Timestamp;

use crate::removed::Removals;
use crate::runtime::mailbox::Mailbox;
use crate::runtime::oneshot::{Receiver, Sender, channel};
use crate::storage::failure::{explain_short, journal_outcome, sync_outcome};
use crate::storage::journal_writes::CountedWrite;
use crate::storage::layout::{Layout, Layouts, SegmentFile};
use crate::storage::shared_flush::{SharedCommit, UnsyncedJournal};
use reads::{FileKind, ReadError};
use reads::{Opening, SegmentRead, SegmentReads};
use workers::WorkerWarning;

/// Entries of the ring's submission queue; more may be in flight.
const RING_ENTRIES: u32 = 64;

/// Kernel threads for this thread's rings: for reads of a locked inode, and for opening files.
const WORKERS: WorkerLimits = WorkerLimits { bounded: 4, unbounded: 2 };

/// What an operation in flight is for.
enum RingOp {
    Journal { id: EffectId, len: usize, counted: CountedWrite },
    JournalSync(EffectId, CountedWrite),
    Open(Opening),
    Read(SegmentRead),
    Ready(Sender<io::Result<()>>),
}

/// An open journal file.
struct Journal {
    file: SharedFd,
    /// Present where a stale timestamp sends a write to a kernel worker.
    timestamp: Option<Timestamp>,
    unsynced: Option<UnsyncedJournal>,
}

/// A shard's ring. Stays on the shard's thread.
pub(crate) struct ShardRing {
    ring: Ring<RingOp>,
    journals: Vec<Option<Journal>>,
    layout: Layout,
    /// Whether the kernel takes journal writes without a worker.
    writes_inline: bool,
    reads: SegmentReads,
    /// Taken from the ring and not handled yet.
    completed: VecDeque<Completion<RingOp>>,
    worker_warning: WorkerWarning,
    /// Whether an operation other than a poll may be queued.
    has_queued_io: bool,
}

impl ShardRing {
    /// A ring for the present thread. It holds the directory's `lock` until its last write is
    /// complete. `reads` limits the bytes of read buffers in flight, and `open_files` the segment
    /// files that stay open for the next read.
    pub(crate) fn new(
        backend: Backend,
        layouts: Layouts,
        lock: &SharedFd,
        cores: &[CoreId],
        mailbox: Arc<Mailbox>,
        reads: usize,
        open_files: usize,
    ) -> io::Result<ShardRing> {
        let mut ring = Ring::new(backend, RING_ENTRIES)?;
        ring.hold(lock)?;
        ring.limit_workers(WORKERS)?;
        ring.place_workers(cores)?;
        let (journals, completed) = (Vec::new(), VecDeque::new());
        let writes_inline = backend == Backend::IoUring && !layouts.own().is_buffered();
        let layout = layouts.own().clone();
        let reads = SegmentReads::new(layouts, reads, open_files);
        let worker_warning = WorkerWarning::new();
        ring.watch(mailbox.waker().descriptor())?;
        Ok(ShardRing {
            layout,
            ring,
            journals,
            writes_inline,
            reads,
            completed,
            worker_warning,
            has_queued_io: false,
        })
    }

    /// Sets the file of a journal slot.
    pub(crate) fn set_journal(&mut self, slot: u16, file: SharedFd) {
        let slot = usize::from(slot);
        if self.journals.len() <= slot {
            self.journals.resize_with(slot + 1, || None);
        }
        let timestamp = self.writes_inline.then(|| Timestamp::of(&file)).flatten();
        let unsynced = UnsyncedJournal::of(&self.layout, &file);
        self.journals[slot] = Some(Journal { file, timestamp, unsynced });
    }

    /// Takes a turn's commits if they can share a flush with their runs.
    pub(crate) fn take_shared(&self, commits: &mut Vec<WriteJournal>) -> Option<Vec<SharedCommit>> {
        let file = |write: &WriteJournal| {
            self.journals[usize::from(write.slot)].as_ref()?.unsynced.clone()
        };
        let files: Vec<_> = commits.iter().map(file).collect::<Option<_>>()?;
        Some(commits.drain(..).zip(files).collect())
    }

    /// Queues the write of a commit.
    ///
    /// # Panics
    /// When its file was not set: the core uses no slot that was not reported formatted.
    pub(crate) fn write_journal(&mut self, write: WriteJournal, counted: CountedWrite) {
        let WriteJournal { id, slot, at, bytes } = write;
        let journal = self.journals.get_mut(usize::from(slot)).and_then(Option::as_mut);
        let journal = journal.expect("a formatted journal file is open");
        if let Some(timestamp) = &mut journal.timestamp {
            timestamp.update(at);
        }
        let (file, len) = (journal.file.clone(), bytes.len());
        self.submit(Op::Write { file, at, from: bytes }, RingOp::Journal { id, len, counted });
    }

    /// Queues a read for the core.
    pub(crate) fn read_file(&mut self, read: ReadFile) {
        let ReadFile { id, segment, at, len } = read;
        let ops = self.reads.start_for_core(segment, at, len as usize, id);
        self.submit_all(ops);
    }

    /// Opens a segment for reading, unless it is open.
    pub(crate) fn open(
        &mut self,
        segment: SegmentFile,
        kind: FileKind,
    ) -> Receiver<Result<SharedFd, ReadError>> {
        let (sender, receiver) = channel();
        let op = self.reads.open(segment, kind, sender);
        self.submit_all(op);
        receiver
    }

    /// Polls a descriptor: resolves when it is ready, has failed or was hung up.
    pub(crate) fn ready(&mut self, fd: SharedFd, until: Readiness) -> Receiver<io::Result<()>> {
        let (sender, receiver) = channel();
        self.submit(Op::Poll { fd, until }, RingOp::Ready(sender));
        receiver
    }

    /// Cancels the polls of a descriptor, which then resolve with an error.
    pub(crate) fn cancel_polls(&mut self, fd: SharedFd) -> Receiver<io::Result<()>> {
        let (sender, receiver) = channel();
        self.submit(Op::Cancel { fd }, RingOp::Ready(sender));
        receiver
    }

    /// Closes removed files once nobody reads them.
    pub(crate) fn forget(&mut self, removed: &Removals) {
        self.reads.forget(removed);
    }

    /// Closes the segments that have not been read lately.
    pub(crate) fn close_unused(&mut self, now: Instant) {
        self.reads.close_unused(now);
    }

    /// When that is due.
    pub(crate) fn next_closing(&self) -> Option<Instant> {
        self.reads.next_closing()
    }

    /// Whether [`complete`](Self::complete) has something to do.
    pub(crate) fn has_completed(&mut self) -> bool {
        self.completed.extend(self.ring.completions());
        !self.completed.is_empty()
    }

    /// Submits what is queued; no system call if nothing is.
    ///
    /// # Errors
    /// When the kernel refuses for good. Nothing can be promised then.
    pub(crate) fn flush(&mut self) -> io::Result<()> {
        self.ring.flush()
    }

    /// The same, unless only polls are queued: those can wait for the next system call.
    ///
    /// # Errors
    /// As [`flush`](Self::flush).
    pub(crate) fn flush_io(&mut self) -> io::Result<()> {
        if std::mem::take(&mut self.has_queued_io) { self.flush() } else { Ok(()) }
    }

    /// Submits what is queued and sleeps until a completion, a wake or the time limit.
    ///
    /// # Errors
    /// As [`flush`](Self::flush).
    pub(crate) fn sleep(&mut self, limit: Option<Duration>) -> io::Result<()> {
        self.ring.wait(limit)
    }

    /// Handles completions; those for the core become events.
    pub(crate) fn complete(&mut self, events: &mut Vec<Event>) {
        self.completed.extend(self.ring.completions());
        self.worker_warning.check(&self.ring);
        while let Some(completion) = self.completed.pop_front() {
            let Completion { payload, op, result, opened, .. } = completion;
            let result = match (&payload, &op, result) {
                (RingOp::Journal { len, .. }, Op::Write { file, .. }, Ok(count)) => {
                    explain_short(count, *len, || free_bytes(file))
                }
                (.., result) => result,
            };
            match payload {
                RingOp::Journal { id, len, counted } => match (journal_outcome(result, len), op) {
                    (Outcome::Done, Op::Write { file, .. }) if self.layout.syncs_each_file() => {
                        self.submit(Op::SyncData { file }, RingOp::JournalSync(id, counted));
                    }
                    (outcome, _) => events.push(Event::Done(id, outcome)),
                },
                RingOp::JournalSync(id, _counted) => {
                    events.push(Event::Done(id, sync_outcome(&result)))
                }
                RingOp::Open(opening) => {
                    let opened = result.map(|_| opened);
                    let reads = self.reads.opened(opening, opened, events);
                    self.submit_all(reads);
                }
                RingOp::Read(read) => {
                    let more = self.reads.done(read, op, result, events);
                    self.submit_all(more);
                }
                RingOp::Ready(sender) => sender.send(result.map(|_| ())),
            }
        }
    }

    fn submit_all(&mut self, ops: Vec<(Op, RingOp)>) {
        for (op, purpose) in ops {
            self.submit(op, purpose);
        }
    }

    fn submit(&mut self, op: Op, purpose: RingOp) {
        self.has_queued_io |= !matches!(op, Op::Poll { .. });
        self.ring.submit(op, purpose);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::storage::failure::NOT_WHOLE;
    use corelog_core::io::event::{Failure, Outcome};

    #[test]
    fn a_commit_is_written_whole_or_has_failed() {
        let rows = [
            (Ok(4096), None),
            (Ok(0), Some(NOT_WHOLE)),
            (Ok(8192), Some(NOT_WHOLE)),
            (Err(io::Error::from_raw_os_error(28)), Some(Failure::Full)),
            (Err(io::Error::from_raw_os_error(5)), Some(Failure::Io(5))),
        ];
        for (result, expected) in rows {
            let said = format!("{result:?}");
            match (journal_outcome(result, 4096), expected) {
                (Outcome::Done, None) => {}
                (Outcome::Failed(failure), Some(expected)) => assert_eq!(failure, expected),
                (outcome, _) => panic!("{said}: {outcome:?}"),
            }
        }
    }
}
