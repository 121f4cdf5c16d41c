//! Rings against real files, pipes and sockets.

use std::ffi::CString;
use std::fs;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use corelog_mem::{SlabSlice, SlabWriter};
use rustix::io::write;
use rustix::net::sockopt;

use super::uring::BLOCKING_OPS;
use super::*;
use crate::SharedFd;
use crate::aligned::{AlignedBuf, BLOCK};
use crate::event::EventFd;
use crate::file::{Access, Existence, OpenHow, open, zero_fill};
use crate::lock::{LockError, Patience, lock_exclusive};
use crate::net::Rest;
use crate::splice::{self, PipePair, Progress};
use crate::testdir::TestDir;

const SECOND: Duration = Duration::from_secs(1);

fn shared(path: &Path, access: Access, existence: Existence) -> SharedFd {
    Arc::new(open(path, access, existence).expect("open"))
}

fn filled(len: usize, byte: u8) -> SlabSlice {
    let mut slab = SlabWriter::new(len);
    slab.append(&vec![byte; len]);
    slab.slice(0..len)
}

/// An operation that completes at once.
fn poll_ready() -> Op {
    let fd = EventFd::new().expect("eventfd").descriptor();
    Op::Poll { fd, until: Readiness::Writable }
}

fn next<T>(ring: &mut Ring<T>) -> Completion<T> {
    let deadline = Instant::now() + 10 * SECOND;
    loop {
        if let Some(done) = ring.completions().next() {
            return done;
        }
        assert!(Instant::now() < deadline, "nothing completed in ten seconds");
        ring.wait(Some(SECOND)).expect("wait");
    }
}

fn run(ring: &mut Ring<()>, op: Op) -> Completion<()> {
    ring.submit(op, ());
    next(ring)
}

fn code<T>(done: &Completion<T>) -> Option<i32> {
    done.result.as_ref().err().and_then(io::Error::raw_os_error)
}

fn ring<T>(backend: Backend) -> Ring<T> {
    Ring::new(backend, 8).expect("ring")
}

impl<T> Ring<T> {
    /// Operations submitted and not yet handed out.
    fn in_flight(&self) -> usize {
        match &self.0 {
            Inner::Uring(uring) => uring.table.len() + uring.finished.len(),
            Inner::Epoll(epoll) => epoll.in_flight(),
        }
    }

    fn uring(&mut self) -> &mut Uring<T> {
        let Inner::Uring(uring) = &mut self.0 else { panic!("this ring is on epoll") };
        uring
    }
}

fn direct_writes_are_read_back_and_buffers_return(backend: Backend) {
    let mut ring = ring(backend);
    let dir = TestDir::new();
    let file = shared(&dir.file("a"), Access::WriteDurable, Existence::Either);
    let from =
        vec![filled(BLOCK, 1), filled(4 * BLOCK, 2).slice(BLOCK..3 * BLOCK), filled(BLOCK, 3)];
    let done =
        run(&mut ring, Op::WriteVectored { file: Arc::clone(&file), at: 0, from, syncs: true });
    assert_eq!(done.result.expect("write"), 4 * BLOCK as u32);
    let Op::WriteVectored { from, .. } = done.op else { panic!("{:?}", done.op) };
    assert_eq!(from.len(), 3);
    assert_eq!(run(&mut ring, Op::SyncData { file: Arc::clone(&file) }).result.expect("sync"), 0);

    let from = filled(BLOCK, 9);
    let done = run(&mut ring, Op::Write { file: Arc::clone(&file), at: BLOCK as u64, from });
    assert_eq!(done.result.expect("write"), BLOCK as u32);

    let into = AlignedBuf::zeroed(4 * BLOCK);
    let done = run(&mut ring, Op::Read { file, at: 0, into, len: usize::MAX });
    assert_eq!(done.result.expect("read"), 4 * BLOCK as u32);
    let Op::Read { into, .. } = done.op else { panic!("{:?}", done.op) };
    for (block, byte) in into.chunks(BLOCK).zip([1, 9, 2, 3]) {
        assert!(block.iter().all(|found| *found == byte), "block of {byte}");
    }
    assert_eq!(ring.in_flight(), 0);
}

