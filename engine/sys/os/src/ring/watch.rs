//! A multishot poll of an eventfd, which ends a ring's sleep.
//!
//! The poll is edge-triggered: each write completes it once more, so the eventfd is never read and
//! the poll is submitted only once. A wake-up costs the sleeper no system call of its own.

use std::os::fd::AsRawFd;

use io_uring::{cqueue, opcode, squeue, types};

use crate::SharedFd;

/// The user data of the poll. No operation in the table has it.
pub(super) const WATCH: u64 = u64::MAX - 1;

/// The eventfd that a ring watches.
pub(super) struct Watch {
    eventfd: SharedFd,
    /// Whether it was written since the last wait ended.
    pub(super) is_woken: bool,
}

impl Watch {
    pub(super) fn new(eventfd: SharedFd) -> Watch {
        Watch { eventfd, is_woken: false }
    }

    pub(super) fn entry(&self) -> squeue::Entry {
        let poll = opcode::PollAdd::new(types::Fd(self.eventfd.as_raw_fd()), libc::POLLIN as u32);
        poll.multi(true).build().user_data(WATCH)
    }

    /// Takes a completion of the poll. Returns a new poll if the kernel has ended this one, as it
    /// does when the completion queue overflows.
    pub(super) fn complete(&mut self, completion: &cqueue::Entry) -> Option<squeue::Entry> {
        self.is_woken = true;
        (!cqueue::more(completion.flags())).then(|| self.entry())
    }
}
