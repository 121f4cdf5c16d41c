//! The polls of a ring on epoll.
//!
//! A descriptor is armed once (EPOLLONESHOT) for the union of its polls, which keep it open.
//! Without a poll it is disarmed and reports nothing, so it may be closed and its number reused.

use std::collections::{HashMap, VecDeque};
use std::io;
use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::ptr;
use std::time::Duration;

use rustix::event::epoll::{self, CreateFlags, Event, EventData, EventFlags};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;

use super::{Completion, Op, Readiness};
use crate::SharedFd;

/// Events of one system call. The kernel rotates its ready list, so the rest come first next time.
const EVENTS: usize = 256;

/// The event data of the eventfds. A polled descriptor has its number.
const WATCHED: u64 = u64::MAX;
const WORKERS: u64 = u64::MAX - 1;

type Finished<T> = VecDeque<Completion<T>>;

struct Poll<T> {
    fd: SharedFd,
    until: Readiness,
    payload: T,
}

impl<T> Poll<T> {
    /// The events that complete this poll. They have the bits of `poll(2)`.
    fn events(&self) -> EventFlags {
        let wanted = match self.until {
            Readiness::Readable => EventFlags::IN,
            Readiness::Writable => EventFlags::OUT,
            Readiness::HungUp => EventFlags::RDHUP,
        };
        wanted | EventFlags::ERR | EventFlags::HUP
    }

    fn complete(self, result: io::Result<u32>) -> Completion<T> {
        let Poll { fd, until, payload } = self;
        Completion { payload, op: Op::Poll { fd, until }, result, opened: None }
    }
}

/// An epoll instance and its pending polls.
pub(super) struct Polls<T> {
    epoll: OwnedFd,
    /// No list is empty.
    pending: HashMap<RawFd, Vec<Poll<T>>>,
    events: Vec<Event>,
    /// `epoll_pwait2` needs Linux 5.11, and a seccomp profile that knows the call.
    has_pwait2: bool,
}

impl<T> Polls<T> {
    /// Each write to the eventfd of the `workers` ends a wait.
    pub(super) fn new(workers: &SharedFd) -> io::Result<Polls<T>> {
        let polls = Polls {
            epoll: epoll::create(CreateFlags::CLOEXEC)?,
            pending: HashMap::new(),
            events: vec![Event { flags: EventFlags::empty(), data: EventData::new_u64(0) }; EVENTS],
            has_pwait2: true,
        };
        polls.add_eventfd(workers, WORKERS)?;
        Ok(polls)
    }

    pub(super) fn watch(&self, eventfd: &SharedFd) -> io::Result<()> {
        self.add_eventfd(eventfd, WATCHED)
    }

    /// Edge-triggered, so that the eventfd is never read.
    fn add_eventfd(&self, eventfd: &SharedFd, data: u64) -> io::Result<()> {
        let flags = EventFlags::IN | EventFlags::ET;
        Ok(epoll::add(&self.epoll, eventfd, EventData::new_u64(data), flags)?)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.pending.is_empty()
    }

    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.pending.values().map(Vec::len).sum()
    }

    pub(super) fn add(&mut self, fd: SharedFd, until: Readiness, payload: T, to: &mut Finished<T>) {
        let number = fd.as_raw_fd();
        self.pending.entry(number).or_default().push(Poll { fd, until, payload });
        self.arm(number, to);
    }

    /// Deregisters a descriptor and fails its polls. Returns their number.
    pub(super) fn fail(&mut self, fd: &SharedFd, error: Errno, to: &mut Finished<T>) -> u32 {
        // ENOENT, if the descriptor was never polled.
        let _ = epoll::delete(&self.epoll, fd);
        let polls = self.pending.remove(&fd.as_raw_fd()).unwrap_or_default();
        let count = polls.len() as u32;
        to.extend(polls.into_iter().map(|poll| poll.complete(Err(error.into()))));
        count
    }

    fn arm(&mut self, number: RawFd, to: &mut Finished<T>) {
        let polls = &self.pending[&number];
        let flags = polls.iter().fold(EventFlags::ONESHOT, |all, poll| all | poll.events());
        let (fd, data) = (&polls[0].fd, EventData::new_u64(number as u64));
        let armed = match epoll::modify(&self.epoll, fd, data, flags) {
            Err(Errno::NOENT) => epoll::add(&self.epoll, fd, data, flags),
            modified => modified,
        };
        if let Err(error) = armed {
            let fd = fd.clone();
            self.fail(&fd, error, to);
        }
    }

    /// Waits for events and completes their polls. Returns whether the watched eventfd was written.
    pub(super) fn wait(
        &mut self,
        limit: Option<Duration>,
        to: &mut Finished<T>,
    ) -> io::Result<bool> {
        let count = match self.fetch(limit) {
            Err(Errno::INTR) => 0,
            fetched => fetched?,
        };
        let mut is_woken = false;
        for index in 0..count {
            let Event { flags, data } = self.events[index];
            match data.u64() {
                WATCHED => is_woken = true,
                WORKERS => {}
                number => self.on_ready(number as RawFd, flags, to),
            }
        }
        Ok(is_woken)
    }

    fn on_ready(&mut self, number: RawFd, flags: EventFlags, to: &mut Finished<T>) {
        let polls = self.pending.get_mut(&number).expect("an armed descriptor has a poll");
        for poll in polls.extract_if(.., |poll| poll.events().intersects(flags)) {
            let bits = (poll.events() & flags).bits();
            to.push_back(poll.complete(Ok(bits)));
        }
        if polls.is_empty() {
            self.pending.remove(&number);
        } else {
            self.arm(number, to);
        }
    }

    /// `epoll_wait` counts in milliseconds, so it gets no limit but zero.
    fn fetch(&mut self, limit: Option<Duration>) -> rustix::io::Result<usize> {
        let Some(limit) = limit.and_then(|limit| Timespec::try_from(limit).ok()) else {
            return epoll::wait(&self.epoll, &mut self.events[..], None);
        };
        let zero = Timespec::default();
        if limit != zero {
            if self.has_pwait2 {
                match self.pwait2(&limit) {
                    Err(Errno::NOSYS | Errno::PERM | Errno::ACCESS) => self.has_pwait2 = false,
                    fetched => return fetched,
                }
            }
            poll(&mut [PollFd::new(&self.epoll, PollFlags::IN)], Some(&limit))?;
        }
        epoll::wait(&self.epoll, &mut self.events[..], Some(&zero))
    }

    fn pwait2(&mut self, limit: &Timespec) -> rustix::io::Result<usize> {
        let (epoll, events) = (self.epoll.as_raw_fd(), self.events.as_mut_ptr());
        let (limit, no_mask) = (ptr::from_ref(limit), ptr::null::<libc::sigset_t>());
        // SAFETY: `Event` and `Timespec` have the kernel's layout. The kernel writes at most
        // `EVENTS` events, which is the length of the vector, and keeps no pointer.
        let count = unsafe {
            libc::syscall(libc::SYS_epoll_pwait2, epoll, events, EVENTS, limit, no_mask, 0usize)
        };
        usize::try_from(count)
            .map_err(|_| Errno::from_io_error(&io::Error::last_os_error()).unwrap_or(Errno::IO))
    }
}
