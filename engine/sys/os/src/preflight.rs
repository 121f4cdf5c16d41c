//! What stops a start: facts about this host, each with the numbers one needs to remove it.
//!
//! Nothing here is a guess from a version number. A ring is built, its operations are asked for,
//! and a block is written past the page cache in the very directory.

use std::fs;
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::path::{Path, PathBuf};

use io_uring::{IoUring, Probe, opcode};
use rustix::fs::OFlags;
use rustix::io::Errno;

use crate::aligned::{AlignedBuf, BLOCK};
use crate::cpu::{allowed_cores, pin_current_thread};
use crate::file::{self, Access, DirectAlignment, Existence, OpenHow};
use crate::process::{Allowance, Limit, may_lock_without_limit};
use crate::ring::{Backend, Ring};

/// One reason why a start would fail, or fail later.
#[derive(Debug)]
pub enum Obstacle {
    /// The kernel has no io_uring.
    IoUringMissing,
    /// The administrator has switched io_uring off for this process.
    IoUringDisabled {
        /// The value of `kernel.io_uring_disabled`: 1 for unprivileged processes, 2 for all.
        level: u8,
    },
    /// Something between us and the kernel refuses io_uring, as containers' seccomp profiles do.
    IoUringForbidden,
    /// The kernel knows io_uring but not the kinds of rings we use (Linux 6.1 does).
    IoUringTooOld,
    /// The kernel's io_uring lacks an operation.
    OperationMissing {
        /// Its name, as in `IORING_OP_SPLICE`.
        name: &'static str,
    },
    /// A ring can be made, but a system call that uses it is denied.
    IoUringCallDenied {
        /// Its name, as in `io_uring_enter`.
        call: &'static str,
        /// The kernel's answer.
        error: io::Error,
    },
    /// Threads cannot be pinned to cores.
    PinningDenied(io::Error),
    /// A ring cannot be made for another reason.
    IoUringFailed(io::Error),
    /// RLIMIT_MEMLOCK.
    LockedMemoryTooSmall {
        /// Bytes allowed, for all processes of the user together.
        limit: Allowance,
        /// Bytes needed by this one.
        needed: u64,
    },
    /// RLIMIT_NOFILE.
    OpenFilesTooFew {
        /// Descriptors allowed.
        limit: Allowance,
        /// Descriptors needed.
        needed: u64,
    },
    /// The directory's file system does not write past the page cache.
    DirectWritesRefused {
        /// Where.
        directory: PathBuf,
    },
    /// The directory's file system wants coarser blocks than we write.
    DirectWritesTooCoarse {
        /// Where.
        directory: PathBuf,
        /// What it asks for.
        alignment: DirectAlignment,
    },
    /// The directory cannot be written at all.
    DirectoryUnusable {
        /// Where.
        directory: PathBuf,
        /// Why: not there, not ours, full, broken.
        error: io::Error,
    },
}

/// The smallest RLIMIT_MEMLOCK with which a core's executor starts, in bytes.
const EXECUTOR_MEMLOCK: u64 = 512 * 1024;

/// The file that tests a directory. Each process has its own: `corelog doctor` may run during a
/// start.
fn test_file(directory: &Path) -> PathBuf {
    directory.join(format!(".direct-write-test-{}", std::process::id()))
}

/// The operations of [`Op`](crate::ring::Op), and cancelling.
const OPERATIONS: [(u8, &str); 7] = [
    (opcode::Write::CODE, "IORING_OP_WRITE"),
    (opcode::Writev::CODE, "IORING_OP_WRITEV"),
    (opcode::Read::CODE, "IORING_OP_READ"),
    (opcode::OpenAt::CODE, "IORING_OP_OPENAT"),
    (opcode::Splice::CODE, "IORING_OP_SPLICE"),
    (opcode::PollAdd::CODE, "IORING_OP_POLL_ADD"),
    (opcode::AsyncCancel::CODE, "IORING_OP_ASYNC_CANCEL"),
];

/// Everything in the way of a start that needs so many descriptors, on either backend.
#[must_use]
pub fn obstacles(open_files: u64) -> Vec<Obstacle> {
    // To the cores that the thread has already, which changes nothing.
    let pinned = allowed_cores().and_then(|cores| pin_current_thread(&cores));
    let mut found = Vec::from_iter(pinned.err().map(Obstacle::PinningDenied));
    found.extend(open_files_obstacle(open_files, Limit::OpenFiles.current()));
    found
}

/// Everything in the way of io_uring with so many bytes of locked memory.
#[must_use]
pub fn io_uring_obstacles(locked_memory: u64) -> Vec<Obstacle> {
    let (mut found, limit) = (ring_obstacles(), Limit::LockedMemory.current());
    found.extend(locked_memory_obstacle(locked_memory, limit, may_lock_without_limit()));
    found
}

fn ring_obstacles() -> Vec<Obstacle> {
    let built = Ring::<()>::new(Backend::IoUring, 8);
    if let Err(error) = built {
        let plain = if IoUring::new(8).is_ok() { PlainRing::Works } else { PlainRing::Refused };
        return vec![refusal(error, plain, disabled_level())];
    }
    match supported_operations() {
        Ok(probe) => missing_operations(|code| probe.is_supported(code)),
        Err(obstacle) => vec![obstacle],
    }
}

