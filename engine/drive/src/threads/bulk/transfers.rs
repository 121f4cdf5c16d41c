//! Sends responses with long file ranges: memory by `send`, file ranges by `splice` through a pipe.
//!
//! What is in the page cache is spliced at once, on this thread. A range was verified there, so
//! it is loaded again ([`super::loads`]) if its pages have been evicted since. A
//! pipe is filled only for a socket that is writable. If the socket then takes nothing for a while,
//! the pipe is closed for others to have one, and its bytes are spliced again later.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;

use bytes::{Buf, Bytes};
use corelog_core::id::Instant;
use corelog_os::net::Rest;
use corelog_os::ring::{Op, Readiness, Ring};
use corelog_os::splice::{self, Progress};
use corelog_os::{SharedFd, file, pagecache};

use super::BulkOp;
use super::file_range::FileRange;
use super::loads::{Load, Loads, Requester};
use super::pipes::{LARGE_BYTES, Pipe, Pipes};
use super::progress::TransferProgress;
use crate::clock::Clock;
use crate::runtime::oneshot::Sender;
use crate::storage::layout::Layouts;
use crate::transport::Transport;

/// Bytes of each page cache lookup, when the cache holds only part of a range.
const PROBE_BYTES: u32 = 128 << 10;

/// Bytes that the kernel's workers read at a time.
const READ_BYTES: usize = 512 << 10;

/// Bytes that are copied at a time, where nothing is spliced.
const COPY_BYTES: u64 = 128 << 10;

/// Milliseconds that a pipe may wait for a socket that takes nothing.
const PIPE_TIMEOUT_MS: u64 = 20;

/// Milliseconds for which a range counts as cached after it was loaded again. Some file systems do
/// not tell which pages they have.
const RELOADED_MS: u64 = 1_000;

/// Part of a response.
pub(crate) enum TransferPart {
    Memory(Bytes),
    /// The file is open for buffered reads.
    File {
        file: SharedFd,
        range: FileRange,
    },
}

/// A response to send, its parts in order.
pub(crate) struct Transfer {
    pub(crate) parts: VecDeque<TransferPart>,
    /// It may hold encrypted bytes at the end, which the shard flushes.
    pub(crate) transport: Transport,
    pub(crate) progress: TransferProgress,
    /// Answered when all of it is sent, or has failed.
    pub(crate) done: Sender<Result<(), TransferError>>,
}

/// Why a transfer was not completed.
#[derive(Debug)]
pub(crate) enum TransferError {
    /// The file is shorter than the range.
    FileEnded,
    /// The file could not be read.
    File(io::Error),
    /// The socket is closed.
    Socket(io::Error),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum TransferStep {
    /// It can go on.
    Ready,
    /// Waiting until the socket is writable.
    Polling,
    /// Waiting for a free pipe.
    Queueing,
    /// The kernel reads the file into the pipe or the page cache.
    Filling,
}

struct ActiveTransfer {
    request: Transfer,
    pipe: Option<Pipe>,
    /// Bytes in the pipe.
    in_pipe: u64,
    step: TransferStep,
    /// The number of its last poll.
    poll: u64,
    reloaded_until: Instant,
}

impl ActiveTransfer {
    /// Removes what the socket has taken from the parts.
    fn taken(&mut self, count: u64) {
        self.request.progress.sent(count);
        let over = match self.request.parts.front_mut() {
            Some(TransferPart::Memory(bytes)) => {
                bytes.advance(count as usize);
                bytes.is_empty()
            }
            Some(TransferPart::File { range, .. }) => {
                self.in_pipe = self.in_pipe.saturating_sub(count);
                range.at += count;
                range.at == range.end
            }
            None => false,
        };
        if over {
            self.reloaded_until = Instant(0);
            self.request.parts.pop_front();
        }
    }