fn short_counts_are_passed_on(backend: Backend) {
    let mut ring = ring(backend);
    let dir = TestDir::new();
    fs::write(dir.file("a"), vec![5; BLOCK + 100]).expect("write");
    let file = shared(&dir.file("a"), Access::ReadDirect, Existence::Present);
    let read = |at, len| Op::Read {
        file: Arc::clone(&file),
        at,
        into: AlignedBuf::zeroed(2 * BLOCK),
        len,
    };
    assert_eq!(run(&mut ring, read(0, usize::MAX)).result.ok(), Some(BLOCK as u32 + 100));
    assert_eq!(run(&mut ring, read(0, BLOCK)).result.ok(), Some(BLOCK as u32));
    assert_eq!(run(&mut ring, read(BLOCK as u64, BLOCK)).result.ok(), Some(100));
    assert_eq!(run(&mut ring, read(2 * BLOCK as u64, BLOCK)).result.ok(), Some(0));

    if backend == Backend::Epoll {
        // `pwrite` takes no pipe.
        return;
    }
    let pipe = PipePair::new(65_536).expect("pipe");
    let from = filled(1 << 20, 0);
    let done = run(&mut ring, Op::Write { file: pipe.write_end(), at: 0, from });
    assert_eq!(done.result.expect("write"), 65_536);
}

fn the_kernels_errors_surface(backend: Backend) {
    let mut ring = ring(backend);
    let dir = TestDir::new();
    fs::write(dir.file("a"), vec![5; BLOCK]).expect("write");
    let file = shared(&dir.file("a"), Access::ReadDirect, Existence::Present);
    let from = || filled(BLOCK, 0);
    let write = Op::Write { file: Arc::clone(&file), at: 0, from: from() };
    assert_eq!(code(&run(&mut ring, write)), Some(libc::EBADF));
    let into = AlignedBuf::zeroed(BLOCK);
    let read = Op::Read { file: Arc::clone(&file), at: 1, into, len: BLOCK };
    assert_eq!(code(&run(&mut ring, read)), Some(libc::EINVAL));
    let many = (0..1025).map(|_| from()).collect();
    let write = Op::WriteVectored { file: Arc::clone(&file), at: 0, from: many, syncs: false };
    assert!(matches!(code(&run(&mut ring, write)), Some(libc::EINVAL | libc::EBADF)));
    let socket = Arc::new(OwnedFd::from(UnixStream::pair().expect("pair").0));
    let splice = Op::SpliceIn { file, at: 0, pipe: socket, len: 10 };
    assert_eq!(code(&run(&mut ring, splice)), Some(libc::EINVAL));
}

/// The completion of an operation that the kernel has failed with `code`, without performing it.
fn after_error(ring: &mut Ring<()>, op: Op, code: i32) -> Completion<()> {
    let result = Err(io::Error::from_raw_os_error(code));
    ring.uring().finished.push_back(Completion { payload: (), op, result, opened: None });
    next(ring)
}

#[test]
fn every_file_operation_that_lacked_a_worker_is_performed() {
    let (dir, mut ring) = (TestDir::new(), ring(Backend::IoUring));
    let mut cancelled = |op| {
        let done = after_error(&mut ring, op, libc::ECANCELED);
        (done.result.expect("performed") as usize, done.op, done.opened)
    };
    let path = CString::new(dir.file("f").as_os_str().as_bytes()).expect("a path");
    let how = OpenHow { access: Access::WriteDurable, existence: Existence::Either };
    let file = Arc::new(cancelled(Op::Open { path, how }).2.expect("a descriptor"));
    let at = BLOCK as u64;
    assert_eq!(cancelled(Op::Write { file: file.clone(), at: 0, from: filled(BLOCK, 1) }).0, BLOCK);
    let from = vec![filled(BLOCK, 2), filled(BLOCK, 3)];
    assert_eq!(
        cancelled(Op::WriteVectored { file: file.clone(), at, from, syncs: true }).0,
        2 * BLOCK
    );
    assert_eq!(cancelled(Op::SyncData { file: file.clone() }).0, 0);
    let into = AlignedBuf::zeroed(2 * BLOCK);
    let (count, read, _) = cancelled(Op::Read { file, at, into, len: BLOCK });
    assert!(matches!(read, Op::Read { into, .. } if into[..count] == [2; BLOCK]));
    let file = shared(&dir.file("f"), Access::Read, Existence::Present);
    let pipe = PipePair::new(BLOCK).expect("a pipe");
    assert_eq!(cancelled(Op::SpliceIn { file, at: 2 * at, pipe: pipe.write_end(), len: 4 }).0, 4);
    let mut spliced = [0; 4];
    rustix::io::read(pipe.read_end(), &mut spliced[..]).expect("read");
    assert_eq!(spliced, [3; 4]);
    let written = [[1; BLOCK], [2; BLOCK], [3; BLOCK]].concat();
    assert_eq!(fs::read(dir.file("f")).expect("read"), written);
    assert_eq!(ring.worker_failures(), 6);
}

