//! The bulk thread of a shard: writes segments, verifies and sends file ranges, reads index
//! files. It has its own ring, so that a busy inode or a slow disk delays no journal write, and it
//! may block, to open files and make directories.

mod chunk_reads;
pub(crate) mod file_range;
mod flush_groups;
pub(crate) mod loads;
mod overwrites;
pub(crate) mod pipes;
pub(crate) mod progress;
mod read_ahead;
mod read_pace;
mod segment_writes;
mod shared_ranges;
pub(crate) mod transfers;
mod verified;

use std::fs;
use std::io;
use std::sync::Arc;
use std::sync::mpsc::{self, SyncSender, sync_channel};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use bytes::Bytes;
use corelog_core::id::{EffectId, Instant, ShardId};
use corelog_core::io::effect::{ReadIndex, WriteSegment};
use corelog_core::io::event::Outcome;
use corelog_os::SharedFd;
use corelog_os::cpu::{CoreId, pin_current_thread};
use corelog_os::ring::{Backend, Completion, Ring, WorkerLimits};
use crossbeam_queue::SegQueue;

use crate::clock::Clock;
use crate::error::{IoContext, RunError};
use crate::memory::budget::Budget;
use crate::removed::{Removals, Removed};
use crate::ring::workers::WorkerWarning;
use crate::runtime::mailbox::{Mailbox, MailboxMessage};
use crate::runtime::oneshot::{Receiver, Sender, channel};
use crate::runtime::thread_waker::ThreadWaker;
use crate::storage::failure::{failure, journal_outcome};
use crate::storage::journal_writes::JournalWrites;
use crate::storage::layout::{Layout, Layouts};
use crate::storage::shared_flush::SharedCommit;
use crate::storage::unsynced::UnsyncedFiles;
use crate::threads::abort::AbortOnPanic;
use chunk_reads::ReadId;
use file_range::FileRange;
use loads::{Load, LoadResult, Loads, Requester};
use pipes::Pipes;
use read_pace::DiskLoad;
use segment_writes::{SegmentWrite, SegmentWrites};
use transfers::{Transfer, Transfers};
use verified::VerifiedRanges;

/// Entries of the ring's submission queue; more may be in flight.
const RING_ENTRIES: u32 = 64;

/// Kernel threads for this thread's ring: extending writes of segments, a shared flush, and
/// splices.
const WORKERS: WorkerLimits = WorkerLimits { bounded: 5, unbounded: 8 };

/// Shorter than a shard's, so that the disk gets its next request while the shard works. The
/// ring's kernel threads inherit the slice.
const TIME_SLICE: Duration = Duration::from_micros(100);

/// Commands taken before completions are looked at again.
const MAX_COMMANDS: usize = 64;

/// What a bulk thread is started with.
pub(crate) struct BulkSetup {
    pub(crate) backend: Backend,
    pub(crate) shard: ShardId,
    pub(crate) layouts: Layouts,
    /// The directory's lock, which lasts as long as this thread's writes.
    pub(crate) lock: SharedFd,
    /// Where this thread and the kernel's threads behind it may run.
    pub(crate) cores: Vec<CoreId>,
    pub(crate) clock: Clock,
    pub(crate) mailbox: Arc<Mailbox>,
    pub(crate) unsynced: Arc<UnsyncedFiles>,
    pub(crate) journal_writes: Arc<JournalWrites>,
    pub(crate) pipes: Arc<Pipes>,
    /// Segment files that it keeps open for the next write.
    pub(crate) open_files: usize,
    /// Chunks of files that it may have in memory.
    pub(crate) chunks: usize,
}

enum BulkCommand {
    Write(WriteSegment),
    Commit(Vec<SharedCommit>, Vec<WriteSegment>),
    Transfer(Transfer),
    Load(Load, Sender<LoadResult>),
    SetBudget(Arc<Budget>),
    ReadIndex(ReadIndex),
    /// Close removed files. Answered once no write to them is in flight.
    Forget(Removed, SyncSender<()>),
    /// Close the files of logs that another shard has, or removes.
    Close(Removals),
    Stop,
}

struct BulkQueue {
    queue: SegQueue<BulkCommand>,
    waker: ThreadWaker,
    verified: Arc<VerifiedRanges>,
}

/// Gives a shard's bulk thread its commands, from any thread.
#[derive(Clone)]
pub(crate) struct BulkThread(Arc<BulkQueue>);