    /// Whether more follows behind the bytes that are being sent.
    fn rest(&self, sending: u64) -> Rest {
        let left = match self.request.parts.front() {
            Some(TransferPart::File { range, .. }) => range.end - range.at,
            Some(TransferPart::Memory(bytes)) => bytes.len() as u64,
            None => 0,
        };
        if self.request.parts.len() > 1 || left > sending { Rest::Follows } else { Rest::None }
    }
}

/// All transfers of a shard. A transfer is named by its place in `active`.
pub(super) struct Transfers {
    layouts: Layouts,
    /// The buffer of [`copy`](Self::copy).
    copied: Vec<u8>,
    active: Vec<Option<ActiveTransfer>>,
    free: Vec<usize>,
    /// Those that can take a step.
    ready: VecDeque<usize>,
    pool: Arc<Pipes>,
    /// Free pipes.
    pipes: usize,
    /// Those that wait for a pipe.
    queue: VecDeque<usize>,
    polls: u64,
    /// When a transfer that waits for its socket must give up its pipe, and the number of its poll.
    pipe_deadlines: VecDeque<(Instant, usize, u64)>,
    clock: Clock,
}

impl Transfers {
    pub(super) fn new(layouts: Layouts, pool: Arc<Pipes>, clock: Clock) -> Transfers {
        Transfers {
            layouts,
            copied: Vec::new(),
            active: Vec::new(),
            free: Vec::new(),
            ready: VecDeque::new(),
            pipes: pool.per_shard(),
            pool,
            queue: VecDeque::new(),
            polls: 0,
            pipe_deadlines: VecDeque::new(),
            clock,
        }
    }

    pub(super) fn start(&mut self, request: Transfer) {
        let transfer = ActiveTransfer {
            request,
            pipe: None,
            in_pipe: 0,
            step: TransferStep::Ready,
            poll: 0,
            reloaded_until: Instant(0),
        };
        let number = self.free.pop().unwrap_or_else(|| {
            self.active.push(None);
            self.active.len() - 1
        });
        self.active[number] = Some(transfer);
        self.ready.push_back(number);
    }

    /// Whether one can take a step.
    pub(super) fn are_ready(&self) -> bool {
        !self.ready.is_empty() || (self.pipes > 0 && !self.queue.is_empty())
    }

    /// Takes one step with each that is ready. Free pipes go to those that have waited longest.
    pub(super) fn advance(&mut self, loads: &mut Loads, ring: &mut Ring<BulkOp>) {
        let free = self.pipes.min(self.queue.len());
        for number in self.queue.drain(..free).collect::<Vec<_>>() {
            self.set_ready(number);
        }
        for number in std::mem::take(&mut self.ready) {
            self.advance_one(number, loads, ring);
        }
        while let Some((number, has_passed)) = loads.next_reloaded() {
            self.on_reloaded(number, has_passed);
        }
    }

    fn advance_one(&mut self, number: usize, loads: &mut Loads, ring: &mut Ring<BulkOp>) {
        let Some(transfer) =
            self.active[number].as_mut().filter(|transfer| transfer.step == TransferStep::Ready)
        else {
            return;
        };
        match transfer.request.parts.front() {
            None => self.end(number, Ok(())),
            Some(_) if transfer.in_pipe > 0 => self.drain(number, ring),
            Some(TransferPart::Memory(_)) => self.send(number, ring),
            // A pipe is not filled only to wait.
            Some(TransferPart::File { .. }) if transfer.request.transport.is_writable() => {
                self.fill(number, loads, ring);
            }
            Some(TransferPart::File { .. }) => self.poll(number, ring),
        }
    }

    fn set_ready(&mut self, number: usize) {
        if let Some(transfer) = &mut self.active[number] {
            transfer.step = TransferStep::Ready;
            self.ready.push_back(number);
        }
    }

    /// An operation of a transfer has completed.
    pub(super) fn complete(&mut self, number: usize, result: io::Result<u32>) {
        let Some(transfer) = &mut self.active[number] else { return };
        match (transfer.step, Progress::from(result)) {
            (TransferStep::Polling, Progress::Moved(_)) => self.set_ready(number),
            (TransferStep::Filling, Progress::Moved(count)) => {
                transfer.in_pipe = u64::from(count.get());
                transfer.request.progress.excuse();
                self.set_ready(number);
            }
            (TransferStep::Filling, Progress::Ended) => {
                self.end(number, Err(TransferError::FileEnded));
            }
            (TransferStep::Filling, Progress::Failed(error)) => {
                self.end(number, Err(TransferError::File(error)));
            }
            (_, Progress::Failed(error)) => self.fail(number, error),
            (_, Progress::Blocked | Progress::Cancelled | Progress::Ended)
            | (TransferStep::Queueing | TransferStep::Ready, _) => {
                self.fail(number, io::ErrorKind::Interrupted.into());
            }
        }
    }

