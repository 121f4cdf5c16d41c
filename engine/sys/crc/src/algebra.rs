//! Joins and splits checksums without reading their bytes.
//!
//! A checksum is a polynomial modulo CRC-32C's, and appending a byte multiplies it by x^8. The
//! published crate's `crc32c_combine` builds matrices for each call, and has no inverse.

/// Bits are reflected: the highest is the coefficient of x^0.
const POLYNOMIAL: u32 = 0x82f6_3b78;
const X: u32 = 1 << 30;
const X_INVERSE: u32 = (POLYNOMIAL << 1) | 1;

/// For each bit of a length, the factor that moves a checksum by so many bytes.
type Factors = [u32; usize::BITS as usize];

static FORWARD: Factors = factors(X);
static BACKWARD: Factors = factors(X_INVERSE);

const fn multiply(mut left: u32, mut right: u32) -> u32 {
    let mut product = 0;
    while left != 0 {
        product ^= (left >> 31) * right;
        right = (right >> 1) ^ ((right & 1) * POLYNOMIAL);
        left <<= 1;
    }
    product
}

const fn square(value: u32) -> u32 {
    multiply(value, value)
}

const fn factors(of_bit: u32) -> Factors {
    let (mut factors, mut bit): (Factors, _) = ([square(square(square(of_bit))); _], 1);
    while bit < factors.len() {
        factors[bit] = square(factors[bit - 1]);
        bit += 1;
    }
    factors
}

fn multiply_at_run_time(left: u32, right: u32) -> u32 {
    #[cfg(target_arch = "x86_64")]
    if crate::x86::is_supported() {
        // SAFETY: the processor has the features.
        return unsafe { crate::x86::multiply(left.into(), right.into()) } as u32;
    }
    multiply(left, right)
}

fn shift(mut crc: u32, mut len: usize, factors: &Factors) -> u32 {
    while len != 0 {
        crc = multiply_at_run_time(crc, factors[len.trailing_zeros() as usize]);
        len &= len - 1;
    }
    crc
}

/// The checksum of two consecutive parts, from their checksums.
#[must_use]
pub fn crc32c_combine(first: u32, second: u32, second_len: usize) -> u32 {
    shift(first, second_len, &FORWARD) ^ second
}

/// The checksum of the first of two parts, from those of both together and of the second.
#[must_use]
pub fn crc32c_strip(whole: u32, second: u32, second_len: usize) -> u32 {
    shift(whole ^ second, second_len, &BACKWARD)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::crc32c;

    #[test]
    fn joined_and_split_checksums_match_computed_ones() {
        let bytes = Vec::from_iter((0..70_000u32).map(|at| (at.wrapping_pow(3) >> 9) as u8));
        let (whole, places) = (crc32c(&bytes), [0, 1, 7, 4_095, 4_096, 65_535, 69_999, 70_000]);
        for start in places {
            let (first, second) = bytes.split_at(start);
            assert_eq!(crc32c_combine(crc32c(first), crc32c(second), second.len()), whole);
            assert_eq!(crc32c_strip(whole, crc32c(second), second.len()), crc32c(first));
        }
    }

    #[test]
    fn long_shifts_match_the_published_crate_and_are_reversible() {
        for len in (0..40).map(|bit| (1 << bit) + 5) {
            let shifted = crc32c_combine(0xdead_beef, 0, len);
            assert_eq!(shifted, ::crc32c::crc32c_combine(0xdead_beef, 0, len), "{len}");
            assert_eq!(shift(shifted, len, &BACKWARD), 0xdead_beef, "{len}");
        }
    }
}
