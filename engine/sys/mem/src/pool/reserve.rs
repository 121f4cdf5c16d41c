//! Free slabs beyond a pool's usual few, which are prefaulted while a core is idle.
//!
//! Busy cores starve the prefaulting thread, so the thread must hold no lock that a shard needs. It
//! touches each page, since `MADV_POPULATE_WRITE` holds the lock of the whole address space, and
//! never locks the pool.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::mpsc::{TryRecvError, sync_channel};
use std::thread;

use super::{MOST, Mapping, POOLED_BYTES, Pool, own};
use crate::BLOCK;

/// Slabs that one thread prefaults before it ends.
const BATCH: usize = 512;

/// The reserve of a pool. Any thread may resize it, one at a time.
pub struct Reserve(Arc<Pool>);

impl Reserve {
    /// Bytes of the free slabs that a busy pool may have without a reserve.
    pub const USUAL_BYTES: u64 = (MOST * POOLED_BYTES) as u64;

    /// That of the calling thread's pool, if the thread has one.
    #[must_use]
    pub fn of_this_thread() -> Option<Reserve> {
        own().map(Reserve)
    }

    /// Bytes of the slabs that were taken since the last call.
    #[must_use]
    pub fn take_demand(&self) -> u64 {
        bytes(std::mem::take(&mut self.0.state().demand))
    }

    /// Bytes of the free slabs that are prefaulted by now.
    #[must_use]
    pub fn ready(&self) -> u64 {
        let (mut prefaulting, mut slabs) = (self.0.state().prefaulting.take(), Vec::new());
        while let Some(prefaulted) = &prefaulting {
            match prefaulted.try_recv() {
                Ok(slab) => slabs.push(slab),
                Err(TryRecvError::Disconnected) => prefaulting = None,
                Err(TryRecvError::Empty) => break,
            }
        }
        let mut state = self.0.state();
        state.prefaulting = prefaulting;
        state.free.extend(slabs);
        bytes(state.unused())
    }

    /// Aims at `total` bytes of used and free slabs, of which at most `most_free` are free. The
    /// thread that prefaults calls `lower_priority` first. Returns whether a later call is needed.
    pub fn resize(&self, total: u64, most_free: u64, lower_priority: fn()) -> bool {
        let pool = &self.0;
        let most_free = most_free.saturating_sub(pool.heap_free.load(Relaxed) as u64);
        let mut state = pool.state();
        state.kept = slabs(total).min(state.in_use + slabs(most_free));
        pool.release_surplus(&mut state);
        let missing = state.reserved().saturating_sub(state.unused()).min(BATCH);
        if missing == 0 || state.prefaulting.is_some() {
            return state.kept > 0 || state.prefaulting.is_some();
        }
        let from = state.cold.len().saturating_sub(missing);
        let mut cold = state.cold.split_off(from);
        drop(state);
        while cold.len() < missing {
            let region = Mapping::region();
            if region.is_empty() {
                break;
            }
            cold.extend(region.into_iter().rev());
        }
        let unused = cold.split_off(missing.min(cold.len()));
        let (placed, (sender, prefaulted)) = (pool.clone(), sync_channel(BATCH));
        let prefault = move || {
            (placed.place)();
            drop(placed);
            lower_priority();
            // The receiver ends only with the pool.
            let _ = cold.into_iter().inspect(touch).try_for_each(|slab| sender.send(slab));
        };
        let thread = thread::Builder::new().name("corelog-reserve".to_owned()).spawn(prefault);
        let mut state = pool.state();
        state.cold.extend(unused.into_iter().rev());
        state.prefaulting = thread.ok().map(|_| prefaulted);
        true
    }
}

fn touch(slab: &Mapping) {
    for at in (0..POOLED_BYTES).step_by(BLOCK) {
        // SAFETY: within a free slab, which only this thread refers to.
        unsafe { slab.start().add(at).write_volatile(0) };
    }
}

fn bytes(slabs: usize) -> u64 {
    slabs as u64 * POOLED_BYTES as u64
}

fn slabs(bytes: u64) -> usize {
    (bytes / POOLED_BYTES as u64) as usize
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::{SlabWriter, use_pool};

    /// The free slabs, once no thread works on the pool.
    fn settled(reserve: &Reserve) -> usize {
        let is_idle = |_| {
            thread::sleep(Duration::from_millis(5));
            let _ = reserve.ready();
            let state = reserve.0.state();
            state.prefaulting.is_none() && !state.is_running
        };
        assert!((0..20_000).any(is_idle), "the pool has not settled");
        slabs(reserve.ready())
    }

    #[test]
    fn a_reserve_follows_its_bounds_and_keeps_returned_slabs() {
        use_pool("pool".into(), || {});
        let (reserve, mut held) = (Reserve::of_this_thread().expect("a pool"), Vec::new());
        // The total, the most free slabs, the slabs in use after the resizing, and the free ones.
        for row @ (total, most_free, in_use, free) in [
            (0, 99, 0, 0),
            (40, 99, 30, 10),
            (99, 20, 30, 20),
            (50, 20, 0, 50),
            (50, 3, 0, 3),
            (0, 99, 0, 0),
        ] {
            assert_eq!(reserve.resize(bytes(total), bytes(most_free), || {}), total > 0);
            settled(&reserve);
            held.resize_with(in_use, || SlabWriter::new(POOLED_BYTES));
            assert_eq!(settled(&reserve), free, "{row:?}");
        }
        assert_eq!([reserve.take_demand(), reserve.take_demand()], [bytes(30), 0]);
    }
}