    /// The evicted range of a transfer has been verified again.
    fn on_reloaded(&mut self, number: usize, has_passed: bool) {
        if !has_passed {
            return self.end(number, Err(TransferError::File(io::ErrorKind::InvalidData.into())));
        }
        let transfer = self.active[number].as_mut().expect("it waits for its load");
        transfer.reloaded_until = self.clock.instant().plus_ms(RELOADED_MS);
        transfer.request.progress.excuse();
        self.set_ready(number);
    }

    /// Closes the pipes of sockets that have taken nothing for too long.
    pub(super) fn expire(&mut self, now: Instant) {
        while let Some((at, number, poll)) = self.pipe_deadlines.front().copied() {
            if at > now {
                return;
            }
            self.pipe_deadlines.pop_front();
            let transfer = self.active[number].as_mut();
            if let Some(transfer) = transfer
                .filter(|transfer| transfer.step == TransferStep::Polling && transfer.poll == poll)
            {
                transfer.in_pipe = 0;
                // What the pipe holds is lost with it, and spliced again when the socket is ready.
                if let Some(pipe) = transfer.pipe.take() {
                    self.return_pipe(pipe);
                }
            }
        }
    }

    /// When [`expire`](Self::expire) has something to do, if nothing else happens before.
    pub(super) fn next_expiry(&self) -> Option<Instant> {
        self.pipe_deadlines.front().map(|(at, ..)| *at)
    }

    fn poll(&mut self, number: usize, ring: &mut Ring<BulkOp>) {
        self.polls += 1;
        let Some(transfer) = &mut self.active[number] else { return };
        (transfer.step, transfer.poll) = (TransferStep::Polling, self.polls);
        if transfer.in_pipe > 0 {
            let until = self.clock.instant().plus_ms(PIPE_TIMEOUT_MS);
            self.pipe_deadlines.push_back((until, number, transfer.poll));
        }
        let fd = transfer.request.transport.socket().clone();
        ring.submit(Op::Poll { fd, until: Readiness::Writable }, BulkOp::Transfer(number));
    }

    fn send(&mut self, number: usize, ring: &mut Ring<BulkOp>) {
        let Some(transfer) = &mut self.active[number] else { return };
        let Some(TransferPart::Memory(bytes)) = transfer.request.parts.front() else { return };
        let rest = transfer.rest(bytes.len() as u64);
        let sent = transfer.request.transport.send(bytes, rest);
        self.sent(number, sent, ring);
    }

    /// A send has returned.
    fn sent(&mut self, number: usize, sent: io::Result<usize>, ring: &mut Ring<BulkOp>) {
        let Some(transfer) = &mut self.active[number] else { return };
        match sent {
            Ok(count) => {
                transfer.taken(count as u64);
                self.set_ready(number);
            }
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => self.poll(number, ring),
            Err(error) => self.fail(number, error),
        }
    }

    /// Splices from the page cache. Pages that were evicted are read and verified again first.
    fn fill(&mut self, number: usize, loads: &mut Loads, ring: &mut Ring<BulkOp>) {
        let Some(transfer) = &mut self.active[number] else { return };
        let Some(TransferPart::File { file, range }) = transfer.request.parts.front() else {
            return;
        };
        let (cached, now) = (cached(file, range), self.clock.instant());
        if cached > 0 || now < transfer.reloaded_until {
            return match self.layouts.of(range.segment).splices() {
                true => self.fill_pipe(number, cached, ring),
                false => self.copy(number, ring),
            };
        }
        let rest = transfer.request.parts.iter().skip(1).map_while(|part| match part {
            TransferPart::Memory(bytes) => Some(bytes.clone()),
            TransferPart::File { .. } => None,
        });
        let batches = &range.expected.bytes;
        let range =
            FileRange { at: batches.start, end: batches.end.min(range.flushed), ..range.clone() };
        let load = Load { range, rest: rest.collect(), has_memory: false };
        transfer.step = TransferStep::Filling;
        loads.start(load, Requester::Transfer(number), now);
    }