impl BulkThread {
    /// Starts the thread.
    pub(crate) fn start(setup: BulkSetup) -> Result<(BulkThread, JoinHandle<()>), RunError> {
        let path = setup.layouts.own().root().to_path_buf();
        let waker = ThreadWaker::new().context("making an eventfd for", &path)?;
        let bulk = BulkThread(Arc::new(BulkQueue {
            queue: SegQueue::new(),
            waker,
            verified: Arc::default(),
        }));
        let (started, outcome) = mpsc::channel();
        let (commands, name) = (bulk.clone(), format!("corelog-bulk-{}", setup.shard.0));
        let mailbox = setup.mailbox.clone();
        let run = move || {
            let _abort = AbortOnPanic;
            match BulkWorker::new(setup, commands) {
                Ok(worker) => {
                    // Whoever started this thread waits for it.
                    let _ = started.send(Ok(()));
                    if let Err(error) = worker.run() {
                        mailbox.send(MailboxMessage::ThreadFailed(error));
                    }
                }
                Err(error) => {
                    let _ = started.send(Err(error));
                }
            }
        };
        let thread = thread::Builder::new().name(name).spawn(run);
        let thread = thread.context("starting a thread for", &path)?;
        let outcome = outcome.recv().unwrap_or_else(|_| Err(io::ErrorKind::Other.into()));
        outcome.context("making a ring for", path)?;
        Ok((bulk, thread))
    }

    /// Queues a write. [`wake`](Self::wake) has to follow the last command.
    pub(crate) fn write(&self, write: WriteSegment) {
        self.0.queue.push(BulkCommand::Write(write));
    }

    /// The same for commits that share a flush with their runs.
    pub(crate) fn commit(&self, commits: Vec<SharedCommit>, runs: Vec<WriteSegment>) {
        self.0.queue.push(BulkCommand::Commit(commits, runs));
    }

    /// Queues a read. [`wake`](Self::wake) has to follow the last command.
    pub(crate) fn read_index(&self, read: ReadIndex) {
        self.0.queue.push(BulkCommand::ReadIndex(read));
    }

    /// Wakes the thread if it sleeps.
    pub(crate) fn wake(&self) {
        self.0.waker.wake();
    }

    /// Names the budget that pays for the ranges which readers share.
    pub(crate) fn set_budget(&self, budget: Arc<Budget>) {
        self.send(BulkCommand::SetBudget(budget));
    }

    /// Whether a range may be sent without a [`load`](Self::load).
    pub(crate) fn is_verified(&self, range: &FileRange, now: Instant) -> bool {
        self.0.verified.has(range, now)
    }

    /// Reads and verifies a range.
    pub(crate) fn load(&self, load: Load) -> Receiver<LoadResult> {
        let (sender, result) = channel();
        self.send(BulkCommand::Load(load, sender));
        result
    }

    pub(crate) fn transfer(&self, transfer: Transfer) {
        self.send(BulkCommand::Transfer(transfer));
    }

    /// Closes the files of what is removed, after waiting for writes to them.
    pub(crate) fn forget(&self, removed: Removed) {
        let (sender, done) = sync_channel(1);
        self.send(BulkCommand::Forget(removed, sender));
        // An error means that the thread has ended, and its writes with it.
        let _ = done.recv();
    }

    /// Closes files that another shard removes, and this one may have sent or written.
    pub(crate) fn close(&self, removed: Removals) {
        self.send(BulkCommand::Close(removed));
    }

    /// Ends the thread once the writes in flight are complete.
    pub(crate) fn stop(&self) {
        self.send(BulkCommand::Stop);
    }

    fn send(&self, command: BulkCommand) {
        self.0.queue.push(command);
        self.0.waker.wake();
    }
}

/// What an operation in flight is for.
enum BulkOp {
    Write(SegmentWrite),
    /// The write of a commit of so many bytes.
    Commit(EffectId, usize),
    /// A sync of a shared flush.
    Sync,
    /// The next step of a transfer, by its number.
    Transfer(usize),
    /// A read for loads.
    Read(ReadId),
}

struct BulkWorker {
    commands: BulkThread,
    ring: Ring<BulkOp>,
    segments: SegmentWrites,
    transfers: Transfers,
    loads: Loads,
    journal_writes: Arc<JournalWrites>,
    clock: Clock,
    layout: Layout,
    mailbox: Arc<Mailbox>,
    /// Who waits for the last write to what is removed.
    forgetting: Vec<(Removed, SyncSender<()>)>,
    ending: bool,
    worker_warning: WorkerWarning,
}

