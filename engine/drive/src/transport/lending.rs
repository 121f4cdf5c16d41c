//! Sends from the tail without a copy: `vmsplice` lends a slab's pages to a pipe, and `splice`
//! moves them on to the socket.
//!
//! A socket keeps a whole huge page alive for any part of it, even after the slab has got new
//! pages. So the pages that sockets hold are counted, and beyond a limit responses are copied.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::io;
use std::os::fd::OwnedFd;
use std::rc::Rc;
use std::sync::{Arc, Once, Weak};

use corelog_core::id::Instant;
use corelog_mem::{HUGE_PAGE, is_worth_lending};
use corelog_os::net::{self, Rest, SendBuffer};
use corelog_os::splice::{self, PipePair};

use super::Transport;
use crate::clock::Clock;

/// Capacity of the pipes of all shards: half of what the bulk threads leave of the kernel's limit.
const ALL_PIPES_BYTES: usize = 8 << 20;

/// Capacity of one pipe, at least and at most.
const PIPE_BYTES: (usize, usize) = (64 << 10, 1 << 20);

/// A socket with less room is filled by a copy.
const MIN_ROOM_BYTES: usize = 32 << 10;

/// Milliseconds for which a shard copies after it got no pipe.
const PAUSE_MS: u64 = 10_000;

/// Milliseconds for which a connection copies after its socket took less than it had room for, as
/// with `tcp_notsent_lowat`. Each such send costs a pipe.
const BACKOFF_MS: u64 = 100;

const NEVER: Instant = Instant(u64::MAX);

/// What the connections of a shard share.
pub(crate) struct Lending {
    clock: Clock,
    /// It is empty between two sends.
    pipe: Cell<Option<PipePair>>,
    pipe_bytes: usize,
    paused_until: Cell<Instant>,
    /// Huge pages that sockets hold, and their limit.
    held: Cell<usize>,
    most: usize,
    sent: Cell<u64>,
}

impl Lending {
    /// For one of so many shards, whose sockets may hold `limit` bytes of pages.
    pub(crate) fn new(shards: usize, limit: u64, clock: Clock) -> Lending {
        let share = (ALL_PIPES_BYTES / shards).clamp(PIPE_BYTES.0, PIPE_BYTES.1);
        // Replacing small pages costs more than the copy.
        let has_huge_pages = corelog_os::memory::has_huge_pages(HUGE_PAGE);
        Lending {
            clock,
            pipe: Cell::new(None),
            pipe_bytes: 1 << share.ilog2(),
            paused_until: Cell::new(if has_huge_pages { Instant(0) } else { NEVER }),
            held: Cell::new(0),
            most: (limit / HUGE_PAGE as u64) as usize,
            sent: Cell::new(0),
        }
    }

    /// Bytes of the pages that sockets hold, and the limit.
    pub(crate) fn usage(&self) -> (u64, u64) {
        let bytes = |pages: usize| pages as u64 * HUGE_PAGE as u64;
        (bytes(self.held.get()), bytes(self.most))
    }

    /// Bytes that were sent without a copy.
    pub(crate) fn sent_bytes(&self) -> u64 {
        self.sent.get()
    }

    fn take_pipe(&self) -> Option<PipePair> {
        if let Some(pipe) = self.pipe.take() {
            return Some(pipe);
        }
        let pipe = PipePair::new(self.pipe_bytes).ok();
        let Some(pipe) = pipe.filter(|pipe| pipe.capacity() >= PIPE_BYTES.0) else {
            self.paused_until.set(self.clock.instant().plus_ms(PAUSE_MS));
            return None;
        };
        if let Err(error) = splice::check_lending(&pipe) {
            static LOGGED: Once = Once::new();
            LOGGED.call_once(|| {
                tracing::info!(%error, "vmsplice is unavailable, so recent records are copied");
            });
            self.paused_until.set(NEVER);
            return None;
        }
        Some(pipe)
    }
}