#[test]
fn only_a_missing_worker_is_retried_and_the_ring_is_used_again_later() {
    let (dir, mut ring) = (TestDir::new(), ring(Backend::IoUring));
    let file = shared(&dir.file("f"), Access::Write, Existence::Either);
    let write = |file: &SharedFd| Op::Write { file: file.clone(), at: 0, from: filled(BLOCK, 1) };
    for (op, error) in [
        (write(&file), libc::EIO),
        (write(&file), libc::ENOSPC),
        (Op::SyncData { file: file.clone() }, libc::EIO),
        (poll_ready(), libc::ECANCELED),
    ] {
        assert_eq!(code(&after_error(&mut ring, op, error)), Some(error));
    }
    assert_eq!((ring.worker_failures(), crate::file::size(&file).expect("a size")), (0, 0));

    let full = shared(Path::new("/dev/full"), Access::Write, Existence::Present);
    assert_eq!(code(&after_error(&mut ring, write(&full), libc::ECANCELED)), Some(libc::ENOSPC));
    for number in 0..=BLOCKING_OPS {
        ring.submit(write(&file), ());
        assert_eq!(ring.uring().table.len(), usize::from(number == BLOCKING_OPS), "{number}");
        assert_eq!(next(&mut ring).result.ok(), Some(BLOCK as u32));
    }
}

#[test]
fn only_a_sleep_for_a_file_counts_as_iowait() {
    let (mut ring, dir) = (ring(Backend::IoUring), TestDir::new());
    let is_iowait =
        |ring: &mut Ring<()>| !ring.uring().sleep_flags().contains(io_uring::EnterFlags::NO_IOWAIT);
    let is_old_kernel = !ring.uring().uring.params().is_feature_no_iowait();
    let fd = EventFd::new().expect("eventfd").descriptor();
    ring.submit(Op::Poll { fd, until: Readiness::Readable }, ());
    assert_eq!(is_iowait(&mut ring), is_old_kernel);
    ring.submit(
        Op::SyncData { file: shared(&dir.file("a"), Access::Write, Existence::Either) },
        (),
    );
    assert!(is_iowait(&mut ring));
    assert!(next(&mut ring).result.is_ok());
    assert_eq!(is_iowait(&mut ring), is_old_kernel);
}

fn files_are_opened(backend: Backend) {
    let mut ring = ring(backend);
    let dir = TestDir::new();
    let path = || CString::new(dir.file("a").as_os_str().as_bytes()).expect("no zero byte");
    let how = OpenHow { access: Access::WriteDirect, existence: Existence::Either };
    let done = run(&mut ring, Op::Open { path: path(), how });
    let opened = done.opened.expect("a descriptor");
    assert_eq!(done.result.ok(), Some(0));
    zero_fill(&opened, BLOCK as u64, Duration::ZERO).expect("usable");
    let how = OpenHow { access: Access::Read, existence: Existence::Present };
    let done = run(&mut ring, Op::Open { path: path(), how });
    assert_eq!(crate::file::size(done.opened.expect("a descriptor")).expect("size"), 4096);
    fs::remove_file(dir.file("a")).expect("remove");
    let done = run(&mut ring, Op::Open { path: path(), how });
    assert_eq!((code(&done), done.opened.is_none()), (Some(libc::ENOENT), true));
}

