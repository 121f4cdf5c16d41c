//! CRC-32C of large buffers on x86-64 with AVX2.
//!
//! The CRC instruction takes at most eight bytes a cycle. Carry-less multiplication runs on other
//! ports, so it folds the first half of each block while that instruction takes the second half.

use std::arch::x86_64::{
    __m128i, __m256i, _mm_clmulepi64_si128, _mm_crc32_u32, _mm_crc32_u64, _mm_cvtsi64_si128,
    _mm_cvtsi128_si64, _mm_loadu_si128, _mm_set_epi64x, _mm_setzero_si128, _mm_xor_si128,
    _mm256_clmulepi64_epi128, _mm256_loadu_si256, _mm256_set_epi64x, _mm256_setzero_si256,
    _mm256_xor_si256,
};

/// Bytes of a block, and of a smaller one for the rest of a buffer.
const LARGE_BLOCK: usize = 8192;
pub(crate) const SMALL_BLOCK: usize = 2048;

/// Independent vectors in the first half, and independent streams in the second.
const LANES: usize = 4;
/// Bytes of a vector, and of one step of a stream.
const STEP: usize = 32;

/// The factors that move the two words of 128 bits to the next step.
const LOW: i64 = power(8 * LANES * STEP + 31);
const HIGH: i64 = power(8 * LANES * STEP - 33);

/// x to this power, modulo the polynomial, with reflected bits.
const fn power(mut exponent: usize) -> i64 {
    let mut remainder = 1 << 31;
    while exponent > 0 {
        remainder = (remainder >> 1) ^ ((remainder & 1) * 0x82f6_3b78);
        exponent -= 1;
    }
    remainder
}

pub(crate) fn is_supported() -> bool {
    is_x86_feature_detected!("avx2") && is_x86_feature_detected!("pclmulqdq")
}

/// The product of two polynomials. The shift aligns the 63 reflected bits of the full product.
#[target_feature(enable = "avx2,pclmulqdq")]
pub(crate) fn multiply(left: u64, right: i64) -> u64 {
    let (left, right) = (_mm_cvtsi64_si128(left.cast_signed()), _mm_cvtsi64_si128(right));
    let product = _mm_cvtsi128_si64(_mm_clmulepi64_si128::<0>(left, right)).cast_unsigned() << 1;
    u64::from(_mm_crc32_u32(0, product as u32)) ^ (product >> 32)
}

/// As [`crc32c_append`](crate::crc32c_append).
#[target_feature(enable = "avx2,pclmulqdq")]
pub(crate) fn append(crc: u32, bytes: &[u8]) -> u32 {
    let (large, rest) = bytes.as_chunks::<LARGE_BLOCK>();
    let (small, rest) = rest.as_chunks::<SMALL_BLOCK>();
    let state = append_blocks(append_blocks(u64::from(!crc), large), small);
    crc32c::crc32c_append(!(state as u32), rest)
}

#[target_feature(enable = "avx2,pclmulqdq")]
fn append_blocks<const BLOCK: usize>(mut state: u64, blocks: &[[u8; BLOCK]]) -> u64 {
    let is_wide = is_x86_feature_detected!("vpclmulqdq");
    for block in blocks {
        // SAFETY: the processor has the feature.
        let (words, streams) = if is_wide { unsafe { fold_256(block) } } else { fold_128(block) };
        let mut of_block = 0;
        for word in words {
            of_block = _mm_crc32_u64(of_block, word);
        }
        for stream in streams {
            of_block = multiply(of_block, const { power(8 * BLOCK / 2 / LANES) }) ^ stream;
        }
        state = multiply(state, const { power(8 * BLOCK) }) ^ of_block;
    }
    state
}

/// Words with the checksum of a block's first half, and the states of the second half's streams.
type Folded = ([u64; 4 * LANES], [u64; LANES]);

#[target_feature(enable = "avx2,vpclmulqdq")]
fn fold_256<const BLOCK: usize>(block: &[u8; BLOCK]) -> Folded {
    let (factors, steps) = (_mm256_set_epi64x(HIGH, LOW, HIGH, LOW), BLOCK / 2 / LANES / STEP);
    let (folded, streamed) = block.as_chunks::<STEP>().0.split_at(BLOCK / 2 / STEP);
    let (mut vectors, mut streams) = ([_mm256_setzero_si256(); LANES], [0; LANES]);
    for step in 0..steps {
        for lane in 0..LANES {
            // SAFETY: the array has the 32 bytes of a vector, and the load needs no alignment.
            let next = unsafe { _mm256_loadu_si256(folded[step * LANES + lane].as_ptr().cast()) };
            let low = _mm256_clmulepi64_epi128::<0x00>(vectors[lane], factors);
            let high = _mm256_clmulepi64_epi128::<0x11>(vectors[lane], factors);
            vectors[lane] = _mm256_xor_si256(_mm256_xor_si256(low, next), high);
            for word in streamed[lane * steps + step].as_chunks().0 {
                streams[lane] = _mm_crc32_u64(streams[lane], u64::from_le_bytes(*word));
            }
        }
    }
    // SAFETY: both types have the same size, and any bits are valid in them.
    (unsafe { std::mem::transmute::<[__m256i; LANES], [u64; 4 * LANES]>(vectors) }, streams)
}

/// The same in halves of vectors, for processors before Ice Lake and Zen 3.
#[target_feature(enable = "avx2,pclmulqdq")]
fn fold_128<const BLOCK: usize>(block: &[u8; BLOCK]) -> Folded {
    let (factors, steps) = (_mm_set_epi64x(HIGH, LOW), BLOCK / 2 / LANES / STEP);
    let (folded, streamed) = block.as_chunks::<{ STEP / 2 }>().0.split_at(BLOCK / STEP);
    let (mut vectors, mut streams) = ([_mm_setzero_si128(); 2 * LANES], [0; LANES]);
    for step in 0..steps {
        for half in 0..2 * LANES {
            // SAFETY: the array has the 16 bytes of a vector, and the load needs no alignment.
            let next = unsafe { _mm_loadu_si128(folded[step * 2 * LANES + half].as_ptr().cast()) };
            let low = _mm_clmulepi64_si128::<0x00>(vectors[half], factors);
            let high = _mm_clmulepi64_si128::<0x11>(vectors[half], factors);
            vectors[half] = _mm_xor_si128(_mm_xor_si128(low, next), high);
            let lane = half % LANES;
            for word in streamed[2 * (lane * steps + step) + half / LANES].as_chunks().0 {
                streams[lane] = _mm_crc32_u64(streams[lane], u64::from_le_bytes(*word));
            }
        }
    }
    // SAFETY: both types have the same size, and any bits are valid in them.
    (unsafe { std::mem::transmute::<[__m128i; 2 * LANES], [u64; 4 * LANES]>(vectors) }, streams)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The crate's other tests reach only the wider one.
    #[test]
    fn both_widths_agree() {
        let block: [u8; LARGE_BLOCK] = std::array::from_fn(|at| (at.pow(3) >> 9) as u8);
        if is_supported() && is_x86_feature_detected!("vpclmulqdq") {
            // SAFETY: the processor has the features.
            unsafe { assert_eq!(fold_128(&block), fold_256(&block)) }
        }
    }
}
