//! The io_uring backend. The kernel does nothing for the ring while the ring's thread runs.
//!
//! The kernel gives an operation that would block to a worker thread. If it cannot create one, it
//! cancels the operation before any I/O. That is no failure of the disk, so the ring then performs
//! the operation itself, and blocks ([`Uring::worker_failures`]). It retries no other error.

use std::collections::VecDeque;
use std::io;
use std::marker::PhantomData;
use std::mem;
use std::os::fd::{AsFd, AsRawFd, FromRawFd, OwnedFd};
use std::time::Duration;

use io_uring::{EnterFlags, IoUring, cqueue, opcode, squeue, types};

use super::table::{Held, Table};
use super::watch::{WATCH, Watch};
use super::{Completion, Op, WorkerLimits, blocking};
use crate::SharedFd;
use crate::cpu::{self, CoreId};

/// Marks entries whose completion concerns nobody: cancellations.
const UNOWNED: u64 = u64::MAX;

/// How long a dropped ring waits for the kernel without any progress, in rounds of [`DRAIN_ROUND`],
/// before it rather leaks the memory than frees what may still be written.
const DRAIN_ROUNDS: usize = 100;
const DRAIN_ROUND: Duration = Duration::from_millis(100);

/// Operations that bypass the kernel's ring after it has lacked a worker. The kernel takes about
/// 30 ms to give up, which would be too slow for every operation.
pub(super) const BLOCKING_OPS: u32 = 256;

/// How a sleep in the kernel ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Slept {
    UntilWoken,
    InVain,
}

/// An io_uring with its operations in flight. The methods are those of [`Ring`](super::Ring).
pub(super) struct Uring<T> {
    pub(super) uring: IoUring,
    pub(super) table: Table<T>,
    /// Not yet in the submission queue.
    queued: VecDeque<squeue::Entry>,
    /// Completed, not yet handed out.
    pub(super) finished: VecDeque<Completion<T>>,
    pub(super) watch: Option<Watch>,
    worker_failures: u64,
    /// File operations that are still to be performed with blocking calls.
    blocking_ops: u32,
    /// The kernel accepts submissions from the thread that made the ring, and no other.
    this_thread: PhantomData<*const ()>,
}

impl<T> Uring<T> {
    pub(super) fn new(entries: u32) -> io::Result<Uring<T>> {
        let mut builder = IoUring::builder();
        builder.setup_single_issuer().setup_defer_taskrun().setup_taskrun_flag().setup_submit_all();
        Ok(Uring {
            uring: builder.build(entries)?,
            table: Table::new(),
            queued: VecDeque::new(),
            finished: VecDeque::new(),
            watch: None,
            worker_failures: 0,
            blocking_ops: 0,
            this_thread: PhantomData,
        })
    }

    pub(super) fn submit(&mut self, op: Op, payload: T) {
        if self.blocking_ops > 0 && blocking::may_need_worker(&op) {
            self.blocking_ops -= 1;
            return self.finished.push_back(blocking::perform(op, payload));
        }
        let mut op = op;
        let mut vectors = Vec::new();
        let entry = op.entry(&mut vectors);
        let number = self.table.insert(Held { op, payload, vectors });
        self.queued.push_back(entry.user_data(number));
    }

    pub(super) fn watch(&mut self, eventfd: SharedFd) {
        assert!(self.watch.is_none(), "a ring watches one eventfd");
        let watch = self.watch.insert(Watch::new(eventfd));
        self.queued.push_back(watch.entry());
    }

    pub(super) fn flush(&mut self) -> io::Result<()> {
        while self.fill_queue() > 0 {
            if let Err(error) = self.uring.submit() {
                let retry = self.after_refusal(error)?;
                if !retry {
                    break;
                }
            }
        }
        Ok(())
    }

    pub(super) fn wait(&mut self, limit: Option<Duration>) -> io::Result<()> {
        let slept = self.sleep(limit);
        if let Some(watch) = &mut self.watch {
            watch.is_woken = false;
        }
        slept.map(drop)
    }