/// Makes each of io_uring's three system calls, since a seccomp filter may deny any one of them.
fn supported_operations() -> Result<Probe, Obstacle> {
    let failed = |call, error: io::Error| match error.raw_os_error() {
        Some(libc::EPERM | libc::EACCES | libc::ENOSYS) => {
            Obstacle::IoUringCallDenied { call, error }
        }
        _ => Obstacle::IoUringFailed(error),
    };
    let (ring, mut probe) = (IoUring::new(8).map_err(Obstacle::IoUringFailed)?, Probe::new());
    ring.submit().map_err(|error| failed("io_uring_enter", error))?;
    let registered = ring.submitter().register_probe(&mut probe);
    registered.map_err(|error| failed("io_uring_register", error))?;
    Ok(probe)
}

fn missing_operations(supported: impl Fn(u8) -> bool) -> Vec<Obstacle> {
    let missing = OPERATIONS.iter().filter(|(code, _)| !supported(*code));
    missing.map(|(_, name)| Obstacle::OperationMissing { name }).collect()
}

/// How a ring without any special wishes fares.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PlainRing {
    Works,
    Refused,
}

/// Why our rings were refused.
fn refusal(error: io::Error, plain: PlainRing, level: Option<u8>) -> Obstacle {
    match (error.raw_os_error(), plain, level) {
        (Some(libc::ENOSYS), _, _) => Obstacle::IoUringMissing,
        (Some(libc::EPERM), _, Some(level @ 1..)) => Obstacle::IoUringDisabled { level },
        (Some(libc::EPERM | libc::EACCES), _, _) => Obstacle::IoUringForbidden,
        (Some(libc::EINVAL), PlainRing::Works, _) => Obstacle::IoUringTooOld,
        _ => Obstacle::IoUringFailed(error),
    }
}

/// `kernel.io_uring_disabled`, where the kernel has it (Linux 6.6).
fn disabled_level() -> Option<u8> {
    fs::read_to_string("/proc/sys/kernel/io_uring_disabled").ok()?.trim().parse().ok()
}

/// The executor looks at the limit even where the kernel does not.
fn locked_memory_obstacle(needed: u64, limit: Allowance, exempt: bool) -> Option<Obstacle> {
    let needed = if exempt { EXECUTOR_MEMLOCK } else { needed.max(EXECUTOR_MEMLOCK) };
    (!limit.covers(needed)).then_some(Obstacle::LockedMemoryTooSmall { limit, needed })
}

fn open_files_obstacle(needed: u64, limit: Allowance) -> Option<Obstacle> {
    (!limit.covers(needed)).then_some(Obstacle::OpenFilesTooFew { limit, needed })
}

/// What keeps a directory from holding data.
#[must_use]
pub fn directory_obstacle(directory: &Path) -> Option<Obstacle> {
    let owned = || directory.to_path_buf();
    let unusable = |error| Some(Obstacle::DirectoryUnusable { directory: owned(), error });
    if let Err(error) = in_test_file(directory, Access::Write, |_| Ok(())) {
        return unusable(error);
    }
    let direct = in_test_file(directory, Access::WriteDirect, |file| {
        let alignment = file::direct_alignment(file)?;
        file::write_all_at(file, &AlignedBuf::zeroed(BLOCK), 0).map(|()| alignment)
    });
    match direct {
        Ok(None) => None,
        Ok(Some(alignment)) => alignment_obstacle(directory, alignment),
        Err(error) if is_refusal_of_direct_writes(&error) => {
            Some(Obstacle::DirectWritesRefused { directory: owned() })
        }
        Err(error) => unusable(error),
    }
}

