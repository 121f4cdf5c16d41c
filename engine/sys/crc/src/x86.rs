//! CRC-32C of large buffers on x86-64 with VPCLMULQDQ.
//!
//! The CRC instruction takes at most eight bytes a cycle. Carry-less multiplication runs on other
//! ports, so it folds the first half of each block while that instruction takes the second half.

use std::arch::x86_64::{
    __m256i, _mm_clmulepi64_si128, _mm_crc32_u64, _mm_cvtsi64_si128, _mm_cvtsi128_si64,
    _mm256_clmulepi64_epi128, _mm256_loadu_si256, _mm256_set_epi64x, _mm256_setzero_si256,
    _mm256_xor_si256,
};

/// Bytes of a block.
pub(crate) const BLOCK: usize = 8192;

/// Independent vectors in the first half, and independent streams in the second.
const LANES: usize = 4;
/// Bytes of a vector, and of one step of a stream.
const STEP: usize = 32;
const STREAM: usize = BLOCK / 2 / LANES;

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
    is_x86_feature_detected!("avx2") && is_x86_feature_detected!("vpclmulqdq")
}

/// The state after `BYTES` further zeros. The multiplication and the reduction add 33 bits.
#[target_feature(enable = "avx2,vpclmulqdq")]
fn shift<const BYTES: usize>(state: u64) -> u64 {
    let factor = _mm_cvtsi64_si128(const { power(8 * BYTES - 33) });
    let product = _mm_clmulepi64_si128::<0>(_mm_cvtsi64_si128(state.cast_signed()), factor);
    _mm_crc32_u64(0, _mm_cvtsi128_si64(product).cast_unsigned())
}

/// As [`crc32c_append`](crate::crc32c_append).
#[target_feature(enable = "avx2,vpclmulqdq")]
pub(crate) fn append(crc: u32, bytes: &[u8]) -> u32 {
    let (blocks, rest) = bytes.as_chunks();
    let mut state = u64::from(!crc);
    for block in blocks {
        state = shift::<BLOCK>(state) ^ state_after(block);
    }
    crc32c::crc32c_append(!(state as u32), rest)
}

/// The state after a block, from the state 0.
#[target_feature(enable = "avx2,vpclmulqdq")]
fn state_after(block: &[u8; BLOCK]) -> u64 {
    let (low, high) = const { (power(8 * LANES * STEP + 31), power(8 * LANES * STEP - 33)) };
    let factors = _mm256_set_epi64x(high, low, high, low);
    let (folded, streamed) = block.as_chunks::<STEP>().0.split_at(BLOCK / 2 / STEP);
    let (mut vectors, mut streams) = ([_mm256_setzero_si256(); LANES], [0; LANES]);
    for step in 0..STREAM / STEP {
        for lane in 0..LANES {
            // SAFETY: the array has the 32 bytes of a vector, and the load needs no alignment.
            let next = unsafe { _mm256_loadu_si256(folded[step * LANES + lane].as_ptr().cast()) };
            let low = _mm256_clmulepi64_epi128::<0x00>(vectors[lane], factors);
            let high = _mm256_clmulepi64_epi128::<0x11>(vectors[lane], factors);
            vectors[lane] = _mm256_xor_si256(_mm256_xor_si256(low, next), high);
            for word in streamed[lane * (STREAM / STEP) + step].as_chunks().0 {
                streams[lane] = _mm_crc32_u64(streams[lane], u64::from_le_bytes(*word));
            }
        }
    }
    // SAFETY: both types have the same size, and any bits are valid in them.
    let words = unsafe { std::mem::transmute::<[__m256i; LANES], [u64; 4 * LANES]>(vectors) };
    let mut state = 0;
    for word in words {
        state = _mm_crc32_u64(state, word);
    }
    for stream in streams {
        state = shift::<STREAM>(state) ^ stream;
    }
    state
}
