//! A ring of operations, on io_uring or epoll, that owns what it lends to the kernel.
//!
//! [`Ring::submit`] moves an [`Op`], with its buffers and descriptors, and a payload of the
//! caller's into the ring's table, and they come back together in a [`Completion`]. In between
//! nobody can touch or free them, whatever happens to the future that waits. A ring that is dropped
//! cancels what is in flight and waits for it first: to have it carried out, take its completions
//! before.
//!
//! Nothing reaches the kernel before [`Ring::flush`] or [`Ring::wait`]. A ring lives on the thread
//! that made it, which sleeps in [`Ring::wait`]; to be woken by others it [watches](Ring::watch) an
//! eventfd.

mod blocking;
mod epoll;
mod op;
mod polls;
mod table;
#[cfg(test)]
mod tests;
mod uring;
mod watch;
mod workers;

use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::time::Duration;

use crate::SharedFd;
use crate::cpu::{self, CoreId};
use epoll::Epoll;
pub use op::{Op, Readiness};
use uring::Uring;

/// The kernel interface of a ring. Both give an operation the same result and durability.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Backend {
    /// The faster one.
    IoUring,
    /// epoll for polls, and threads for file operations.
    Epoll,
}

impl Backend {
    /// Both.
    pub const ALL: [Backend; 2] = [Backend::IoUring, Backend::Epoll];

    /// The name in settings, logs and metrics.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Backend::IoUring => "io_uring",
            Backend::Epoll => "epoll",
        }
    }
}

/// What became of a submitted operation.
#[derive(Debug)]
pub struct Completion<T> {
    /// What came with the operation.
    pub payload: T,
    /// The operation, with its buffers.
    pub op: Op,
    /// The count, as the [`Op`] documents it, or the kernel's error.
    pub result: io::Result<u32>,
    /// The descriptor of a successful [`Op::Open`].
    pub opened: Option<OwnedFd>,
}

/// Limits on the kernel threads that carry out what would block. They hold for all rings of the
/// thread together. On epoll, their sum limits the threads for reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WorkerLimits {
    /// For work on regular files, whose duration is bounded.
    pub bounded: u32,
    /// For the rest: sockets and pipes, hence splicing.
    pub unbounded: u32,
}

/// A ring with its operations in flight; `T` is the caller's own per operation.
pub struct Ring<T>(Inner<T>);

#[allow(clippy::large_enum_variant, reason = "a thread has one ring")]
enum Inner<T> {
    Uring(Uring<T>),
    Epoll(Epoll<T>),
}

impl<T> Ring<T> {
    /// A ring for a thread that sleeps in [`Ring::wait`]. `entries` is the size of the submission
    /// queue; more may be in flight.
    ///
    /// # Errors
    /// ENOSYS, EPERM, ENOMEM or EINVAL when the kernel has no such ring for this process; see
    /// [`preflight`](crate::preflight).
    pub fn new(backend: Backend, entries: u32) -> io::Result<Ring<T>> {
        Ok(Ring(match backend {
            Backend::IoUring => Inner::Uring(Uring::new(entries)?),
            Backend::Epoll => Inner::Epoll(Epoll::new()?),
        }))
    }

    /// The backend of this ring.
    #[must_use]
    pub fn backend(&self) -> Backend {
        match &self.0 {
            Inner::Uring(_) => Backend::IoUring,
            Inner::Epoll(_) => Backend::Epoll,
        }
    }

    /// Takes an operation, to be handed to the kernel by the next [`Ring::flush`] or
    /// [`Ring::wait`]. Order among operations in flight is the kernel's choice.
    pub fn submit(&mut self, op: Op, payload: T) {
        match &mut self.0 {
            Inner::Uring(uring) => uring.submit(op, payload),
            Inner::Epoll(epoll) => epoll.submit(op, payload),
        }
    }