fn a_thousand_operations_pass_through_a_ring_of_eight(backend: Backend) {
    let mut ring = ring(backend);
    let dir = TestDir::new();
    let file = shared(&dir.file("a"), Access::WriteDirect, Existence::Either);
    zero_fill(&file, 1000 * BLOCK as u64, Duration::ZERO).expect("fill");
    for number in 0..1000u32 {
        let op = if number.is_multiple_of(2) {
            poll_ready()
        } else {
            let from = filled(BLOCK, number as u8);
            Op::Write { file: Arc::clone(&file), at: u64::from(number) * BLOCK as u64, from }
        };
        ring.submit(op, number);
    }
    ring.flush().expect("flush");
    assert_eq!(ring.in_flight(), 1000);
    let mut seen = [false; 1000];
    for _ in 0..1000 {
        let done = next(&mut ring);
        let expected =
            if done.payload.is_multiple_of(2) { libc::POLLOUT as u32 } else { BLOCK as u32 };
        assert_eq!(done.result.expect("fine"), expected);
        assert!(!std::mem::replace(&mut seen[done.payload as usize], true), "twice");
    }
    assert_eq!(ring.in_flight(), 0);
    let bytes = fs::read(dir.file("a")).expect("read");
    for (number, block) in bytes.chunks(BLOCK).enumerate().skip(1).step_by(2) {
        assert!(block.iter().all(|byte| *byte == number as u8), "block {number}");
    }
}

fn completions_not_taken_are_kept(backend: Backend) {
    let mut ring = ring(backend);
    for _ in 0..3 {
        ring.submit(poll_ready(), ());
    }
    ring.wait(None).expect("wait");
    while ring.completions().next().is_none() {}
    assert_eq!(ring.in_flight(), 2);
    while ring.in_flight() > 0 {
        ring.wait(None).expect("returns at once: something is finished");
        ring.completions().for_each(drop);
    }
    ring.wait(None).expect("returns at once: nothing to wait for");
}

fn what_is_finished_keeps_a_wait_from_sleeping(backend: Backend) {
    let mut ring = ring(backend);
    let (ours, _theirs) = UnixStream::pair().expect("pair");
    ring.submit(Op::Poll { fd: Arc::new(ours.into()), until: Readiness::Readable }, ());
    ring.submit(poll_ready(), ());
    ring.submit(poll_ready(), ());
    next(&mut ring);
    ring.completions().take(0).for_each(drop);
    let deadline = Instant::now() + 60 * SECOND;
    ring.wait(Some(60 * SECOND)).expect("wait");
    assert!(Instant::now() < deadline, "it slept until its timeout");
}

fn a_loop_that_never_waits_gets_every_completion(backend: Backend) {
    let mut ring = ring(backend);
    let dir = TestDir::new();
    let file = shared(&dir.file("a"), Access::WriteDirect, Existence::Either);
    for number in 0..100 {
        let from = filled(BLOCK, 0);
        let at = number * BLOCK as u64;
        ring.submit(Op::Write { file: Arc::clone(&file), at, from }, ());
        ring.submit(poll_ready(), ());
    }
    ring.flush().expect("flush");
    let deadline = Instant::now() + 10 * SECOND;
    while ring.in_flight() > 0 {
        ring.completions().for_each(|done| assert!(done.result.is_ok()));
        assert!(Instant::now() < deadline, "{} never came", ring.in_flight());
    }
}

fn waiting_ends_after_its_time(backend: Backend) {
    let mut ring = ring(backend);
    let (ours, _theirs) = UnixStream::pair().expect("pair");
    ring.submit(Op::Poll { fd: Arc::new(ours.into()), until: Readiness::Readable }, ());
    let start = Instant::now();
    ring.wait(Some(Duration::from_millis(30))).expect("wait");
    assert!(start.elapsed().as_millis() >= 30, "{:?}", start.elapsed());
    assert_eq!((ring.completions().count(), ring.in_flight()), (0, 1));
}

fn a_poll_completes_when_another_thread_makes_it_ready(backend: Backend) {
    let mut ring = ring(backend);
    let wake = EventFd::new().expect("eventfd");
    let notifier = wake.clone();
    ring.submit(Op::Poll { fd: wake.descriptor(), until: Readiness::Readable }, ());
    ring.flush().expect("flush");
    assert_eq!(ring.completions().count(), 0);
    let other = thread::spawn(move || {
        thread::sleep(Duration::from_millis(20));
        notifier.notify()
    });
    ring.wait(None).expect("wait");
    let done = next(&mut ring);
    assert_eq!(done.result.expect("ready") & libc::POLLIN as u32, libc::POLLIN as u32);
    assert_eq!(wake.drain().expect("drain"), 1);
    other.join().expect("no panic").expect("notify");

    let (ours, theirs) = UnixStream::pair().expect("pair");
    let fd: SharedFd = Arc::new(ours.into());
    let done = run(&mut ring, Op::Poll { fd: Arc::clone(&fd), until: Readiness::Writable });
    assert_eq!(done.result.expect("ready"), libc::POLLOUT as u32);
    drop(theirs);
    let done = run(&mut ring, Op::Poll { fd, until: Readiness::Readable });
    assert_ne!(done.result.expect("ready") & libc::POLLHUP as u32, 0);
}

