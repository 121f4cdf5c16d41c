//! Keeps io_uring writes on XFS away from kernel workers.
//!
//! A write updates the file's timestamps if the kernel's clock has ticked since the last one. ext4
//! does that while it submits the write. XFS returns EAGAIN instead, and io_uring repeats the write
//! on a worker thread: at fewer writes than ticks, every write.
//!
//! So the timestamps are updated first, by a buffered write from an invalid address, which fails
//! after that update and before it touches a page. `futimens` would make the next O_DSYNC write
//! flush XFS's log, and a direct write that fails is reported as a file system error to fanotify.
//! The update can wait for space in the log, as it can on ext4. If a kernel skips it, the write
//! merely takes the worker.

use std::fs::File;
use std::os::fd::{AsFd, AsRawFd};
use std::ptr;

use rustix::fs::fstatfs;
use rustix::time::{ClockId, Timespec, clock_gettime};

/// `XFS_SUPER_MAGIC`.
const XFS: u32 = 0x5846_5342;

/// Updates the timestamps of one file.
#[derive(Debug)]
pub struct Timestamp {
    buffered: File,
    /// The clock tick of the last update.
    updated: Timespec,
}

impl Timestamp {
    /// For an open file. `None` if it is not on XFS, or cannot be opened again.
    #[must_use]
    pub fn of(file: impl AsFd) -> Option<Timestamp> {
        let is_xfs = fstatfs(&file).is_ok_and(|found| found.f_type as u32 == XFS);
        is_xfs.then(|| Timestamp::reopen(file))?
    }

    fn reopen(file: impl AsFd) -> Option<Timestamp> {
        let path = format!("/proc/self/fd/{}", file.as_fd().as_raw_fd());
        let buffered = File::options().write(true).open(path).ok()?;
        Some(Timestamp { buffered, updated: Timespec::default() })
    }

    /// Call this right before a write at position `at`. It makes one system call per clock tick,
    /// and changes no byte.
    pub fn update(&mut self, at: u64) {
        let tick = clock_gettime(ClockId::RealtimeCoarse);
        if tick == self.updated {
            return;
        }
        self.updated = tick;
        // SAFETY: the kernel validates the address, and would only read from it.
        unsafe { libc::pwrite(self.buffered.as_raw_fd(), ptr::null(), 1, at.cast_signed()) };
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::time::UNIX_EPOCH;

    use super::*;
    use crate::testdir::TestDir;

    #[test]
    fn an_update_changes_the_timestamp_and_no_byte() {
        let dir = TestDir::new();
        let path = dir.file("journal");
        fs::write(&path, b"commit").expect("written");
        let file = File::open(&path).expect("opened");
        file.set_modified(UNIX_EPOCH).expect("its owner");
        Timestamp::reopen(&file).expect("reopened").update(2);
        assert!(file.metadata().and_then(|it| it.modified()).expect("a time") > UNIX_EPOCH);
        assert_eq!(fs::read(&path).expect("read"), b"commit");
    }
}