impl BulkWorker {
    fn new(setup: BulkSetup, commands: BulkThread) -> io::Result<BulkWorker> {
        pin_current_thread(&setup.cores)?;
        if let Err(error) = corelog_os::cpu::shorten_time_slice(TIME_SLICE) {
            tracing::debug!(%error, "a bulk thread keeps the usual time slice");
        }
        let mut ring = Ring::new(setup.backend, RING_ENTRIES)?;
        ring.hold(&setup.lock)?;
        ring.limit_workers(WORKERS)?;
        ring.place_workers(&setup.cores)?;
        ring.watch(commands.0.waker.descriptor())?;
        Ok(BulkWorker {
            loads: Loads::new(setup.layouts.clone(), setup.chunks, commands.0.verified.clone()),
            journal_writes: setup.journal_writes,
            commands,
            ring,
            segments: SegmentWrites::new(
                setup.layouts.own().clone(),
                setup.mailbox.clone(),
                setup.unsynced,
                setup.clock,
                setup.open_files,
            ),
            transfers: Transfers::new(setup.layouts.clone(), setup.pipes, setup.clock),
            clock: setup.clock,
            layout: setup.layouts.own().clone(),
            mailbox: setup.mailbox,
            forgetting: Vec::new(),
            ending: false,
            worker_warning: WorkerWarning::new(),
        })
    }

    /// Works until it is told to end.
    ///
    /// # Errors
    /// When the kernel takes no operations any more.
    fn run(mut self) -> io::Result<()> {
        while !(self.ending && self.segments.in_flight() == 0) {
            for _ in 0..MAX_COMMANDS {
                let Some(command) = self.commands.0.queue.pop() else { break };
                if matches!(command, BulkCommand::Load(..)) {
                    self.advance_writes()?;
                }
                self.perform(command);
            }
            let now = self.clock.instant();
            self.complete()?;
            self.segments.flush(&mut self.ring);
            self.segments.wake_shard();
            self.transfers.expire(now);
            self.transfers.advance(&mut self.loads, &mut self.ring);
            self.loads.expire(now);
            let commits = self.journal_writes.counts();
            let load = DiskLoad { commits, writes_segments: self.segments.is_busy(now) };
            self.loads.submit(load, now, &mut self.ring);
            self.answer_forgets();
            self.sleep()?;
        }
        Ok(())
    }

    fn perform(&mut self, command: BulkCommand) {
        match command {
            BulkCommand::Write(write) => self.segments.start(write, &mut self.ring),
            BulkCommand::Commit(commits, runs) => {
                // Beside bulk writes, other shards' reads become fewer but do not wait.
                drop(self.journal_writes.begin(self.clock.instant()));
                self.segments.commit(commits, runs, &mut self.ring)
            }
            BulkCommand::Transfer(transfer) => self.transfers.start(transfer),
            BulkCommand::Load(load, task) => {
                self.journal_writes.watch(self.clock.instant());
                self.loads.start(load, Requester::Task(task), self.clock.instant());
            }
            BulkCommand::SetBudget(budget) => self.loads.set_budget(budget),
            BulkCommand::ReadIndex(ReadIndex { id, segment }) => {
                let outcome = match fs::read(self.layout.index(segment)) {
                    Ok(bytes) => Outcome::Read(Bytes::from(bytes)),
                    Err(error) => Outcome::Failed(failure(&error)),
                };
                self.mailbox.send(MailboxMessage::EffectDone(id, outcome));
            }
            BulkCommand::Forget(removed, done) => {
                self.segments.forget(removed);
                self.loads.forget(removed);
                self.forgetting.push((removed, done));
            }
            BulkCommand::Close(all) => {
                for removed in all.0.iter() {
                    self.segments.forget(*removed);
                    self.loads.forget(*removed);
                }
            }
            BulkCommand::Stop => self.ending = true,
        }
    }

    /// Precedes each verification of a range, for which the disk and the shard need not wait.
    fn advance_writes(&mut self) -> io::Result<()> {
        self.segments.flush(&mut self.ring);
        self.segments.wake_shard();
        self.ring.flush()
    }