    /// From now on a write to this eventfd ends the current [`Ring::wait`], or else the next one.
    /// It yields no completion, and the eventfd need not be read.
    ///
    /// # Errors
    /// Those of `epoll_ctl`.
    ///
    /// # Panics
    /// If the ring watches one already.
    pub fn watch(&mut self, eventfd: SharedFd) -> io::Result<()> {
        match &mut self.0 {
            Inner::Uring(uring) => uring.watch(eventfd),
            Inner::Epoll(epoll) => epoll.watch(eventfd)?,
        }
        Ok(())
    }

    /// Hands what is queued to the kernel; a system call only if there is something.
    ///
    /// When the kernel is short of resources the rest stays queued until the next call: call again
    /// after completions.
    ///
    /// # Errors
    /// When the kernel refuses and nothing in flight will free resources.
    pub fn flush(&mut self) -> io::Result<()> {
        match &mut self.0 {
            Inner::Uring(uring) => uring.flush()?,
            Inner::Epoll(epoll) => epoll.flush(),
        }
        Ok(())
    }

    /// Flushes, then sleeps until an operation has completed or the time is over; without a time
    /// limit and with nothing in flight or watched it returns at once. It may end early: by a
    /// signal, or when a cancellation has been dealt with.
    ///
    /// # Errors
    /// As [`Ring::flush`].
    pub fn wait(&mut self, limit: Option<Duration>) -> io::Result<()> {
        match &mut self.0 {
            Inner::Uring(uring) => uring.wait(limit),
            Inner::Epoll(epoll) => epoll.wait(limit),
        }
    }

    /// What has completed. What is not taken is kept for the next call. io_uring enters the kernel
    /// only when the kernel keeps completions back; epoll does so if polls are pending.
    pub fn completions(&mut self) -> impl Iterator<Item = Completion<T>> + '_ {
        match &mut self.0 {
            Inner::Uring(uring) => uring.reap(),
            Inner::Epoll(epoll) => epoll.reap(),
        }
        std::iter::from_fn(|| match &mut self.0 {
            Inner::Uring(uring) => uring.next_completion(),
            Inner::Epoll(epoll) => epoll.finished.pop_front(),
        })
    }

    /// How often no worker could be created. Without any worker, the ring's own thread blocks.
    #[must_use]
    pub fn worker_failures(&self) -> u64 {
        match &self.0 {
            Inner::Uring(uring) => uring.worker_failures(),
            Inner::Epoll(epoll) => epoll.workers.failures(),
        }
    }

    /// Limits the worker threads for this thread's rings.
    ///
    /// # Errors
    /// What the kernel says.
    pub fn limit_workers(&self, limits: WorkerLimits) -> io::Result<()> {
        match &self.0 {
            Inner::Uring(uring) => uring.limit_workers(limits)?,
            Inner::Epoll(epoll) => {
                epoll.workers.limit_readers((limits.bounded + limits.unbounded) as usize)
            }
        }
        Ok(())
    }

    /// Keeps an open file open for as long as the kernel works for this ring, also after the
    /// process has been killed: a lock on it ends only when nothing that was submitted is in flight
    /// any more. Once for each ring.
    ///
    /// # Errors
    /// What the kernel says.
    pub fn hold(&mut self, file: impl AsFd) -> io::Result<()> {
        match &mut self.0 {
            Inner::Uring(uring) => uring.hold(file),
            Inner::Epoll(epoll) => epoll.workers.hold(file.as_fd().try_clone_to_owned()?),
        }
    }

    /// Says on which cores the worker threads of this thread's rings may run.
    ///
    /// # Errors
    /// InvalidInput for a core number out of range, or what the kernel says.
    pub fn place_workers(&self, cores: &[CoreId]) -> io::Result<()> {
        match &self.0 {
            Inner::Uring(uring) => uring.place_workers(cores),
            Inner::Epoll(epoll) => cpu::kernel_mask(cores).map(|_| epoll.workers.place(cores)),
        }
    }
}