/// Creates the test file, removes its name, and does something with it. It never opens an existing
/// file or link, since root may test a directory of another user.
fn in_test_file<T>(
    directory: &Path,
    access: Access,
    work: impl FnOnce(BorrowedFd<'_>) -> io::Result<T>,
) -> io::Result<T> {
    let path = test_file(directory);
    // A killed process with the same id may have left one.
    let _ = fs::remove_file(&path);
    let flags = OpenHow { access, existence: Existence::Either }.flags() | OFlags::EXCL;
    let opened = rustix::fs::open(&path, flags, OpenHow::MODE);
    // A refusal of O_DIRECT leaves the file too.
    let removed = fs::remove_file(&path);
    let file = opened?;
    removed.and_then(|()| work(file.as_fd()))
}

/// Zero is how a file system says that it will accept such writes and cache them all the same.
fn alignment_obstacle(directory: &Path, alignment: DirectAlignment) -> Option<Obstacle> {
    let directory = directory.to_path_buf();
    match alignment.memory.max(alignment.offset) {
        0 => Some(Obstacle::DirectWritesRefused { directory }),
        coarsest if coarsest as usize > BLOCK => {
            Some(Obstacle::DirectWritesTooCoarse { directory, alignment })
        }
        _ => None,
    }
}

fn is_refusal_of_direct_writes(error: &io::Error) -> bool {
    let refusals = [Errno::INVAL, Errno::OPNOTSUPP];
    refusals.iter().any(|errno| error.raw_os_error() == Some(errno.raw_os_error()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testdir::TestDir;

    #[test]
    fn a_usable_host_has_no_obstacles_and_keeps_no_traces() {
        let dir = TestDir::new();
        let mut found = obstacles(64);
        found.extend(io_uring_obstacles(1 << 20));
        found.extend(directory_obstacle(dir.path()));
        assert!(found.is_empty(), "{found:?}");
        assert!(file::names(dir.path()).expect("names").is_empty());
    }

    #[test]
    fn the_test_file_is_new_and_has_no_name() {
        let dir = TestDir::new();
        let other = dir.file("other");
        fs::write(&other, b"kept").expect("write");
        std::os::unix::fs::symlink(&other, test_file(dir.path())).expect("a link");
        assert!(directory_obstacle(dir.path()).is_none());
        assert_eq!(fs::read(&other).expect("read"), b"kept");
        let names = in_test_file(dir.path(), Access::Write, |_| file::names(dir.path()));
        assert_eq!(names.expect("names").len(), 1);
    }

    #[test]
    fn refusals_of_a_ring_are_told_apart() {
        use PlainRing::{Refused, Works};
        for (code, plain, level, expected) in [
            (libc::ENOSYS, Refused, None, "IoUringMissing"),
            (libc::EPERM, Refused, Some(2), "IoUringDisabled { level: 2 }"),
            (libc::EPERM, Refused, Some(1), "IoUringDisabled { level: 1 }"),
            (libc::EPERM, Refused, Some(0), "IoUringForbidden"),
            (libc::EPERM, Refused, None, "IoUringForbidden"),
            (libc::EINVAL, Works, Some(0), "IoUringTooOld"),
            (libc::EINVAL, Refused, Some(0), "IoUringFailed"),
            (libc::ENOMEM, Works, Some(0), "IoUringFailed"),
        ] {
            let found = refusal(io::Error::from_raw_os_error(code), plain, level);
            assert!(format!("{found:?}").starts_with(expected), "{code} {plain:?}: {found:?}");
        }
    }

    #[test]
    fn a_missing_operation_is_named() {
        let found = missing_operations(|code| code != opcode::Splice::CODE);
        assert!(
            matches!(&found[..], [Obstacle::OperationMissing { name: "IORING_OP_SPLICE" }]),
            "{found:?}"
        );
    }

    #[test]
    fn limits_are_obstacles_below_what_is_needed() {
        let mib = 1 << 20;
        let eight = Allowance::UpTo(8 * mib);
        let tiny = Allowance::UpTo(64 * 1024);
        for (needed, limit, exempt, expected) in [
            (8 * mib, eight, false, None),
            (9 * mib, eight, false, Some(9 * mib)),
            (9 * mib, eight, true, None),
            (9 * mib, Allowance::Unlimited, false, None),
            (0, tiny, false, Some(EXECUTOR_MEMLOCK)),
            (0, tiny, true, Some(EXECUTOR_MEMLOCK)),
        ] {
            let found = locked_memory_obstacle(needed, limit, exempt).map(|found| match found {
                Obstacle::LockedMemoryTooSmall { limit: named, needed } if named == limit => needed,
                other => panic!("{other:?}"),
            });
            assert_eq!(found, expected, "{needed} {limit:?} {exempt}");
        }
        assert!(open_files_obstacle(1024, Allowance::UpTo(1024)).is_none());
        assert!(matches!(
            open_files_obstacle(1025, Allowance::UpTo(1024)),
            Some(Obstacle::OpenFilesTooFew { needed: 1025, .. })
        ));
    }

    #[test]
    fn unusable_directories_are_named() {
        let dir = TestDir::new();
        let missing = dir.file("missing");
        let file = dir.file("file");
        fs::write(&file, b"").expect("write");
        // A file system that has files, but neither ours nor on a disk.
        let kernel = PathBuf::from("/proc");
        for path in [missing, file, kernel] {
            match directory_obstacle(&path) {
                Some(Obstacle::DirectoryUnusable { directory, .. }) => assert_eq!(directory, path),
                other => panic!("{other:?}"),
            }
        }
    }

    #[test]
    fn coarse_alignments_and_refusals_are_recognised() {
        for (memory, offset, expected) in [
            (4, 512, "None"),
            (4096, 4096, "None"),
            (4, 8192, "Some(DirectWritesTooCoarse"),
            (8192, 512, "Some(DirectWritesTooCoarse"),
            (0, 0, "Some(DirectWritesRefused"),
        ] {
            let found = alignment_obstacle(Path::new("/"), DirectAlignment { memory, offset });
            assert!(format!("{found:?}").starts_with(expected), "{memory} {offset}: {found:?}");
        }
        for (code, refused) in [(libc::EINVAL, true), (libc::EOPNOTSUPP, true), (libc::EIO, false)]
        {
            let error = io::Error::from_raw_os_error(code);
            assert_eq!(is_refusal_of_direct_writes(&error), refused);
        }
    }
}