fn each_write_to_a_watched_eventfd_ends_one_wait(backend: Backend) {
    let (mut ring, wake) = (ring::<()>(backend), EventFd::new().expect("eventfd"));
    ring.watch(wake.descriptor()).expect("watched");
    let fd = EventFd::new().expect("eventfd").descriptor();
    ring.submit(Op::Poll { fd, until: Readiness::Readable }, ());
    let is_woken = |ring: &mut Ring<()>| {
        ring.flush().expect("flush");
        ring.completions().for_each(drop);
        match &ring.0 {
            Inner::Uring(uring) => uring.watch.as_ref().is_some_and(|watch| watch.is_woken),
            Inner::Epoll(epoll) => epoll.is_woken,
        }
    };
    // 100 polls overflow the completion queue, which may end the multishot poll.
    for others in [0, 0, 100, 0, 0] {
        assert!(!is_woken(&mut ring), "{others}: nothing was written");
        (0..others).for_each(|_| ring.submit(poll_ready(), ()));
        ring.flush().expect("flush");
        wake.notify().expect("notify");
        assert!(is_woken(&mut ring), "{others}: taking completions keeps the wake-up");
        // A renewed poll completes once at its start.
        while is_woken(&mut ring) {
            ring.wait(None).expect("wait");
        }
    }
    let other = thread::spawn(move || wake.notify());
    ring.wait(None).expect("wait");
    other.join().expect("no panic").expect("notify");
}

fn a_peer_that_hangs_up_is_noticed_behind_what_it_has_sent(backend: Backend) {
    let mut ring = ring(backend);
    let (ours, mut theirs) = UnixStream::pair().expect("pair");
    ring.submit(Op::Poll { fd: Arc::new(ours.into()), until: Readiness::HungUp }, ());
    theirs.write_all(b"unread").expect("write");
    ring.wait(Some(Duration::from_millis(20))).expect("wait");
    assert_eq!(ring.completions().count(), 0, "bytes are no reason");
    drop(theirs);
    assert_ne!(next(&mut ring).result.expect("ready") & libc::POLLRDHUP as u32, 0);
}

/// Tells, by its count, when a payload is dropped.
fn payloads(count: usize) -> (Rc<()>, Vec<Rc<()>>) {
    let original = Rc::new(());
    let copies = vec![Rc::clone(&original); count];
    (original, copies)
}

fn a_dropped_ring_waits_for_reads_in_flight(backend: Backend) {
    let dir = TestDir::new();
    let file = shared(&dir.file("a"), Access::WriteDirect, Existence::Either);
    zero_fill(&file, 32 << 20, Duration::ZERO).expect("fill");
    let (original, copies) = payloads(32);
    let mut ring = ring(backend);
    for (payload, number) in copies.into_iter().zip(0..) {
        let into = AlignedBuf::zeroed(1 << 20);
        let at = number << 20;
        ring.submit(Op::Read { file: Arc::clone(&file), at, into, len: 1 << 20 }, payload);
    }
    ring.flush().expect("flush");
    assert!(ring.in_flight() == 32 && Rc::strong_count(&original) == 33);
    drop(ring);
    assert_eq!((Rc::strong_count(&original), Arc::strong_count(&file)), (1, 1));
}

fn a_dropped_ring_cancels_what_would_never_end(backend: Backend) {
    let pipe = PipePair::new(65_536).expect("pipe");
    let (stuck, _reader) = UnixStream::pair().expect("pair");
    let stuck: SharedFd = Arc::new(stuck.into());
    let (original, mut copies) = payloads(3);
    let mut ring = ring(backend);
    let mut submit = |op| ring.submit(op, copies.pop().expect("three"));
    submit(Op::Poll { fd: pipe.read_end(), until: Readiness::Readable });
    let read_end = Arc::clone(&stuck);
    submit(Op::Read { file: read_end, at: 0, into: AlignedBuf::zeroed(BLOCK), len: BLOCK });
    ring.flush().expect("flush");
    ring.submit(poll_ready(), copies.pop().expect("never handed to the kernel"));
    drop(ring);
    // A ring that gives up waiting leaks its operations, and these counts stay above 1.
    assert_eq!((Rc::strong_count(&original), Arc::strong_count(&stuck)), (1, 1));
    write(pipe.write_end().as_fd(), b"x").expect("nobody minds");
}

