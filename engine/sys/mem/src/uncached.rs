//! Copies to memory that is in no cache, and whose next reader is usually the disk.
//!
//! An ordinary store first reads its cache line from memory, and evicts another. A non-temporal one
//! does neither. Architectures other than x86-64 use an ordinary copy.

/// Copies `bytes` to `target`.
///
/// # Safety
/// `target` is valid for writes of that many bytes, and does not overlap them.
#[cfg(target_arch = "x86_64")]
pub(crate) unsafe fn copy(bytes: &[u8], target: *mut u8) {
    use std::arch::x86_64::{__m128i, _mm_loadu_si128, _mm_sfence, _mm_stream_si128};

    const LINE: usize = 64;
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
    fn every_alignment_and_length_is_copied_as_far_as_it_fits() {
        let bytes = Vec::from_iter((0..2 * BLOCK).map(|at| (at % 251) as u8));
        for before in 0..=65 {
            for len in (0..200).chain([BLOCK - before, BLOCK + 1]) {
                let mut slab = SlabWriter::new(BLOCK);
                slab.append(&bytes[..before]);
                let count = slab.append_uncached(&bytes[before..][..len]);
                assert_eq!(count, len.min(BLOCK - before));
                assert_eq!(slab.bytes(), &bytes[..before + count], "{len} after {before}");
            }
        }
    }
}