/// The huge pages that one socket may still hold.
#[derive(Default)]
struct HeldPages {
    /// The bytes that it was lent of each, oldest first, and their sum.
    lens: VecDeque<usize>,
    bytes: usize,
    /// The address behind the last of them.
    end: usize,
}

impl HeldPages {
    /// Returns the number of pages that this adds.
    fn add(&mut self, address: usize, len: usize) -> usize {
        let goes_on = address == self.end && !address.is_multiple_of(HUGE_PAGE);
        (self.bytes, self.end) = (self.bytes + len, address + len);
        if let Some(last) = self.lens.back_mut().filter(|_| goes_on) {
            *last += len;
            return 0;
        }
        self.lens.push_back(len);
        1
    }

    /// Removes the pages that cannot be among the last `queued` bytes, and returns their number.
    fn keep(&mut self, queued: usize) -> usize {
        let before = self.lens.len();
        while let Some(first) = self.lens.front().filter(|first| self.bytes - **first >= queued) {
            self.bytes -= first;
            self.lens.pop_front();
        }
        before - self.lens.len()
    }
}

/// What one connection was lent by a shard. It does not keep the socket open.
pub(crate) struct LentPages {
    shard: Rc<Lending>,
    /// Unset if the connection must copy.
    socket: Option<Weak<OwnedFd>>,
    pages: RefCell<HeldPages>,
    paused_until: Cell<Instant>,
}

impl LentPages {
    pub(crate) fn new(shard: Rc<Lending>, transport: &Transport) -> LentPages {
        let socket = transport.socket();
        // A local socket does not tell what it holds.
        let lends = !transport.is_encrypted() && net::is_tcp(socket);
        LentPages {
            shard,
            socket: lends.then(|| Arc::downgrade(socket)),
            pages: RefCell::default(),
            paused_until: Cell::default(),
        }
    }

    /// Whether to try [`send`](Self::send) for these bytes.
    pub(crate) fn suits(&self, bytes: &[u8]) -> bool {
        is_worth_lending(bytes)
            && self.socket.is_some()
            && self.shard.paused_until.get().max(self.paused_until.get())
                <= self.shard.clock.instant()
    }

    /// Sends the start of some bytes, and says how many. `None` if they are to be copied.
    pub(crate) fn send(&self, bytes: &[u8], rest: Rest) -> Option<io::Result<usize>> {
        let (shard, socket) = (&self.shard, self.socket.as_ref()?.upgrade()?);
        let SendBuffer { queued, limit } = net::send_buffer(&socket).ok()?;
        self.keep(queued);
        // The kernel also charges the buffer for its own records.
        let room = limit.saturating_sub(queued) / 16 * 15;
        if room < MIN_ROOM_BYTES || shard.held.get() >= shard.most {
            return None;
        }
        let pipe = shard.take_pipe()?;
        let len = splice::lend(&bytes[..bytes.len().min(room)], &pipe).ok()?;
        let rest = if len < bytes.len() { Rest::Follows } else { rest };
        let drained = splice::drain(&pipe, &socket, len, rest);
        if !drained.as_ref().is_ok_and(|count| *count == len) {
            self.paused_until.set(shard.clock.instant().plus_ms(BACKOFF_MS));
        }
        if let Ok(count @ 1..) = drained {
            let added = self.pages.borrow_mut().add(bytes.as_ptr().addr(), count);
            shard.held.update(|held| held + added);
            shard.sent.update(|sent| sent + count as u64);
            // Otherwise the pipe is closed with what the socket has left in it.
            shard.pipe.set((count == len).then_some(pipe));
        }
        Some(drained)
    }

    /// Counts anew, and says whether the socket still holds any page.
    pub(crate) fn are_held(&self) -> bool {
        if self.pages.borrow().lens.is_empty() {
            return false;
        }
        let socket = self.socket.as_ref().and_then(Weak::upgrade);
        let buffer = socket.and_then(|socket| net::send_buffer(socket).ok());
        self.keep(buffer.map_or(0, |buffer| buffer.queued));
        !self.pages.borrow().lens.is_empty()
    }

