//! Reuses a shard's small blocks of memory without a call to the C library.
//!
//! A commit answers hundreds of requests at once. glibc's own cache holds seven blocks of a size,
//! and only the environment of a process can change that. Each further block takes the arena's
//! lock, and is merged with its neighbours and split off again.

use std::alloc::{GlobalAlloc, Layout};
use std::cell::Cell;
use std::marker::PhantomData;
use std::ptr;

use crate::padded::{Padded, relocate};

/// Sizes are rounded up to 24, 40, 56 and so on, as glibc does itself.
const SMALLEST: usize = 24;
const STEP: usize = 16;
const CLASSES: usize = 256;

/// Bytes that a thread keeps. A full cache is emptied, so sizes that are no longer used leave it.
const MAX_BYTES: usize = 1 << 20;

/// A smaller block counts as so many bytes, which bounds the time of emptying a cache.
const MIN_WEIGHT: usize = 256;

/// A thread's free blocks. Each starts with the address of the next one of its class.
struct FreeLists {
    heads: [Cell<*mut u8>; CLASSES],
    bytes: Cell<usize>,
    is_enabled: Cell<bool>,
}

thread_local! {
    // Constant and without a destructor, so that using it never allocates.
    static FREE: FreeLists = const {
        let heads = [const { Cell::new(ptr::null_mut()) }; CLASSES];
        FreeLists { heads, bytes: Cell::new(0), is_enabled: Cell::new(false) }
    };
}

#[inline]
fn class_of(layout: Layout) -> Option<usize> {
    let class = layout.size().saturating_sub(SMALLEST).div_ceil(STEP);
    (class < CLASSES && layout.align() <= STEP).then_some(class)
}

#[inline]
fn layout_of(class: usize) -> Layout {
    Layout::from_size_align(SMALLEST + class * STEP, STEP).expect("a class is small")
}

/// The layout that the system allocator gets, on every thread: any of them may free the block.
#[inline]
fn rounded(layout: Layout) -> Layout {
    class_of(layout).map_or(layout, layout_of)
}

#[inline]
fn weight(class: usize) -> usize {
    layout_of(class).size().max(MIN_WEIGHT)
}

impl FreeLists {
    #[inline]
    fn pop(&self, class: usize) -> Option<*mut u8> {
        let block = Some(self.heads[class].get()).filter(|block| !block.is_null())?;
        // SAFETY: the list owns the block, and `push` has written the link.
        self.heads[class].set(unsafe { block.cast::<*mut u8>().read() });
        self.bytes.set(self.bytes.get() - weight(class));
        Some(block)
    }

    /// # Safety
    /// The caller gives up `block`, which `Padded` has allocated with the layout of `class`.
    #[inline]
    unsafe fn push(&self, class: usize, block: *mut u8) {
        if self.bytes.get() + weight(class) > MAX_BYTES {
            self.clear();
        }
        // SAFETY: every class has the size and the alignment for an address.
        unsafe { block.cast::<*mut u8>().write(self.heads[class].replace(block)) };
        self.bytes.set(self.bytes.get() + weight(class));
    }

    #[cold]
    fn clear(&self) {
        for class in 0..CLASSES {
            while let Some(block) = self.pop(class) {
                // SAFETY: see `push`.
                unsafe { Padded.dealloc(block, layout_of(class)) }
            }
        }
    }
}

/// While this exists, its thread keeps freed blocks for reuse.
#[derive(Debug)]
pub struct BlockCache(PhantomData<*const ()>);

impl BlockCache {
    /// For the calling thread.
    #[must_use]
    pub fn enable() -> BlockCache {
        FREE.with(|free| free.is_enabled.set(true));
        BlockCache(PhantomData)
    }
}

impl Drop for BlockCache {
    fn drop(&mut self) {
        FREE.with(|free| {
            free.is_enabled.set(false);
            free.clear();
        });
    }
}

/// The system allocator behind the threads' caches.
pub(crate) struct Cached;

// SAFETY: every block comes from `Padded` with the rounded layout, which is no smaller and no less
// aligned than the caller's, and returns with it. A list holds only freed blocks of one layout.
unsafe impl GlobalAlloc for Cached {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        let cached = class_of(layout).and_then(|class| FREE.with(|free| free.pop(class)));
        // SAFETY: the size is not zero.
        cached.unwrap_or_else(|| unsafe { Padded.alloc(rounded(layout)) })
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the size is not zero.
        unsafe { Padded.alloc_zeroed(rounded(layout)) }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        // SAFETY: the caller guarantees a valid size and a live block of `layout`. Without a class
        // a layout is not rounded.
        unsafe {
            let wanted = Layout::from_size_align_unchecked(size, layout.align());
            match (class_of(layout), class_of(wanted)) {
                (None, None) => Padded.realloc(block, layout, size),
                (from, to) if from == to => block,
                _ => relocate(self, block, layout, size),
            }
        }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: the caller gives up a block that was allocated with the rounded layout.
        FREE.with(|free| unsafe {
            match class_of(layout) {
                Some(class) if free.is_enabled.get() => free.push(class, block),
                _ => Padded.dealloc(block, rounded(layout)),
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use std::hint::black_box;

    use super::*;

    fn cached_bytes() -> usize {
        FREE.with(|free| free.bytes.get())
    }

    #[test]
    fn a_rounded_layout_holds_the_original() {
        for (size, align) in (1..5_000).flat_map(|size| [1, 16, 32].map(|align| (size, align))) {
            let found = rounded(Layout::from_size_align(size, align).expect("valid"));
            assert!((size..size + SMALLEST).contains(&found.size()) && found.align() >= align);
        }
    }

    #[test]
    fn a_block_keeps_its_bytes_through_every_class() {
        let (_cache, mut bytes) = (BlockCache::enable(), Vec::new());
        let expected = Vec::from_iter((0..5_000).map(|at| (at % 251) as u8));
        for byte in &expected {
            bytes.reserve_exact(1);
            bytes.push(*byte);
        }
        while bytes.pop().is_some() {
            bytes.shrink_to_fit();
            assert_eq!(bytes, expected[..bytes.len()]);
        }
    }

    #[test]
    fn blocks_of_any_thread_are_reused_within_the_bound() {
        let blocks = std::thread::spawn(|| vec![vec![7u8; 1_000]; 3_000]).join().expect("no panic");
        assert_eq!(cached_bytes(), 0, "the cache is off");
        let cache = BlockCache::enable();
        for block in blocks {
            let address = block.as_ptr();
            drop(block);
            assert!((1..=MAX_BYTES).contains(&cached_bytes()));
            let reused = black_box(vec![1u8; 990]);
            assert_eq!(reused.as_ptr(), address);
        }
        assert_eq!(black_box(vec![0u8; 1_000]), [0; 1_000]);
        drop(cache);
        assert_eq!(cached_bytes(), 0);
    }
}