fn what_was_never_flushed_never_happens(backend: Backend) {
    let mut ring = ring(backend);
    let pipe = PipePair::new(65_536).expect("pipe");
    let from = filled(BLOCK, 1);
    ring.submit(Op::Write { file: pipe.write_end(), at: 0, from }, ());
    drop(ring);
    assert_eq!(pipe.held().expect("held"), 0);
    assert_eq!(Arc::strong_count(&pipe.write_end()), 2, "the pipe's own and this one");
}

/// Some bytes that repeat at no power of two.
fn pattern(len: usize) -> Vec<u8> {
    (0..len).map(|position| (position % 251) as u8).collect()
}

fn tcp_pair() -> (OwnedFd, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("bind");
    let client = TcpStream::connect(listener.local_addr().expect("address")).expect("connect");
    let (server, _) = listener.accept().expect("accept");
    server.set_nonblocking(true).expect("non-blocking");
    (server.into(), client)
}

/// Moves a file to a socket as a driver would: fill, from the page cache every other time, drain,
/// poll when blocked.
fn splice_all(ring: &mut Ring<()>, file: &SharedFd, socket: &SharedFd, pipe: &PipePair) -> u64 {
    let (mut read, mut sent, mut blocked) = (0, 0, 0);
    loop {
        let len = pipe.capacity() as u32;
        let write_end = pipe.write_end();
        let filled = if (read / u64::from(len)).is_multiple_of(2) {
            run(ring, Op::SpliceIn { file: Arc::clone(file), at: read, pipe: write_end, len })
                .result
        } else {
            splice::fill(file, read, pipe, len as usize).map(|count| count as u32)
        };
        match Progress::from(filled) {
            Progress::Moved(count) => read += u64::from(count.get()),
            Progress::Ended => break,
            other => panic!("filling: {other:?}"),
        }
        while sent < read {
            let fd = Arc::clone(socket);
            let drained = splice::drain(pipe, socket, (read - sent) as usize, Rest::Follows);
            match Progress::from(drained.map(|count| count as u32)) {
                Progress::Moved(count) => sent += u64::from(count.get()),
                Progress::Blocked => {
                    blocked += 1;
                    let ready = run(ring, Op::Poll { fd, until: Readiness::Writable });
                    ready.result.expect("poll");
                }
                other => panic!("draining: {other:?}"),
            }
        }
    }
    assert_eq!(sent, read);
    blocked
}

fn a_megabyte_is_spliced_byte_for_byte_to_a_slow_reader(backend: Backend) {
    for access in [Access::Read, Access::ReadDirect] {
        let mut ring = ring(backend);
        let dir = TestDir::new();
        let bytes = pattern(1 << 20);
        fs::write(dir.file("a"), &bytes).expect("write");
        let file = shared(&dir.file("a"), access, Existence::Present);
        let (socket, mut reader) = tcp_pair();
        sockopt::set_socket_send_buffer_size(&socket, 16_384).expect("a small buffer");
        sockopt::set_socket_recv_buffer_size(&reader, 16_384).expect("a small buffer");
        let received = thread::spawn(move || {
            thread::sleep(Duration::from_millis(50));
            let mut received = Vec::new();
            reader.read_to_end(&mut received).map(|_| received)
        });
        let pipe = PipePair::new(256 << 10).expect("pipe");
        let socket: SharedFd = Arc::new(socket);
        let blocked = splice_all(&mut ring, &file, &socket, &pipe);
        assert!(blocked > 0, "the reader was meant to be slow");
        drop(socket);
        let received = received.join().expect("no panic").expect("read");
        assert!(received == bytes, "{} bytes differ", received.len());
    }
}

