//! Aligned, append-only, shareable memory.
//!
//! A [`SlabWriter`] owns a 4,096-aligned piece of memory and appends to it. What it has appended
//! never changes again, so any number of [`SlabSlice`]s may read that prefix, on any thread, while
//! the writer goes on behind it. Consumers are served from such slices and the disk is written from
//! them, without a copy.

mod cold;
mod marks;
mod pool;

use std::alloc::{Layout, alloc, dealloc, handle_alloc_error};
use std::fmt;
use std::ops::{Deref, Range};
use std::ptr::NonNull;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use rustix::mm::{Advice, madvise};
use rustix::param::page_size;

pub use marks::{is_worth_lending, mark_lent};
pub use pool::{HUGE_PAGE, Reserve, pooled_bytes, prefaulted_within, use_pool};
use pool::{Mapping, Pool};

/// What O_DIRECT asks of memory, positions and lengths, in bytes.
pub const BLOCK: usize = 4096;

/// Bytes of a pooled slab. Slabs of other sizes come from the heap.
pub const POOLED_BYTES: usize = 1 << 20;

/// `bytes` rounded up to whole blocks.
#[must_use]
pub const fn align_up(bytes: usize) -> usize {
    bytes.next_multiple_of(BLOCK)
}

struct Memory {
    start: NonNull<u8>,
    capacity: usize,
    /// `None` for memory of the heap.
    pooled: Option<Mapping>,
    /// That of the allocating thread, unless the slab is larger than a pooled one.
    pool: Option<Arc<Pool>>,
}

// SAFETY: `Memory` is a plain owned allocation. Bytes below a writer's length are never written
// again and bytes above it are reached by that one writer only, so sharing it between threads
// races on nothing. The length travels inside slices, which synchronise as any message does.
unsafe impl Send for Memory {}
// SAFETY: as above.
unsafe impl Sync for Memory {}

impl Memory {
    fn new(capacity: usize) -> Memory {
        let pool = if capacity <= POOLED_BYTES { pool::own() } else { None };
        if let Some(mapping) = pool.as_ref().and_then(|pool| pool.take(capacity)) {
            assert!(!marks::is_lent(mapping.address()), "a socket may hold a free slab's pages");
            return Memory { start: mapping.start(), capacity, pooled: Some(mapping), pool };
        }
        let layout = Self::layout(capacity);
        // SAFETY: the layout's size is not zero (`layout` asserts it).
        let start = unsafe { alloc(layout) };
        let Some(start) = NonNull::new(start) else { handle_alloc_error(layout) };
        Memory { start, capacity, pooled: None, pool }
    }

    /// Whether the pool has taken over from this slab of the heap.
    fn is_replaced(&self) -> bool {
        self.capacity == POOLED_BYTES
            && self.pooled.is_none()
            && self.pool.as_deref().is_some_and(Pool::is_busy)
    }

    fn layout(capacity: usize) -> Layout {
        assert!(capacity > 0 && capacity.is_multiple_of(BLOCK), "whole blocks only: {capacity}");
        Layout::from_size_align(capacity, alignment(capacity, page_size()))
            .expect("a slab is far smaller than isize::MAX")
    }
}

/// A slab that can go back to the kernel starts on a page, which on arm64 may have 16 or 64 KiB.
fn alignment(capacity: usize, page: usize) -> usize {
    if capacity >= WORTH_GIVING_BACK.max(page) { page.max(BLOCK) } else { BLOCK }
}

/// Whether freed memory goes back to the kernel.
static GIVES_BACK: AtomicBool = AtomicBool::new(false);

/// Less than this is not worth a call.
const WORTH_GIVING_BACK: usize = 64 << 10;

/// From now on slabs that nobody holds any more go back to the kernel, or stay with the process for
/// its next ones: these are faster, and take memory from others.
pub fn give_back_freed_slabs(gives_back: bool) {
    GIVES_BACK.store(gives_back, Ordering::Relaxed);
}

impl Drop for Memory {
    fn drop(&mut self) {
        if let Some(mapping) = self.pooled.take() {
            return self.pool.take().expect("a pooled slab has a pool").give_back(mapping);
        }
        // Where pages are larger than blocks, the last one may be shared.
        let pages = self.capacity - self.capacity % page_size();
        let gives_back = self.capacity >= WORTH_GIVING_BACK && GIVES_BACK.load(Ordering::Relaxed);
        let may_release = || self.pool.as_deref().is_some_and(Pool::may_release_heap_slab);
        if pages > 0 && (gives_back || (self.is_replaced() && may_release())) {
            // SAFETY: whole pages of an allocation that nobody reads any more. They hold zeros
            // then, as if they had never been touched. The kernel refuses a start amid a page, and
            // a refusal changes nothing.
            let _ = unsafe { madvise(self.start.as_ptr().cast(), pages, Advice::LinuxDontNeed) };
        } else if let Some(pool) = &self.pool {
            pool.count_heap_free(self.capacity);
        }
        // SAFETY: allocated in `new` with this very layout, and freed once.
        unsafe { dealloc(self.start.as_ptr(), Self::layout(self.capacity)) }
    }
}

