//! The pipes of all shards.
//!
//! Beyond `fs.pipe-user-pages-soft`, 64 MiB by default, the kernel gives an ordinary user only
//! pipes of two pages. So the process has one budget of large pipes, which any shard may take. When
//! all are in use a shard takes a small pipe, and never waits for another shard.

use std::io;
use std::ops::Deref;
use std::sync::{Mutex, MutexGuard, Once, PoisonError};

use corelog_os::splice::{PipePair, PipePool};

/// Capacity of a large pipe: the most that an ordinary user may have.
pub(super) const LARGE_BYTES: usize = 1 << 20;

/// Capacity of a small pipe: the kernel's default.
const SMALL_BYTES: usize = 64 << 10;

/// The capacity of all pipes together, in large pipes: three quarters of the kernel's default.
const BUDGET: usize = 48;

/// Pipes that each shard may use at a time, at least.
const MIN_PER_SHARD: usize = 2;

/// An empty pipe, to be returned to [`Pipes::give_back`].
pub(super) struct Pipe {
    pair: PipePair,
    is_large: bool,
}

impl Deref for Pipe {
    type Target = PipePair;

    fn deref(&self) -> &PipePair {
        &self.pair
    }
}

/// The pipes of a run.
pub(crate) struct Pipes {
    per_shard: usize,
    pools: Mutex<Pools>,
    warning: Once,
}

struct Pools {
    large: PipePool,
    small: PipePool,
    /// Large pipes that may still be taken.
    large_left: usize,
}

impl Pipes {
    pub(crate) fn new(shards: usize) -> Pipes {
        let per_shard = (BUDGET / shards).max(MIN_PER_SHARD);
        let all = per_shard * shards;
        let for_small = if all > BUDGET { (all * SMALL_BYTES).div_ceil(LARGE_BYTES) } else { 0 };
        let large_left = BUDGET.saturating_sub(for_small);
        let (large, small) =
            (PipePool::new(LARGE_BYTES, large_left), PipePool::new(SMALL_BYTES, all));
        let pools = Mutex::new(Pools { large, small, large_left });
        Pipes { per_shard, pools, warning: Once::new() }
    }

    /// Pipes that one shard may use at a time.
    pub(super) fn per_shard(&self) -> usize {
        self.per_shard
    }

    /// A large pipe, or a small one if none is left.
    ///
    /// # Errors
    /// When descriptors or kernel memory run out.
    pub(super) fn take(&self) -> io::Result<Pipe> {
        let mut pools = self.lock();
        let is_large = pools.large_left > 0;
        let pair = if is_large { pools.large.take()? } else { pools.small.take()? };
        pools.large_left -= usize::from(is_large);
        drop(pools);
        let wanted = if is_large { LARGE_BYTES } else { SMALL_BYTES };
        if pair.capacity() < wanted {
            self.warning.call_once(|| {
                tracing::warn!(
                    "the kernel granted a pipe of {} bytes instead of {wanted}, so fetches from \
                     files are slower: raise fs.pipe-user-pages-soft and fs.pipe-max-size, or run \
                     each broker as its own user",
                    pair.capacity()
                );
            });
        }
        Ok(Pipe { pair, is_large })
    }

    /// Keeps an empty pipe for reuse, and closes any other.
    pub(super) fn give_back(&self, Pipe { pair, is_large }: Pipe) {
        let mut pools = self.lock();
        pools.large_left += usize::from(is_large);
        match is_large {
            true => pools.large.give_back(pair),
            false => pools.small.give_back(pair),
        }
    }

    fn lock(&self) -> MutexGuard<'_, Pools> {
        self.pools.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_pipes_fit_the_budget_with_any_number_of_shards() {
        // Shards, pipes of each, large pipes.
        for (shards, per_shard, large) in
            [(1, 48, 48), (2, 24, 48), (24, 2, 48), (25, 2, 44), (64, 2, 40), (128, 2, 32)]
        {
            let pipes = Pipes::new(shards);
            assert_eq!((pipes.per_shard(), pipes.lock().large_left), (per_shard, large));
            let small = (shards * per_shard).saturating_sub(large);
            assert!(large * LARGE_BYTES + small * SMALL_BYTES <= BUDGET * LARGE_BYTES, "{shards}");
        }
    }

    #[test]
    fn a_small_pipe_is_taken_only_while_no_large_one_is_left() {
        let pipes = Pipes::new(376);
        assert_eq!(pipes.lock().large_left, 1);
        let take = || pipes.take().expect("a pipe");
        let (first, second) = (take(), take());
        assert_eq!((first.is_large, second.is_large), (true, false));
        pipes.give_back(second);
        assert!(!take().is_large);
        // A pipe with unread bytes is closed, and its place is free.
        rustix::io::write(first.write_end(), b"unread").expect("room");
        pipes.give_back(first);
        let again = take();
        assert_eq!((again.is_large, again.held().expect("a pipe")), (true, 0));
    }
}
