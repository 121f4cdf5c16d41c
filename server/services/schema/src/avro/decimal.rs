//! A decimal as a JSON number, and as the two's complement of its unscaled value.

use std::f64::consts::LOG2_10;

use num_bigint::{BigInt, BigUint, Sign};

use super::number::unscaled;

/// The most digits of a decimal that is a JSON number. Parsers refuse a number beyond 1e308.
pub(super) const DIGITS: u32 = 300;

/// Whether the bytes are a number of at most `precision` digits.
pub(super) fn fits(bytes: &[u8], precision: u32) -> bool {
    let value = BigInt::from_signed_bytes_be(bytes);
    let spare_bits = f64::from(precision) * LOG2_10 - value.bits() as f64;
    // A huge power takes long, so the last bit of such a precision is not checked.
    let is_below =
        || precision > DIGITS || *value.magnitude() < BigUint::from(10_u8).pow(precision);
    !bytes.is_empty() && (spare_bits >= 0.0 || (spare_bits > -1.0 && is_below()))
}

/// The JSON number.
pub(super) fn show(bytes: &[u8], scale: u32) -> Option<String> {
    if scale > DIGITS || !fits(bytes, DIGITS) {
        return None;
    }
    let (value, scale) = (BigInt::from_signed_bytes_be(bytes), scale as usize);
    let digits = format!("{:01$}", value.magnitude(), scale + 1);
    let (whole, fraction) = digits.split_at(digits.len() - scale);
    let sign = if value.sign() == Sign::Minus { "-" } else { "" };
    Some(format!("{sign}{whole}{}{fraction}", if scale > 0 { "." } else { "" }))
}

/// The bytes of a JSON number, unless digits would be lost. `size` is that of a fixed type.
pub(super) fn read(
    number: &str,
    precision: u32,
    scale: u32,
    size: Option<usize>,
) -> Option<Vec<u8>> {
    let value: BigInt = unscaled(number, scale, precision.min(DIGITS))?.parse().ok()?;
    let shortest = value.to_signed_bytes_be();
    let padding = size.map_or(Some(0), |size| size.checked_sub(shortest.len()))?;
    let mut padded = vec![if value.sign() == Sign::Minus { 0xff } else { 0 }; padding];
    padded.extend(shortest);
    Some(padded)
}
