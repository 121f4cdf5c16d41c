//! CRC-32C. The workspace uses this crate under the name `crc32c`, in place of the published one.
//!
//! That one detects arm64's CRC instructions at run time, but compiles its main loop without the
//! `crc` target feature, so every eight bytes cost a function call. A compiler flag would fix that
//! only for builds that read this repository's Cargo configuration, which `cargo install --git`
//! does not. On x86-64 large buffers use carry-less multiplication too. Others are forwarded.

mod algebra;
#[cfg(target_arch = "x86_64")]
mod x86;

pub use algebra::{crc32c_combine, crc32c_strip};

/// The checksum of `bytes`.
#[inline]
#[must_use]
pub fn crc32c(bytes: &[u8]) -> u32 {
    crc32c_append(0, bytes)
}

/// The checksum of the bytes whose checksum is `crc`, followed by `bytes`.
#[inline]
#[must_use]
pub fn crc32c_append(crc: u32, bytes: &[u8]) -> u32 {
    #[cfg(target_arch = "aarch64")]
    if std::arch::is_aarch64_feature_detected!("crc") {
        // SAFETY: the processor has the feature.
        return unsafe { append_on_arm64(crc, bytes) };
    }
    #[cfg(target_arch = "x86_64")]
    if bytes.len() >= x86::SMALL_BLOCK && x86::is_supported() {
        // SAFETY: the processor has the features.
        return unsafe { x86::append(crc, bytes) };
    }
    crc32c::crc32c_append(crc, bytes)
}

#[cfg(target_arch = "aarch64")]
#[target_feature(enable = "crc")]
fn append_on_arm64(crc: u32, bytes: &[u8]) -> u32 {
    use std::arch::aarch64::{__crc32cb, __crc32cd};

    let (lines, rest) = bytes.as_chunks::<64>();
    let (words, rest) = rest.as_chunks::<8>();
    let mut crc = !crc;
    // The compiler unrolls the inner loop.
    for line in lines {
        for word in line.as_chunks::<8>().0 {
            crc = __crc32cd(crc, u64::from_le_bytes(*word));
        }
    }
    for word in words {
        crc = __crc32cd(crc, u64::from_le_bytes(*word));
    }
    for byte in rest {
        crc = __crc32cb(crc, *byte);
    }
    !crc
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The definition, bit by bit.
    fn bitwise(bytes: &[u8]) -> u32 {
        let shift = |crc: u32, _| (crc >> 1) ^ ((crc & 1) * 0x82f6_3b78);
        !bytes.iter().fold(!0, |crc, byte| (0..8).fold(crc ^ u32::from(*byte), shift))
    }

    #[test]
    fn large_buffers_match_the_definition() {
        let bytes = Vec::from_iter((0..110_000u32).map(|at| (at.wrapping_pow(3) >> 9) as u8));
        for start in [0, 1, 21, 32] {
            for len in [2_047, 2_048, 4_097, 8_191, 8_192, 8_193, 16_383, 16_384, 24_583, 102_400] {
                let appended = crc32c_append(crc32c(&bytes[..start]), &bytes[start..][..len]);
                assert_eq!(appended, bitwise(&bytes[..start + len]), "{len} from {start}");
            }
        }
    }

    #[test]
    fn every_length_and_alignment_matches_the_definition() {
        assert_eq!(crc32c(b"123456789"), 0xe306_9283);
        let bytes: Vec<u8> = (0..200u8).map(|byte| byte.wrapping_mul(37)).collect();
        for start in 0..8 {
            for end in start..bytes.len() {
                let appended = crc32c_append(crc32c(&bytes[..start]), &bytes[start..end]);
                assert_eq!(appended, bitwise(&bytes[..end]), "{start}..{end}");
            }
        }
    }
}