fn a_full_pipe_blocks_nothing(backend: Backend) {
    let mut ring = ring(backend);
    let dir = TestDir::new();
    fs::write(dir.file("a"), pattern(1 << 20)).expect("write");
    let file = shared(&dir.file("a"), Access::Read, Existence::Present);
    let (_reader, writer) = io::pipe().expect("a blocking one");
    let writer: SharedFd = Arc::new(writer.into());
    let len = 1 << 20;
    let mut fill = || {
        let (file, pipe) = (Arc::clone(&file), Arc::clone(&writer));
        Progress::from(run(&mut ring, Op::SpliceIn { file, at: 0, pipe, len }).result)
    };
    assert!(matches!(fill(), Progress::Moved(count) if count.get() == 65_536));
    assert!(matches!(fill(), Progress::Blocked));
}

#[test]
fn workers_are_limited_and_placed() {
    let mut ring = ring::<()>(Backend::IoUring);
    ring.limit_workers(WorkerLimits { bounded: 2, unbounded: 4 }).expect("limits");
    let mut present = [0, 0];
    ring.uring().uring.submitter().register_iowq_max_workers(&mut present).expect("zeros only ask");
    assert_eq!(present, [2, 4]);
    ring.place_workers(&crate::cpu::allowed_cores().expect("cores")).expect("placed");
    let impossible = ring.place_workers(&[CoreId(1024)]).map_err(|e| e.kind());
    assert_eq!(impossible, Err(io::ErrorKind::InvalidInput));
}

fn a_lock_lasts_as_long_as_the_ring_that_holds_it(backend: Backend) {
    let dir = TestDir::new();
    let ours = open(&dir.file("lock"), Access::Write, Existence::Either).expect("open");
    let theirs = open(&dir.file("lock"), Access::Write, Existence::Present).expect("open");
    let once = Patience { tries: 1, pause: Duration::ZERO };
    let patient = Patience { tries: 500, pause: Duration::from_millis(10) };
    lock_exclusive(&ours, once).expect("free");
    let mut ring = ring::<()>(backend);
    ring.hold(&ours).expect("held");
    ring.hold(&ours).expect_err("once for each ring");
    drop(ours);
    assert!(matches!(lock_exclusive(&theirs, once), Err(LockError::Held { .. })));
    drop(ring);
    // A process being started by a test beside this one holds copies for a moment.
    lock_exclusive(&theirs, patient).expect("free");
}

fn polls_of_one_socket_complete_separately_and_are_cancelled_together(backend: Backend) {
    let mut ring = ring(backend);
    let (ours, mut theirs) = UnixStream::pair().expect("pair");
    let fd: SharedFd = Arc::new(ours.into());
    let poll = |until| Op::Poll { fd: fd.clone(), until };
    ring.submit(poll(Readiness::HungUp), "hung up");
    ring.submit(poll(Readiness::Readable), "readable");
    ring.submit(poll(Readiness::Writable), "writable");
    assert_eq!(next(&mut ring).payload, "writable");
    theirs.write_all(b"unread").expect("write");
    assert_eq!(next(&mut ring).payload, "readable");
    ring.submit(poll(Readiness::Readable), "still readable");
    assert_eq!(next(&mut ring).payload, "still readable");
    ring.submit(poll(Readiness::HungUp), "hung up");
    ring.submit(Op::Cancel { fd: fd.clone() }, "cancel");
    for _ in 0..3 {
        let done = next(&mut ring);
        match done.payload {
            "cancel" => assert_eq!(done.result.ok(), Some(2)),
            _ => assert_eq!(code(&done), Some(libc::ECANCELED)),
        }
    }
    assert_eq!(Arc::strong_count(&fd), 1);
    drop(theirs);
    ring.wait(Some(Duration::from_millis(1))).expect("wait");
    ring.submit(poll(Readiness::HungUp), "after the cancel");
    assert_eq!((next(&mut ring).payload, ring.in_flight()), ("after the cancel", 0));
}

fn a_reused_descriptor_gets_no_event_of_its_former_socket(backend: Backend) {
    let mut ring = ring(backend);
    let [(former, former_peer), (new, mut peer)] = [(); 2].map(|()| UnixStream::pair().unwrap());
    let mut fd: SharedFd = Arc::new(former.try_clone().expect("dup").into());
    run(&mut ring, Op::Poll { fd: fd.clone(), until: Readiness::Writable });
    rustix::io::dup2(new, Arc::get_mut(&mut fd).expect("released")).expect("dup2");
    ring.submit(Op::Poll { fd, until: Readiness::Readable }, ());
    drop(former_peer);
    ring.wait(Some(Duration::from_millis(1))).expect("wait");
    assert_eq!(ring.completions().count(), 0);
    peer.write_all(b"x").expect("write");
    assert_eq!(next(&mut ring).result.ok(), Some(libc::POLLIN as u32));
}