/// The one that may append to a slab.
pub struct SlabWriter {
    memory: Arc<Memory>,
    len: usize,
}

impl SlabWriter {
    /// Empty memory of `capacity` bytes, a multiple of [`BLOCK`].
    ///
    /// # Panics
    /// When `capacity` is zero or not whole blocks.
    #[must_use]
    pub fn new(capacity: usize) -> SlabWriter {
        SlabWriter { memory: Arc::new(Memory::new(capacity)), len: 0 }
    }

    /// The writer of a slab that another one has filled; `None` when this is less than all of it.
    #[must_use]
    pub fn full(slice: SlabSlice) -> Option<SlabWriter> {
        let SlabSlice { memory, start, end } = slice;
        let len = memory.capacity;
        // Without room it never writes, whoever else has such a one.
        (start == 0 && end == len).then_some(SlabWriter { memory, len })
    }

    /// Bytes appended so far.
    #[must_use]
    pub fn len(&self) -> usize {
        self.len
    }

    /// Whether nothing has been appended.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Bytes that fit in all.
    #[must_use]
    pub fn capacity(&self) -> usize {
        self.memory.capacity
    }

    /// Whether a new slab of its size would be faster: one of huge pages, from the thread's pool.
    #[must_use]
    pub fn is_replaced(&self) -> bool {
        self.memory.is_replaced()
    }

    /// Bytes that still fit.
    #[must_use]
    pub fn room(&self) -> usize {
        self.memory.capacity - self.len
    }

    /// Appends as much of `bytes` as fits and says how much that was.
    pub fn append(&mut self, bytes: &[u8]) -> usize {
        let count = bytes.len().min(self.room());
        // SAFETY: `count` bytes fit behind `len`; no slice reaches there, so nobody reads them, and
        // `&mut self` makes this the only writer. `bytes` cannot overlap memory nobody can borrow.
        unsafe {
            let target = self.memory.start.as_ptr().add(self.len);
            target.copy_from_nonoverlapping(bytes.as_ptr(), count);
        }
        self.len += count;
        count
    }

    /// As [`append`](Self::append), but faster for a slab that is in no processor cache.
    pub fn append_cold(&mut self, bytes: &[u8]) -> usize {
        let count = bytes.len().min(self.room());
        // SAFETY: as in `append`.
        unsafe { cold::copy(&bytes[..count], self.memory.start.as_ptr().add(self.len)) }
        self.len += count;
        count
    }

    /// Appends `count` zeros.
    ///
    /// # Panics
    /// When they do not fit.
    pub fn append_zeros(&mut self, count: usize) {
        self.fill(0, count);
    }

    /// Appends this byte up to the next whole block.
    pub fn pad_to_block(&mut self, padding: u8) {
        self.fill(padding, align_up(self.len) - self.len);
    }

    fn fill(&mut self, byte: u8, count: usize) {
        assert!(count <= self.room(), "{count} bytes do not fit in {}", self.room());
        // SAFETY: as in `append`.
        unsafe { self.memory.start.as_ptr().add(self.len).write_bytes(byte, count) }
        self.len += count;
    }

    /// What has been appended.
    #[must_use]
    pub fn bytes(&self) -> &[u8] {
        // SAFETY: the first `len` bytes are initialised and never written again while `self` is
        // borrowed.
        unsafe { std::slice::from_raw_parts(self.memory.start.as_ptr(), self.len) }
    }

    /// A shared view of a range of what has been appended.
    ///
    /// # Panics
    /// When the range ends behind what has been appended.
    #[must_use]
    pub fn slice(&self, range: Range<usize>) -> SlabSlice {
        assert!(range.start <= range.end && range.end <= self.len, "{range:?} of {}", self.len);
        SlabSlice { memory: Arc::clone(&self.memory), start: range.start, end: range.end }
    }

    /// The memory, if no slice shares it and none of it was lent.
    fn unshared(&mut self) -> Option<&mut Memory> {
        let is_lent = |slab: &Mapping| marks::is_lent(slab.address());
        Arc::get_mut(&mut self.memory).filter(|memory| !memory.pooled.as_ref().is_some_and(is_lent))
    }

    /// Forgets what was appended, when nobody can read it any more; says whether it did.
    pub fn reuse(&mut self) -> bool {
        let unshared = self.unshared().is_some();
        if unshared {
            self.len = 0;
        }
        unshared
    }

    /// Overwrites appended bytes, when nobody can read them yet; says whether it did.
    pub fn patch(&mut self, at: usize, bytes: &[u8]) -> bool {
        assert!(at + bytes.len() <= self.len, "a patch stays within what was appended");
        let Some(memory) = self.unshared() else { return false };
        // SAFETY: in bounds (asserted), and no slice shares the memory.
        unsafe {
            let target = memory.start.as_ptr().add(at);
            target.copy_from_nonoverlapping(bytes.as_ptr(), bytes.len());
        }
        true
    }
}

