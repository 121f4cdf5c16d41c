//! The C library's allocator, told how this process uses memory.

/// Bytes from which on an allocation has a mapping of its own. The most that glibc takes.
#[cfg(target_env = "gnu")]
const OWN_MAPPING: libc::c_int = 32 << 20;

/// Bytes that a heap grows by at least.
#[cfg(target_env = "gnu")]
const GROWTH: libc::c_int = 1 << 20;

/// Lets freed memory stay with the process, for its next use.
///
/// By itself glibc gives the end of a heap back to the kernel as soon as it is free, and every
/// frame and slab then pays for fresh pages: measured, two fifths of the processor time of a
/// produce of large batches. What the process holds is bounded by what it has used at a time.
pub fn keep_freed_memory() {
    #[cfg(target_env = "gnu")]
    for (parameter, value) in [
        (libc::M_TRIM_THRESHOLD, libc::c_int::MAX),
        (libc::M_MMAP_THRESHOLD, OWN_MAPPING),
        (libc::M_TOP_PAD, GROWTH),
        // No fast bins: one allocation merges all their blocks, which stalls a shard after a wide
        // request.
        (libc::M_MXFAST, 0),
    ] {
        // SAFETY: sets a number that the allocator reads under its own lock. A refusal leaves it
        // as it was.
        unsafe { libc::mallopt(parameter, value) };
    }
}

/// Gives each buffer of 256 KiB or more a mapping of its own, which is unmapped with the buffer.
///
/// Otherwise glibc keeps large buffers in each thread's arena, and `RLIMIT_DATA` counts the sum of
/// the arenas' peaks.
pub fn map_large_buffers() {
    // SAFETY: sets a number that the allocator reads under its own lock.
    #[cfg(target_env = "gnu")]
    unsafe {
        libc::mallopt(libc::M_MMAP_THRESHOLD, 256 << 10)
    };
}

/// Lets the allocator make so many arenas. Up to that number, each thread has its own.
///
/// glibc fixes the limit when the process has about eight threads, in some versions by the affinity
/// of whichever thread allocates then. A later call has no effect.
pub fn allow_arenas(count: usize) {
    let count = libc::c_int::try_from(count).unwrap_or(libc::c_int::MAX);
    // SAFETY: sets a number that the allocator reads when it makes an arena.
    #[cfg(target_env = "gnu")]
    unsafe {
        libc::mallopt(libc::M_ARENA_MAX, count)
    };
    #[cfg(not(target_env = "gnu"))]
    let _ = count;
}

/// Gives the kernel what is free now, after work that will not come again. Takes milliseconds.
pub fn give_back_freed_memory() {
    // SAFETY: touches only memory that the allocator has for free, under its own locks.
    #[cfg(target_env = "gnu")]
    unsafe {
        libc::malloc_trim(0)
    };
}

#[cfg(all(test, target_env = "gnu"))]
mod tests {
    use std::hint::black_box;

    use super::*;

    /// By itself glibc raises its threshold to the size of a mapping that was freed.
    #[test]
    fn a_large_buffer_has_its_own_mapping_after_a_larger_one_was_freed() {
        const BYTES: usize = 24 << 20;
        map_large_buffers();
        drop(black_box(Vec::<u8>::with_capacity(BYTES + (4 << 20))));
        let _buffer = black_box(Vec::<u8>::with_capacity(BYTES));
        // SAFETY: reads the allocator's counters under its own locks.
        let mapped = unsafe { libc::mallinfo2() }.hblkhd;
        assert!(mapped >= BYTES, "{mapped} bytes are in mappings of their own");
    }
}