fn no_wake_up_of_a_worker_is_lost(backend: Backend) {
    let (dir, mut ring) = (TestDir::new(), ring(backend));
    let file = shared(&dir.file("a"), Access::Write, Existence::Either);
    for round in 0..2_000 {
        for _ in 0..=round % 5 {
            ring.submit(Op::Write { file: file.clone(), at: 0, from: filled(BLOCK, 1) }, ());
        }
        while ring.in_flight() > 0 {
            ring.wait(None).expect("wait");
            ring.completions().for_each(|done| assert!(done.result.is_ok()));
        }
    }
}

#[test]
fn blocked_readers_delay_no_write_and_keep_the_lock_past_the_start_of_a_drop() {
    let (dir, mut ring) = (TestDir::new(), ring(Backend::Epoll));
    ring.limit_workers(WorkerLimits { bounded: 1, unbounded: 0 }).expect("limits");
    let lock = || open(&dir.file("lock"), Access::Write, Existence::Either).expect("open");
    let (ours, theirs, once) = (lock(), lock(), Patience { tries: 1, pause: Duration::ZERO });
    lock_exclusive(&ours, once).expect("free");
    ring.hold(ours).expect("held");
    // The open of a FIFO blocks until the FIFO has a writer.
    let fifo = dir.file("fifo");
    rustix::fs::mkfifoat(rustix::fs::CWD, &fifo, OpenHow::MODE).expect("a FIFO");
    let path = CString::new(fifo.as_os_str().as_bytes()).expect("a path");
    let how = OpenHow { access: Access::Read, existence: Existence::Present };
    ring.submit(Op::Open { path, how }, "open");
    let file = shared(&dir.file("a"), Access::WriteDurable, Existence::Either);
    let into = AlignedBuf::zeroed(BLOCK);
    ring.submit(Op::Read { file: file.clone(), at: 0, into, len: BLOCK }, "read");
    ring.submit(Op::Write { file, at: 0, from: filled(BLOCK, 1) }, "write");
    assert_eq!((next(&mut ring).payload, ring.in_flight()), ("write", 2));
    while matches!(&ring.0, Inner::Epoll(epoll) if epoll.workers.busy() == 0) {
        thread::yield_now();
    }
    let other = thread::spawn(move || {
        thread::sleep(Duration::from_millis(20));
        let is_held = lock_exclusive(&theirs, once).is_err();
        (is_held, shared(&fifo, Access::Write, Existence::Present))
    });
    drop(ring);
    assert!(other.join().expect("no panic").0);
}

macro_rules! on_both_backends {
    ($($test:ident,)*) => {
        mod on_io_uring {
            $(#[test] fn $test() { super::$test(super::Backend::IoUring) })*
        }
        mod on_epoll {
            $(#[test] fn $test() { super::$test(super::Backend::Epoll) })*
        }
    };
}

on_both_backends! {
    direct_writes_are_read_back_and_buffers_return,
    short_counts_are_passed_on,
    the_kernels_errors_surface,
    files_are_opened,
    a_thousand_operations_pass_through_a_ring_of_eight,
    completions_not_taken_are_kept,
    what_is_finished_keeps_a_wait_from_sleeping,
    a_loop_that_never_waits_gets_every_completion,
    waiting_ends_after_its_time,
    a_poll_completes_when_another_thread_makes_it_ready,
    each_write_to_a_watched_eventfd_ends_one_wait,
    a_peer_that_hangs_up_is_noticed_behind_what_it_has_sent,
    a_dropped_ring_waits_for_reads_in_flight,
    a_dropped_ring_cancels_what_would_never_end,
    what_was_never_flushed_never_happens,
    a_megabyte_is_spliced_byte_for_byte_to_a_slow_reader,
    a_full_pipe_blocks_nothing,
    a_lock_lasts_as_long_as_the_ring_that_holds_it,
    polls_of_one_socket_complete_separately_and_are_cancelled_together,
    a_reused_descriptor_gets_no_event_of_its_former_socket,
    no_wake_up_of_a_worker_is_lost,
}