    /// Makes the socket drop what it has not sent when it is closed.
    pub(crate) fn drop_on_close(&self) {
        if let Some(socket) = self.socket.as_ref().and_then(Weak::upgrade) {
            // Otherwise the kernel's timeouts free the pages.
            let _ = net::reset_on_close(socket);
        }
    }

    fn keep(&self, queued: usize) {
        let freed = self.pages.borrow_mut().keep(queued);
        self.shard.held.update(|held| held - freed);
    }
}

impl Drop for LentPages {
    fn drop(&mut self) {
        self.keep(0);
    }
}

#[cfg(test)]
mod tests {
    use std::net::{Shutdown, TcpListener, TcpStream};

    use corelog_mem::{POOLED_BYTES, SlabWriter, mark_lent, use_pool};

    use super::*;

    /// A slab of the pool, whose thread may need a while for the first.
    fn pooled_slab() -> SlabWriter {
        use_pool("lending".into(), || {});
        for _ in 0..10_000 {
            let mut slab = SlabWriter::new(POOLED_BYTES);
            slab.append_zeros(POOLED_BYTES);
            if mark_lent(slab.bytes()) {
                return slab;
            }
            std::thread::sleep(std::time::Duration::from_millis(5));
        }
        panic!("the pool has no slab");
    }

    #[test]
    fn a_connection_copies_for_a_while_after_its_socket_left_bytes_in_the_pipe() {
        let (slab, clock) = (pooled_slab(), Clock::start());
        let shard = Rc::new(Lending::new(1, 1 << 30, clock));
        shard.paused_until.set(Instant(0));
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        // The connection that works comes second, since the other one must not pause it.
        for takes_all in [false, true] {
            let stream = TcpStream::connect(listener.local_addr().expect("an address"));
            let stream = stream.expect("it connects");
            rustix::net::sockopt::set_socket_send_buffer_size(&stream, 200 << 10).expect("set");
            if !takes_all {
                stream.shutdown(Shutdown::Write).expect("it is connected");
            }
            let transport = Transport::plain(stream.into());
            let (pages, before) = (LentPages::new(shard.clone(), &transport), clock.instant());
            let bytes = &slab.bytes()[..64 << 10];
            let Some(sent) = pages.send(bytes, Rest::None) else {
                return eprintln!("skipped: the kernel lends no pages");
            };
            assert_eq!(sent.ok(), takes_all.then_some(bytes.len()));
            let (suits, end) = (pages.suits(bytes), pages.paused_until.get());
            if takes_all {
                assert!(suits);
            } else {
                assert!((before.plus_ms(BACKOFF_MS)..NEVER).contains(&end));
                assert!(!suits || clock.instant() >= end);
                pages.paused_until.set(clock.instant());
                assert!(pages.suits(bytes));
            }
        }
    }

    #[test]
    fn a_page_counts_until_all_that_was_lent_of_it_has_left() {
        const PAGE: usize = HUGE_PAGE;
        let mut pages = HeldPages::default();
        // What is lent, the bytes that are queued afterwards, and the pages that are held.
        for row @ (lent, queued, held) in [
            (Some((PAGE + 5, 100)), 100, 1),
            (Some((PAGE + 105, 100)), 900, 1),
            (Some((2 * PAGE - 50, 50)), 250, 2),
            (Some((2 * PAGE, 10)), 260, 3),
            (None, 61, 3),
            (None, 60, 2),
            (None, 1, 1),
            (None, 0, 0),
            (Some((2 * PAGE + 10, 10)), 10, 1),
        ] {
            let before = pages.lens.len();
            let added = lent.map_or(0, |(address, len)| pages.add(address, len));
            assert_eq!(
                (before + added - pages.keep(queued), pages.lens.len()),
                (held, held),
                "{row:?}"
            );
        }
    }

    #[test]
    fn the_pipes_of_all_shards_fit_beside_those_for_files() {
        for (shards, kib) in [(1, 1024), (8, 1024), (12, 512), (64, 128), (256, 64)] {
            assert_eq!(Lending::new(shards, 0, Clock::start()).pipe_bytes, kib << 10, "{shards}");
        }
    }
}
