//! Copies to memory that is in no cache.
//!
//! An ordinary store waits until its cache line has been read from memory. A non-temporal one reads
//! nothing, and is the faster way on an EPYC. One core of a Xeon has too few of those in flight,
//! and is twice as fast if it prefetches the lines. Other architectures use an ordinary copy.

#[cfg(target_arch = "x86_64")]
const LINE: usize = 64;

/// Copies `bytes` to `target`.
///
/// # Safety
/// `target` is valid for writes of that many bytes, and does not overlap them.
#[cfg(target_arch = "x86_64")]
pub(crate) unsafe fn copy(bytes: &[u8], target: *mut u8) {
    use std::arch::x86_64::__cpuid;
    use std::sync::LazyLock;

    use crate::BLOCK;

    /// A batch of this size usually takes the direct route, so its next reader is the disk.
    const STREAMED_BYTES: usize = 64 << 10;
    static IS_INTEL: LazyLock<bool> = LazyLock::new(|| __cpuid(0).ebx.to_le_bytes() == *b"Genu");

    // SAFETY: the caller's guarantee. The two parts cover `bytes`.
    unsafe {
        let (first, rest) = match bytes.len() {
            BLOCK.. if *IS_INTEL => return prefetching(bytes, target),
            // The commit reads the last block.
            len @ STREAMED_BYTES.. => bytes.split_at(len - BLOCK),
            len => return target.copy_from_nonoverlapping(bytes.as_ptr(), len),
        };
        streaming(first, target);
        target.add(first.len()).copy_from_nonoverlapping(rest.as_ptr(), rest.len());
    }
}

/// # Safety
/// As for [`copy`].
#[cfg(target_arch = "x86_64")]
unsafe fn prefetching(bytes: &[u8], mut target: *mut u8) {
    use std::arch::x86_64::{_MM_HINT_T1, _mm_prefetch};

    const AHEAD: usize = 32 * LINE;
    let (lines, tail) = bytes.as_chunks::<LINE>();
    // SAFETY: the two parts cover `bytes`. A prefetch is harmless at any address.
    unsafe {
        for line in lines {
            _mm_prefetch::<_MM_HINT_T1>(target.wrapping_add(AHEAD).cast());
            target.copy_from_nonoverlapping(line.as_ptr(), LINE);
            target = target.add(LINE);
        }
        target.copy_from_nonoverlapping(tail.as_ptr(), tail.len());
    }
}

/// # Safety
/// As for [`copy`].
#[cfg(target_arch = "x86_64")]
unsafe fn streaming(bytes: &[u8], target: *mut u8) {
    use std::arch::x86_64::{__m128i, _mm_loadu_si128, _mm_sfence, _mm_stream_si128};

    let (head, rest) = bytes.split_at(target.align_offset(LINE).min(bytes.len()));
    let (lines, tail) = rest.as_chunks::<LINE>();
    // SAFETY: the three parts cover `bytes`, and the lines start aligned in `target`. Every x86-64
    // processor has SSE2. The fence orders the non-temporal stores before any later access.
    unsafe {
        target.copy_from_nonoverlapping(head.as_ptr(), head.len());
        let mut next = target.add(head.len()).cast::<__m128i>();
        for line in lines {
            for vector in line.as_chunks::<{ size_of::<__m128i>() }>().0 {
                _mm_stream_si128(next, _mm_loadu_si128(vector.as_ptr().cast()));
                next = next.add(1);
            }
        }
        _mm_sfence();
        next.cast::<u8>().copy_from_nonoverlapping(tail.as_ptr(), tail.len());
    }
}

/// Copies `bytes` to `target`.
///
/// # Safety
/// `target` is valid for writes of that many bytes, and does not overlap them.
#[cfg(not(target_arch = "x86_64"))]
pub(crate) unsafe fn copy(bytes: &[u8], target: *mut u8) {
    // SAFETY: the caller's guarantee.
    unsafe { target.copy_from_nonoverlapping(bytes.as_ptr(), bytes.len()) }
}

#[cfg(test)]
mod tests {
    use crate::{BLOCK, SlabWriter};

    #[test]
    #[cfg(target_arch = "x86_64")]
    fn every_method_copies_exactly_its_bytes() {
        let bytes = Vec::from_iter((0..70_000).map(|at| (at % 251) as u8 + 1));
        for copy in [super::copy, super::prefetching, super::streaming] {
            for before in 0..=65 {
                for len in [0, 1, 63, 64, 65, 200, BLOCK, bytes.len()] {
                    let mut target = vec![0; before + len + 64];
                    // SAFETY: the vector has that room.
                    unsafe { copy(&bytes[..len], target.as_mut_ptr().add(before)) };
                    assert_eq!(target, [&[0; 65][..before], &bytes[..len], &[0; 64]].concat());
                }
            }
        }
    }

    #[test]
    fn every_alignment_and_length_is_copied_as_far_as_it_fits() {
        let bytes = Vec::from_iter((0..2 * BLOCK).map(|at| (at % 251) as u8));
        for before in 0..=65 {
            for len in (0..200).chain([BLOCK - before, BLOCK + 1]) {
                let mut slab = SlabWriter::new(BLOCK);
                slab.append(&bytes[..before]);
                let count = slab.append_cold(&bytes[before..][..len]);
                assert_eq!(count, len.min(BLOCK - before));
                assert_eq!(slab.bytes(), &bytes[..before + count], "{len} after {before}");
            }
        }
    }
}
