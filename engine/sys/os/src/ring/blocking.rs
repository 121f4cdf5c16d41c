//! Performs an operation with a blocking system call: on epoll, or if io_uring has no worker.

use std::io::{self, IoSlice};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};

use rustix::io::{Errno, ReadWriteFlags, pread, pwrite, pwritev, pwritev2, retry_on_intr};
use rustix::pipe::{SpliceFlags, splice};

use super::{Completion, Op};
use crate::file::OpenHow;

/// Whether the kernel may need a worker for this operation.
pub(super) fn may_need_worker(op: &Op) -> bool {
    !matches!(op, Op::Poll { .. } | Op::Cancel { .. })
}

/// Returns the completion that the ring would have given. A failure or a short count is passed on,
/// never retried.
///
/// # Panics
/// Unless the operation [`may_need_worker`].
pub(super) fn perform<T>(mut op: Op, payload: T) -> Completion<T> {
    let mut opened = None;
    let result = call(&mut op, &mut opened).map_err(io::Error::from);
    // The kernel moves less than 2 GiB in one call.
    Completion { payload, op, result: result.map(|count| count as u32), opened }
}

fn call(op: &mut Op, opened: &mut Option<OwnedFd>) -> rustix::io::Result<usize> {
    match op {
        Op::Write { file, at, from } => pwrite(&*file, &from[..], *at),
        Op::WriteVectored { file, at, from, syncs } => {
            let pieces: Vec<_> = from.iter().map(|piece| IoSlice::new(piece)).collect();
            write_vectored(file.as_fd(), &pieces, *at, *syncs)
        }
        Op::SyncData { file } => rustix::fs::fdatasync(&*file).map(|()| 0),
        Op::Read { file, at, into, len } => {
            let len = (*len).min(into.len());
            retry_on_intr(|| pread(&*file, &mut into[..len], *at))
        }
        Op::Open { path, how } => {
            *opened = Some(rustix::fs::open(path.as_c_str(), how.flags(), OpenHow::MODE)?);
            Ok(0)
        }
        Op::SpliceIn { file, at, pipe, len } => {
            let mut at = *at;
            splice(&*file, Some(&mut at), &*pipe, None, *len as usize, SpliceFlags::NONBLOCK)
        }
        Op::Poll { .. } | Op::Cancel { .. } => unreachable!("{op:?} needs no worker"),
    }
}

/// qemu-user, which runs the containers of other architectures, has no pwritev2.
fn write_vectored(
    file: BorrowedFd<'_>,
    pieces: &[IoSlice<'_>],
    at: u64,
    syncs: bool,
) -> rustix::io::Result<usize> {
    let flags = if syncs { ReadWriteFlags::DSYNC } else { ReadWriteFlags::empty() };
    match pwritev2(file, pieces, at, flags) {
        Err(Errno::NOSYS) => {
            let count = pwritev(file, pieces, at)?;
            if syncs {
                rustix::fs::fdatasync(file)?;
            }
            Ok(count)
        }
        result => result,
    }
}