impl fmt::Debug for SlabWriter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SlabWriter({} of {})", self.len, self.memory.capacity)
    }
}

/// A range of a slab's appended bytes; keeps the memory alive. Cheap to clone.
#[derive(Clone)]
pub struct SlabSlice {
    memory: Arc<Memory>,
    start: usize,
    end: usize,
}

impl SlabSlice {
    /// A copy of these bytes, which are some, with `padding` up to the next whole block.
    #[must_use]
    pub fn padded(bytes: &[u8], padding: u8) -> SlabSlice {
        let mut slab = SlabWriter::new(align_up(bytes.len()));
        slab.append(bytes);
        slab.pad_to_block(padding);
        slab.slice(0..slab.len())
    }

    /// A part of this slice.
    ///
    /// # Panics
    /// When the range ends behind this slice.
    #[must_use]
    pub fn slice(&self, range: Range<usize>) -> SlabSlice {
        assert!(range.start <= range.end && range.end <= self.len(), "{range:?}");
        let (start, end) = (self.start + range.start, self.start + range.end);
        SlabSlice { memory: Arc::clone(&self.memory), start, end }
    }

    /// Whether memory and length are whole blocks, as O_DIRECT asks.
    #[must_use]
    pub fn is_aligned(&self) -> bool {
        self.start.is_multiple_of(BLOCK) && self.end.is_multiple_of(BLOCK)
    }
}

impl Deref for SlabSlice {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        // SAFETY: `start..end` was appended before this slice was made (`SlabWriter::slice` checks
        // it), and appended bytes never change while a slice exists: `append` writes behind them,
        // `reuse` and `patch` need the only reference.
        unsafe {
            let start = self.memory.start.as_ptr().add(self.start);
            std::slice::from_raw_parts(start, self.end - self.start)
        }
    }
}

impl AsRef<[u8]> for SlabSlice {
    fn as_ref(&self) -> &[u8] {
        self
    }
}

impl fmt::Debug for SlabSlice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SlabSlice({}..{})", self.start, self.end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slices_see_what_was_appended_and_nothing_later() {
        let mut writer = SlabWriter::new(BLOCK);
        assert_eq!(writer.append(b"hello"), 5);
        let hello = writer.slice(0..5);
        assert_eq!(writer.append(&[7; BLOCK]), BLOCK - 5);
        assert_eq!((&*hello, writer.room()), (&b"hello"[..], 0));
        assert_eq!(&*hello.slice(1..3), b"el");
        assert!(!hello.is_aligned() && writer.slice(0..BLOCK).is_aligned());
    }

    #[test]
    fn slabs_that_can_be_given_back_start_on_a_page() {
        let kib = [(4, 4, 4), (1024, 4, 4), (32, 16, 4), (64, 16, 16), (32, 64, 4), (68, 64, 64)];
        for (capacity, page, expected) in kib {
            assert_eq!(alignment(capacity << 10, page << 10), expected << 10, "{capacity} KiB");
        }
    }

    #[test]
    fn memory_is_aligned_and_padded() {
        let mut writer = SlabWriter::new(2 * BLOCK);
        writer.append(&[1; 10]);
        writer.pad_to_block(9);
        assert_eq!(writer.len(), BLOCK);
        assert!(writer.bytes()[10..].iter().all(|byte| *byte == 9));
        assert!((writer.bytes().as_ptr() as usize).is_multiple_of(BLOCK));
    }

    #[test]
    fn memory_is_reused_or_patched_only_when_nobody_reads_it() {
        let mut writer = SlabWriter::new(BLOCK);
        writer.append(b"abc");
        assert!(writer.patch(1, b"x"));
        let slice = writer.slice(0..3);
        assert!(!writer.reuse() && !writer.patch(0, b"y"));
        assert_eq!(&*slice, b"axc");
        drop(slice);
        assert!(writer.reuse() && writer.is_empty());
    }

    #[test]
    fn a_full_slab_takes_nothing_more() {
        let mut writer = SlabWriter::new(BLOCK);
        writer.append(&[7; BLOCK]);
        assert!(SlabWriter::full(writer.slice(1..BLOCK)).is_none());
        let mut full = SlabWriter::full(writer.slice(0..BLOCK)).expect("all of it");
        assert_eq!((full.append(b"a"), full.len(), full.capacity()), (0, BLOCK, BLOCK));
        assert!(!full.reuse() && !full.patch(0, b"a"), "another one has it");
    }

    #[test]
    fn readers_on_other_threads_see_a_stable_prefix() {
        let mut writer = SlabWriter::new(16 * BLOCK);
        let mut readers = Vec::new();
        for round in 0..64u8 {
            writer.append(&[round; 1000]);
            let slice = writer.slice(0..writer.len());
            readers.push(std::thread::spawn(move || {
                slice.chunks(1000).enumerate().all(|(i, c)| c.iter().all(|b| *b == i as u8))
            }));
        }
        assert!(readers.into_iter().all(|reader| reader.join().expect("no panic")));
    }
}