    fn sleep(&mut self, limit: Option<Duration>) -> io::Result<Slept> {
        self.fill_queue();
        if !self.queued.is_empty() {
            self.flush()?;
        }
        self.reap();
        let nothing_to_come = limit.is_none() && self.table.len() == 0 && self.watch.is_none();
        let is_woken = self.watch.as_ref().is_some_and(|watch| watch.is_woken);
        if nothing_to_come || is_woken || !self.finished.is_empty() {
            return self.flush().map(|()| Slept::UntilWoken);
        }
        let slept = match self.submit_and_sleep(limit) {
            Ok(_) => Slept::UntilWoken,
            Err(error) if error.raw_os_error() == Some(libc::ETIME) => Slept::InVain,
            Err(error) => self.after_refusal(error).map(|_| Slept::InVain)?,
        };
        self.reap();
        Ok(slept)
    }

    pub(super) fn next_completion(&mut self) -> Option<Completion<T>> {
        self.finished.pop_front().map(|done| self.perform_if_unstarted(done))
    }

    pub(super) fn worker_failures(&self) -> u64 {
        self.worker_failures
    }

    /// The ring itself cancels file operations only when it is dropped, and no block device or
    /// local file system fails with ECANCELED.
    fn perform_if_unstarted(&mut self, done: Completion<T>) -> Completion<T> {
        let code = done.result.as_ref().err().and_then(io::Error::raw_os_error);
        if code != Some(libc::ECANCELED) || !blocking::may_need_worker(&done.op) {
            return done;
        }
        self.worker_failures += 1;
        self.blocking_ops = BLOCKING_OPS;
        blocking::perform(done.op, done.payload)
    }

    pub(super) fn limit_workers(&self, limits: WorkerLimits) -> io::Result<()> {
        let mut counts = [limits.bounded, limits.unbounded];
        self.uring.submitter().register_iowq_max_workers(&mut counts)
    }

    pub(super) fn hold(&mut self, file: impl AsFd) -> io::Result<()> {
        // A ring's table of files belongs to the ring and goes with it, behind its last operation.
        self.uring.submitter().register_files(&[file.as_fd().as_raw_fd()])
    }

    pub(super) fn place_workers(&self, cores: &[CoreId]) -> io::Result<()> {
        self.uring.submitter().register_iowq_aff(&cpu::kernel_mask(cores)?)
    }

    /// Moves queued entries into the submission queue as far as they fit; says how many it holds.
    fn fill_queue(&mut self) -> usize {
        let mut submission = self.uring.submission();
        while !submission.is_full() {
            let Some(entry) = self.queued.pop_front() else { break };
            // SAFETY: all that the entry points to is in the table, which moves no heap memory and
            // gives nothing back before the kernel has completed the operation.
            let pushed = unsafe { submission.push(&entry) };
            assert!(pushed.is_ok(), "the queue was not full");
        }
        submission.len()
    }

    /// After a failed submission: `Ok(true)` to try again now, `Ok(false)` to leave it queued.
    fn after_refusal(&mut self, error: io::Error) -> io::Result<bool> {
        match error.raw_os_error() {
            Some(libc::EINTR) => Ok(true),
            Some(libc::EAGAIN | libc::EBUSY) => {
                let before = self.finished.len();
                self.reap();
                let unsent = self.queued.len() + self.uring.submission().len();
                let held = self.table.len() + usize::from(self.watch.is_some());
                match (self.finished.len() > before, held > unsent) {
                    (true, _) => Ok(true),
                    (false, true) => Ok(false),
                    (false, false) => Err(error),
                }
            }
            _ => Err(error),
        }
    }

    fn submit_and_sleep(&mut self, limit: Option<Duration>) -> io::Result<usize> {
        let (limit, unlimited) = (limit.map(types::Timespec::from), types::SubmitArgs::new());
        let arguments = limit.as_ref().map_or(unlimited, |limit| unlimited.timespec(limit));
        let count = self.uring.submission().len() as u32;
        // SAFETY: `SubmitArgs` is the kernel's argument for EXT_ARG, and `limit` outlives the call.
        unsafe {
            self.uring.submitter().enter(count, 1, self.sleep_flags().bits(), Some(&arguments))
        }
    }

