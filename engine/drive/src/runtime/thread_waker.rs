//! Wakes a thread that sleeps in its ring, by an eventfd that the ring watches.
//!
//! Before it sleeps, a thread marks itself as sleeping and looks at its queues once more. Who adds
//! to a queue calls [`ThreadWaker::wake`] afterwards. That costs a system call only if the thread
//! is marked, and so at most one for each sleep.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering, fence};

use corelog_os::SharedFd;
use corelog_os::event::EventFd;

/// Wakes one thread.
#[derive(Debug)]
pub(crate) struct ThreadWaker {
    sleeping: AtomicBool,
    eventfd: EventFd,
}

impl ThreadWaker {
    /// For a thread that is awake.
    ///
    /// # Errors
    /// When descriptors run out.
    pub(crate) fn new() -> io::Result<ThreadWaker> {
        Ok(ThreadWaker { sleeping: AtomicBool::new(false), eventfd: EventFd::new()? })
    }

    /// The eventfd, for the thread's ring to watch. A wake writes to it.
    pub(crate) fn descriptor(&self) -> SharedFd {
        self.eventfd.descriptor()
    }

    /// Marks the thread as sleeping. It must look at its queues once more before it sleeps.
    pub(crate) fn prepare_sleep(&self) {
        self.sleeping.store(true, Ordering::SeqCst);
        // Pairs with the fence in `wake`: either the thread sees what was queued before the wake,
        // or the wake sees the mark.
        fence(Ordering::SeqCst);
    }

    /// The thread is awake again.
    pub(crate) fn end_sleep(&self) {
        self.sleeping.store(false, Ordering::Relaxed);
    }

    /// Wakes the thread if it sleeps, or is about to. Returns whether it did.
    pub(crate) fn wake(&self) -> bool {
        fence(Ordering::SeqCst);
        let sleeps =
            self.sleeping.load(Ordering::Relaxed) && self.sleeping.swap(false, Ordering::SeqCst);
        if sleeps {
            // An eventfd that cannot be written to is full: as good as written to.
            let _ = self.eventfd.notify();
        }
        sleeps
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustix::event::{PollFd, PollFlags, poll};
    use rustix::time::Timespec;

    fn is_woken(waker: &ThreadWaker) -> bool {
        let descriptor = waker.descriptor();
        let mut fds = [PollFd::new(&*descriptor, PollFlags::IN)];
        poll(&mut fds, Some(&Timespec::default())).expect("poll") > 0
    }

    #[test]
    fn a_sleeping_thread_is_woken_once() {
        let waker = ThreadWaker::new().expect("eventfd");
        waker.wake();
        assert!(!is_woken(&waker), "nobody sleeps");
        waker.prepare_sleep();
        assert!(!is_woken(&waker));
        waker.wake();
        waker.wake();
        assert!(is_woken(&waker));
        assert_eq!(waker.eventfd.drain().expect("read"), 1);
        waker.wake();
        assert!(!is_woken(&waker), "the mark is gone");
        waker.prepare_sleep();
        waker.end_sleep();
        waker.wake();
        assert!(!is_woken(&waker), "the thread is awake");
    }
}