    /// Sends a copy of cached bytes, since a buffered write would change pages that a socket holds.
    fn copy(&mut self, number: usize, ring: &mut Ring<BulkOp>) {
        let transfer = self.active[number].as_ref().expect("the transfer is ready");
        let Some(TransferPart::File { file, range }) = transfer.request.parts.front() else {
            unreachable!("a file range is next");
        };
        self.copied.resize(range.len().min(COPY_BYTES) as usize, 0);
        match file::read_at(file, &mut self.copied, range.at) {
            Ok(0) => self.end(number, Err(TransferError::FileEnded)),
            Ok(count) => {
                let rest = transfer.rest(count as u64);
                let sent = transfer.request.transport.send(&self.copied[..count], rest);
                self.sent(number, sent, ring);
            }
            Err(error) => self.end(number, Err(TransferError::File(error))),
        }
    }

    /// Fills a pipe, when one is free: at once if the page cache holds `cached` bytes.
    fn fill_pipe(&mut self, number: usize, cached: u32, ring: &mut Ring<BulkOp>) {
        let Some(transfer) = &mut self.active[number] else { return };
        let Some(TransferPart::File { file, range }) = transfer.request.parts.front() else {
            return;
        };
        if self.pipes == 0 {
            transfer.step = TransferStep::Queueing;
            return self.queue.push_back(number);
        }
        let pipe = match self.pool.take() {
            Ok(pipe) => pipe,
            Err(error) => return self.end(number, Err(TransferError::File(error))),
        };
        self.pipes -= 1;
        transfer.request.progress.excuse();
        transfer.step = TransferStep::Filling;
        if cached > 0 {
            let len = pipe.capacity().min(cached as usize);
            let filled = splice::fill(file, range.at, &pipe, len);
            transfer.pipe = Some(pipe);
            return self.complete(number, filled.map(|count| count as u32));
        }
        let len = (range.end - range.at).min(pipe.capacity().min(READ_BYTES) as u64) as u32;
        let op = Op::SpliceIn { file: file.clone(), at: range.at, pipe: pipe.write_end(), len };
        transfer.pipe = Some(pipe);
        ring.submit(op, BulkOp::Transfer(number));
    }

    fn drain(&mut self, number: usize, ring: &mut Ring<BulkOp>) {
        let Some(transfer) = &mut self.active[number] else { return };
        let Some(pipe) = &transfer.pipe else { return };
        let drained = transfer.request.transport.splice(
            pipe,
            transfer.in_pipe as usize,
            transfer.rest(transfer.in_pipe),
        );
        match Progress::from(drained.map(|count| count as u32)) {
            Progress::Moved(count) => {
                transfer.taken(u64::from(count.get()));
                if transfer.in_pipe > 0 {
                    return self.poll(number, ring);
                }
                if let Some(pipe) = transfer.pipe.take() {
                    self.return_pipe(pipe);
                }
                self.set_ready(number);
            }
            Progress::Blocked => self.poll(number, ring),
            Progress::Failed(error) => self.fail(number, error),
            Progress::Ended | Progress::Cancelled => {
                self.fail(number, io::ErrorKind::Interrupted.into());
            }
        }
    }

    fn fail(&mut self, number: usize, error: io::Error) {
        self.end(number, Err(TransferError::Socket(error)));
    }

    fn end(&mut self, number: usize, result: Result<(), TransferError>) {
        let Some(transfer) = self.active[number].take() else { return };
        self.free.push(number);
        if let Some(pipe) = transfer.pipe {
            self.return_pipe(pipe);
        }
        transfer.request.done.send(result);
    }

    fn return_pipe(&mut self, pipe: Pipe) {
        self.pool.give_back(pipe);
        self.pipes += 1;
    }
}

/// How many bytes from the start of a range are in the page cache, at most a pipe's capacity.
fn cached(file: &SharedFd, range: &FileRange) -> u32 {
    let len = (range.end - range.at).min(LARGE_BYTES as u64) as u32;
    if pagecache::holds(file, range.at, len) {
        return len;
    }
    let probes =
        (0..len).step_by(PROBE_BYTES as usize).map(|start| (start, (start + PROBE_BYTES).min(len)));
    let is_cached = |(start, end): &(u32, u32)| {
        pagecache::holds(file, range.at + u64::from(*start), end - start)
    };
    probes.take_while(is_cached).last().map_or(0, |(_, end)| end)
}