    /// Linux counts a sleep as iowait even if only polls are in flight, so an idle shard would look
    /// like a saturated disk. Linux 6.15 can be told otherwise.
    pub(super) fn sleep_flags(&self) -> EnterFlags {
        let mut flags = EnterFlags::GETEVENTS | EnterFlags::EXT_ARG;
        let is_supported = self.uring.params().is_feature_no_iowait();
        flags.set(EnterFlags::NO_IOWAIT, is_supported && !self.table.has_file_ops());
        flags
    }

    /// Moves what the kernel has completed from its queue, and from behind its queue, to ours.
    pub(super) fn reap(&mut self) {
        self.drain_queue();
        while self.kernel_keeps_completions() && self.fetch_completions().is_ok() {
            let before = self.finished.len();
            self.drain_queue();
            // The flag is raised after the work is queued, so it can be raised for work that has
            // been done meanwhile, and then stays up until there is more.
            if self.finished.len() == before {
                break;
            }
        }
    }

    fn drain_queue(&mut self) {
        for entry in self.uring.completion() {
            if let Some(held) = self.table.take(entry.user_data()) {
                self.finished.push_back(Completion::new(held, &entry));
            } else if let (WATCH, Some(watch)) = (entry.user_data(), &mut self.watch) {
                self.queued.extend(watch.complete(&entry));
            }
        }
    }

    fn kernel_keeps_completions(&mut self) -> bool {
        let submission = self.uring.submission();
        submission.taskrun() || submission.cq_overflow()
    }

    fn fetch_completions(&self) -> io::Result<usize> {
        let flags = EnterFlags::GETEVENTS.bits();
        // SAFETY: submits nothing and passes no argument; only runs what the kernel deferred.
        unsafe { self.uring.submitter().enter::<libc::sigset_t>(0, 0, flags, None) }
    }

    /// Gives back what the kernel has never seen.
    fn drop_queued(&mut self) {
        for entry in mem::take(&mut self.queued) {
            self.table.take(entry.get_user_data());
        }
    }

    fn cancel_all(&mut self) {
        let everything = types::CancelBuilder::any();
        let entry = opcode::AsyncCancel2::new(everything).build();
        self.queued.push_back(entry.user_data(UNOWNED));
    }
}

impl<T> Drop for Uring<T> {
    fn drop(&mut self) {
        // The eventfd stays open meanwhile, and its cancelled poll is not renewed.
        let _watch = self.watch.take();
        self.drop_queued();
        self.cancel_all();
        let mut rounds = 0;
        while self.table.len() > 0 && rounds < DRAIN_ROUNDS {
            if !matches!(self.sleep(Some(DRAIN_ROUND)), Ok(Slept::UntilWoken)) {
                rounds += 1;
                self.cancel_all();
            }
            self.finished.clear();
        }
        if self.table.len() == 0 {
            // What is held is free at once, and not when the kernel comes round to it.
            let _ = self.uring.submitter().unregister_files();
        }
        mem::forget(mem::replace(&mut self.table, Table::new()));
    }
}

impl<T> Completion<T> {
    fn new(held: Held<T>, entry: &cqueue::Entry) -> Completion<T> {
        let Held { op, payload, vectors } = held;
        drop(vectors);
        let result = match u32::try_from(entry.result()) {
            Ok(count) => Ok(count),
            Err(_) => Err(io::Error::from_raw_os_error(entry.result().wrapping_neg())),
        };
        match op {
            Op::Open { .. } => Self::of_open(payload, op, result),
            _ => Completion { payload, op, result, opened: None },
        }
    }

    fn of_open(payload: T, op: Op, result: io::Result<u32>) -> Completion<T> {
        // SAFETY: the kernel has just opened it for this operation, and nobody else knows it.
        let own = |fd: u32| unsafe { OwnedFd::from_raw_fd(fd.cast_signed()) };
        let (result, opened) = match result {
            Ok(fd) => (Ok(0), Some(own(fd))),
            Err(error) => (Err(error), None),
        };
        Completion { payload, op, result, opened }
    }
}
