//! The operating system's errors as the core tells them apart.

use std::io::{self, ErrorKind};

use corelog_core::io::event::{Failure, Outcome};
use corelog_os::file::SyncFailed;

/// EIO, for what the kernel reports as success though it is none: a write that is not whole.
const EIO: i32 = 5;
const ENOENT: i32 = 2;
const ENOSPC: i32 = 28;
const EDQUOT: i32 = 122;

/// A full file system may still report so many free bytes.
const UNUSABLE_BYTES: u64 = 4 << 20;

/// Neither an error nor what was asked for.
pub(crate) const NOT_WHOLE: Failure = Failure::Io(EIO);

/// A file that was there is gone.
pub(crate) fn missing() -> io::Error {
    io::Error::from_raw_os_error(ENOENT)
}

/// A file is shorter than what was written to it.
pub(crate) fn short() -> io::Error {
    ErrorKind::UnexpectedEof.into()
}

pub(crate) fn failure(error: &io::Error) -> Failure {
    if let Some(SyncFailed(number)) = SyncFailed::of(error) {
        return Failure::Io(number);
    }
    match error.raw_os_error() {
        Some(ENOSPC | EDQUOT) => Failure::Full,
        Some(ENOENT) => Failure::Missing,
        Some(number) => Failure::Io(number),
        None if error.kind() == ErrorKind::UnexpectedEof => Failure::Short,
        None => NOT_WHOLE,
    }
}

/// What to report of something that only succeeds or fails.
pub(crate) fn outcome(result: io::Result<()>) -> Outcome {
    match result {
        Ok(()) => Outcome::Done,
        Err(error) => Outcome::Failed(failure(&error)),
    }
}

/// A failed sync is an I/O error even on a full disk: see [`SyncFailed`].
pub(crate) fn sync_outcome(result: &io::Result<u32>) -> Outcome {
    match result {
        Ok(_) => Outcome::Done,
        Err(error) => Outcome::Failed(Failure::Io(error.raw_os_error().unwrap_or(EIO))),
    }
}

/// Turns the short write of a commit into ENOSPC if the disk is full: btrfs writes the blocks that
/// fit, and reports no error.
pub(crate) fn explain_short(
    count: u32,
    len: usize,
    free: impl FnOnce() -> io::Result<u64>,
) -> io::Result<u32> {
    let is_full = |free: u64| free < len as u64 + UNUSABLE_BYTES;
    match (count as usize) < len && free().is_ok_and(is_full) {
        true => Err(io::Error::from_raw_os_error(ENOSPC)),
        false => Ok(count),
    }
}

/// Anything but a whole write of a commit is a failure.
pub(crate) fn journal_outcome(result: io::Result<u32>, len: usize) -> Outcome {
    match result {
        Ok(count) if count as usize == len => Outcome::Done,
        Ok(_) => Outcome::Failed(NOT_WHOLE),
        Err(error) => Outcome::Failed(failure(&error)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_short_commit_is_retried_only_on_a_full_disk() {
        for (count, free, expected) in
            [(8192, 0, None), (4096, 0, Some(Failure::Full)), (4096, 1 << 30, Some(NOT_WHOLE))]
        {
            let outcome = journal_outcome(explain_short(count, 8192, || Ok(free)), 8192);
            let found = if let Outcome::Failed(failure) = outcome { Some(failure) } else { None };
            assert_eq!(found, expected, "{count} bytes written, {free} free");
        }
    }

    #[test]
    fn errors_are_told_apart_as_the_core_does() {
        for (number, expected) in [
            (ENOSPC, Failure::Full),
            (EDQUOT, Failure::Full),
            (ENOENT, Failure::Missing),
            (13, Failure::Io(13)),
        ] {
            assert_eq!(failure(&io::Error::from_raw_os_error(number)), expected);
        }
        // What a sync could not write for lack of room is lost like anything else.
        assert_eq!(failure(&SyncFailed(ENOSPC).into()), Failure::Io(ENOSPC));
        assert_eq!(failure(&missing()), Failure::Missing);
        assert_eq!(failure(&short()), Failure::Short);
        assert_eq!(failure(&io::ErrorKind::WriteZero.into()), NOT_WHOLE);
    }
}