    fn complete(&mut self) -> io::Result<()> {
        let mut completions: Vec<_> = self.ring.completions().collect();
        completions.sort_by_key(|completion| matches!(completion.payload, BulkOp::Read(_)));
        self.worker_warning.check(&self.ring);
        for completion in completions {
            let Completion { payload, op, result, .. } = completion;
            match payload {
                BulkOp::Write(write) => {
                    drop(op);
                    self.segments.complete(write, result, &mut self.ring);
                }
                BulkOp::Commit(id, len) => {
                    drop(op);
                    self.segments.commit_written(id, journal_outcome(result, len));
                }
                BulkOp::Sync => self.segments.synced(&result),
                BulkOp::Transfer(number) => {
                    // With the operation goes its hold on the pipe.
                    drop(op);
                    self.transfers.complete(number, result);
                }
                BulkOp::Read(id) => {
                    self.advance_writes()?;
                    self.loads.complete(id, op, result, self.clock.instant());
                }
            }
        }
        Ok(())
    }

    fn answer_forgets(&mut self) {
        let segments = &self.segments;
        self.forgetting.retain(|(removed, done)| {
            let writing = segments.is_writing(*removed);
            if !writing {
                // Nobody waits any more when the files thread has ended.
                let _ = done.send(());
            }
            writing
        });
    }

    /// Hands what is queued to the kernel and sleeps until something has happened.
    fn sleep(&mut self) -> io::Result<()> {
        self.commands.0.waker.prepare_sleep();
        let settled = self.ending && self.segments.in_flight() == 0;
        let idle = self.commands.0.queue.is_empty() && !self.transfers.are_ready();
        let waited = if idle && !settled {
            let now = self.clock.instant();
            let until = |at: Instant| Duration::from_micros(at.0.saturating_sub(now.0));
            let expiries = [self.transfers.next_expiry(), self.loads.next_deadline(now)];
            let limit = expiries.into_iter().flatten().min().map(until);
            self.ring.wait(limit)
        } else {
            self.ring.flush()
        };
        self.commands.0.waker.end_sleep();
        waited
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ring::ShardRing;
    use crate::testdir::TestDir;
    use corelog_os::cpu::allowed_cores;
    use corelog_os::file::{self, Access, Existence};
    use corelog_os::lock::{LockError, Patience, lock_exclusive};

    const ONCE: Patience = Patience { tries: 1, pause: Duration::ZERO };
    const PATIENT: Patience = Patience { tries: 500, pause: Duration::from_millis(10) };

    /// Whether the lock of a directory lasts as long as what is made with it, after its descriptor.
    fn outlasts<T>(make: impl FnOnce(&Layout, SharedFd) -> T, end: impl FnOnce(T)) -> bool {
        let dir = TestDir::new();
        let layout = Layout::new(dir.path());
        let open = |existence| file::open(&layout.lock(), Access::Write, existence).expect("open");
        let (ours, theirs) = (Arc::new(open(Existence::Either)), open(Existence::Present));
        lock_exclusive(&*ours, ONCE).expect("free");
        let holder = make(&layout, ours);
        let held = matches!(lock_exclusive(&theirs, ONCE), Err(LockError::Held { .. }));
        end(holder);
        lock_exclusive(&theirs, PATIENT).expect("free");
        held
    }

    #[test]
    fn both_rings_of_a_shard_hold_the_directorys_lock() {
        Backend::ALL.into_iter().for_each(check_lock);
    }

    fn check_lock(backend: Backend) {
        let mailbox = Arc::new(Mailbox::new().expect("eventfd"));
        let cores = allowed_cores().expect("affinity");
        let only =
            |layout: &Layout| Layouts { all: [layout.clone()].into(), own: Default::default() };
        let ring = |layout: &Layout, lock: SharedFd| {
            ShardRing::new(backend, only(layout), &lock, &cores, mailbox.clone(), 1 << 20, 1)
                .expect("a ring")
        };
        assert!(outlasts(ring, drop));
        let bulk = |layout: &Layout, lock: SharedFd| {
            BulkThread::start(BulkSetup {
                backend,
                shard: ShardId(0),
                layouts: only(layout),
                lock,
                cores: cores.clone(),
                clock: Clock::start(),
                mailbox: mailbox.clone(),
                unsynced: Arc::default(),
                journal_writes: Arc::default(),
                pipes: Arc::new(Pipes::new(1)),
                open_files: 1,
                chunks: 4,
            })
            .expect("a thread")
        };
        let end = |(bulk, thread): (BulkThread, JoinHandle<()>)| {
            bulk.stop();
            thread.join().expect("no panic");
        };
        assert!(outlasts(bulk, end));
    }
}
