//! Aligns large blocks without `posix_memalign`.
//!
//! glibc searches for a free chunk of the size plus the alignment, and splits off both ends. Once
//! small blocks occupy the ends, the freed chunk is too small for the same request, and the heap
//! grows (glibc bug 14581). A block that keeps its padding can always be reused.

use std::alloc::{GlobalAlloc, Layout, System};
use std::ptr;

use corelog_mem::BLOCK;

/// The layout with room to align the block, and for an address before the block.
fn padded(layout: Layout) -> Option<Layout> {
    Layout::from_size_align(layout.size() + layout.align(), size_of::<*mut u8>()).ok()
}

/// The system allocator, which is never asked for the alignment of a disk block.
pub(crate) struct Padded;

// SAFETY: a block with a small alignment is `System`'s own. Any other lies within a padded
// allocation of `System`, whose address is stored directly before the block.
unsafe impl GlobalAlloc for Padded {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: no size is zero. The allocation is aligned for an address, so the block starts
        // at least one address and at most the padding into the allocation.
        unsafe {
            if layout.align() < BLOCK {
                return System.alloc(layout);
            }
            let whole = padded(layout).map_or(ptr::null_mut(), |padded| System.alloc(padded));
            if whole.is_null() {
                return whole;
            }
            let block = whole.add(layout.align() - whole.addr() % layout.align());
            block.cast::<*mut u8>().sub(1).write(whole);
            block
        }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller upholds the same contract, and a block has the size of its layout.
        unsafe {
            if layout.align() < BLOCK {
                return System.alloc_zeroed(layout);
            }
            let block = self.alloc(layout);
            if !block.is_null() {
                block.write_bytes(0, layout.size());
            }
            block
        }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        // SAFETY: the caller guarantees a valid size and a live block of `layout`.
        unsafe {
            if layout.align() < BLOCK {
                return System.realloc(block, layout, size);
            }
            relocate(self, block, layout, size)
        }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: `alloc` has made the block from this layout, so the padded layout exists.
        unsafe {
            if layout.align() < BLOCK {
                return System.dealloc(block, layout);
            }
            let whole = block.cast::<*mut u8>().sub(1).read();
            System.dealloc(whole, padded(layout).unwrap_unchecked());
        }
    }
}

/// Resizes a block by copying.
///
/// # Safety
/// As for [`GlobalAlloc::realloc`].
pub(crate) unsafe fn relocate(
    heap: &impl GlobalAlloc,
    block: *mut u8,
    layout: Layout,
    size: usize,
) -> *mut u8 {
    // SAFETY: the size is valid, and a new block does not overlap a live one.
    unsafe {
        let moved = heap.alloc(Layout::from_size_align_unchecked(size, layout.align()));
        if !moved.is_null() {
            moved.copy_from_nonoverlapping(block, size.min(layout.size()));
            heap.dealloc(block, layout);
        }
        moved
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::hint::black_box;
    use std::slice::from_raw_parts;

    use corelog_mem::SlabWriter;

    use super::*;

    #[test]
    fn a_block_is_aligned_and_keeps_its_bytes() {
        for align in [8, 64, BLOCK, 16 * BLOCK] {
            for (from, to) in [(1, BLOCK), (BLOCK, 17 * BLOCK), (17 * BLOCK, 100), (BLOCK, BLOCK)] {
                let layout = |size| Layout::from_size_align(size, align).expect("valid");
                // SAFETY: no size is zero, and each block is passed with the layout that it has.
                unsafe {
                    let first = Padded.alloc_zeroed(layout(from));
                    assert_eq!(from_raw_parts(first, from), vec![0; from]);
                    first.write_bytes(7, from);
                    let second = Padded.realloc(first, layout(from), to);
                    assert_eq!((first.addr() % align, second.addr() % align), (0, 0));
                    assert_eq!(from_raw_parts(second, from.min(to)), vec![7; from.min(to)]);
                    Padded.dealloc(second, layout(to));
                }
            }
        }
    }

    #[test]
    fn slabs_are_reused_between_small_blocks_that_stay() {
        const SLABS: usize = 64;
        let slab = |_| SlabWriter::new(16 * BLOCK);
        let (mut first, mut small) = (Vec::with_capacity(SLABS), Vec::with_capacity(400 * SLABS));
        for number in 0..SLABS {
            first.push(slab(number));
            small.extend((0..400).map(|_| black_box(Box::new(0u64))));
        }
        let address = |slab: &SlabWriter| slab.bytes().as_ptr();
        let addresses = BTreeSet::from_iter(first.iter().map(address));
        first.clear();
        first.extend((0..SLABS).map(slab));
        let reused = first.iter().filter(|slab| addresses.contains(&address(slab))).count();
        assert!(reused >= SLABS / 2, "{reused} of {SLABS}");
    }
}
