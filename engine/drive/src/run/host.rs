//! Checks the limits of the process, and divides its descriptors between shards and connections.

use std::sync::Arc;

use corelog_os::preflight::{self, Obstacle};
use corelog_os::process::{Allowance, Limit};
use corelog_os::ring::Backend;

use crate::error::RunError;

/// Bytes of locked memory for each shard: what the executor registers, and the rings.
const LOCKED_BYTES: u64 = 256 << 10;

/// Descriptors of a shard besides connections, at least and at most. Half are for its caches of
/// open segments, the rest for journals, rings, pipes, listeners and outbound connections.
const OF_SHARD: (u64, u64) = (128, 1024);

/// Descriptors of a connection.
const OF_CONNECTION: u64 = 2;

/// A host that has not even so many connections to give is no host for a broker.
const FEWEST_CONNECTIONS: u64 = 64;

/// The I/O backend of a run.
#[derive(Clone, Debug)]
pub struct IoChoice {
    /// Of all rings.
    pub backend: Backend,
    /// Why the run has fallen back to epoll; empty if it has not.
    pub obstacles: Arc<[Obstacle]>,
}

/// How the descriptors of the process are used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Descriptors {
    /// Connections of all shards together.
    pub(super) connections: usize,
    /// Segment files that a shard keeps open for reads, and again for writes.
    pub(super) open_files: usize,
}

impl Descriptors {
    /// The shards get half of `limit`, within the bounds of [`OF_SHARD`].
    fn divide(limit: u64, shards: u64) -> Descriptors {
        let of_shard = (limit / 2 / shards).clamp(OF_SHARD.0, OF_SHARD.1);
        let connections = (limit - of_shard * shards) / OF_CONNECTION;
        Descriptors {
            connections: usize::try_from(connections).unwrap_or(usize::MAX),
            open_files: (of_shard / 4) as usize,
        }
    }
}

/// Raises the soft limits to the hard ones, and checks that this many shards can run.
pub(super) fn check(
    shards: usize,
    wanted: Option<Backend>,
) -> Result<(Descriptors, IoChoice), RunError> {
    // A limit that cannot be raised may still suffice.
    let raise = |limit: Limit| limit.raise().unwrap_or_else(|_| limit.current());
    raise(Limit::LockedMemory);
    let open_files = match raise(Limit::OpenFiles) {
        Allowance::Unlimited => u64::MAX,
        Allowance::UpTo(files) => files,
    };
    let shards = shards as u64;
    let mut obstacles =
        preflight::obstacles(OF_SHARD.0 * shards + FEWEST_CONNECTIONS * OF_CONNECTION);
    // A seccomp filter may kill the process for a probe, so epoll makes none.
    let mut of_io_uring = match wanted {
        Some(Backend::Epoll) => Vec::new(),
        _ => preflight::io_uring_obstacles(LOCKED_BYTES * shards),
    };
    if wanted == Some(Backend::IoUring) {
        obstacles.append(&mut of_io_uring);
    }
    if !obstacles.is_empty() {
        return Err(RunError::Preflight(obstacles));
    }
    let possible = if of_io_uring.is_empty() { Backend::IoUring } else { Backend::Epoll };
    let io = IoChoice { backend: wanted.unwrap_or(possible), obstacles: of_io_uring.into() };
    Ok((Descriptors::divide(open_files, shards), io))
}

/// Makes the checks of a run with this many shards. Returns its most connections, and its backend.
///
/// # Errors
/// [`RunError::Preflight`], with all obstacles.
pub fn check_host(shards: usize, wanted: Option<Backend>) -> Result<(usize, IoChoice), RunError> {
    check(shards, wanted).map(|(descriptors, io)| (descriptors.connections, io))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn caches_shrink_before_connections_do() {
        // The limit, shards; connections, open files of each cache.
        for (limit, shards, connections, open_files) in [
            (1024, 2, 256, 64),
            (65_536, 2, 31_744, 256),
            (65_536, 64, 16_384, 128),
            (65_536, 128, 16_384, 64),
            (16_512, 128, 64, 32),
            (1_048_576, 128, 458_752, 256),
        ] {
            let expected = Descriptors { connections, open_files };
            assert_eq!(Descriptors::divide(limit, shards), expected, "{limit} for {shards}");
        }
    }
}
