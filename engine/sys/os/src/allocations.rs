//! Counts the bytes that the process has allocated, in debug builds.
//!
//! Tests bound the broker's memory by this count. Unlike the resident size it does not depend on
//! the free memory that the allocator keeps, and unlike a budget it includes memory that was never
//! charged. Release builds do not count, because all shards would contend for the counter.

use std::alloc::{GlobalAlloc, Layout};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use crate::block_cache::Cached;

#[cfg(not(debug_assertions))]
#[global_allocator]
static UNCOUNTED: Cached = Cached;

#[cfg_attr(debug_assertions, global_allocator)]
static ALLOCATOR: Counting = Counting::new();

/// The most bytes that were allocated at one time, not counting C libraries. `None` in a release
/// build.
#[must_use]
pub fn peak_heap_bytes() -> Option<u64> {
    cfg!(debug_assertions).then(|| ALLOCATOR.peak.load(Relaxed) as u64)
}

/// The bytes that are allocated now, counted as for [`peak_heap_bytes`].
#[must_use]
pub fn heap_bytes() -> Option<u64> {
    cfg!(debug_assertions)
        .then(|| (ALLOCATOR.live.load(Relaxed) + corelog_mem::pooled_bytes()) as u64)
}

/// The allocator with counters.
struct Counting {
    live: AtomicUsize,
    peak: AtomicUsize,
}

impl Counting {
    const fn new() -> Counting {
        Counting { live: AtomicUsize::new(0), peak: AtomicUsize::new(0) }
    }

    /// Counts a block that has changed its size, unless the allocation failed.
    fn resized(&self, block: *mut u8, from: usize, to: usize) -> *mut u8 {
        if !block.is_null() {
            let change = to.wrapping_sub(from);
            let live = self.live.fetch_add(change, Relaxed).wrapping_add(change);
            let live = live + corelog_mem::pooled_bytes();
            if live > self.peak.load(Relaxed) {
                self.peak.fetch_max(live, Relaxed);
            }
        }
        block
    }
}

// SAFETY: every call goes to `Cached` with its arguments unchanged, and returns its result.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller upholds the same contract.
        self.resized(unsafe { Cached.alloc(layout) }, 0, layout.size())
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller upholds the same contract.
        self.resized(unsafe { Cached.alloc_zeroed(layout) }, 0, layout.size())
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        // SAFETY: the caller upholds the same contract.
        self.resized(unsafe { Cached.realloc(block, layout, size) }, layout.size(), size)
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        self.live.fetch_sub(layout.size(), Relaxed);
        // SAFETY: the caller upholds the same contract.
        unsafe { Cached.dealloc(block, layout) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_peak_is_the_largest_sum_of_live_blocks() {
        let heap = Counting::new();
        let counts = || (heap.live.load(Relaxed), heap.peak.load(Relaxed));
        let bytes = |size| Layout::array::<u8>(size).expect("a small size");
        // SAFETY: no size is zero, and each block is passed with the layout that it has.
        unsafe {
            let (first, second) = (heap.alloc(bytes(100)), heap.alloc_zeroed(bytes(20)));
            assert_eq!(counts(), (120, 120));
            let first = heap.realloc(first, bytes(100), 300);
            assert_eq!(counts(), (320, 320));
            let first = heap.realloc(first, bytes(300), 50);
            assert_eq!(counts(), (70, 320));
            heap.dealloc(first, bytes(50));
            heap.dealloc(second, bytes(20));
        }
        assert_eq!(counts(), (0, 320));
    }
}
