//! The encoding of a JSON value that is no message.

use base64::Engine;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use prost::encoding::encode_varint;
use prost_reflect::Kind;

use super::NULL_VALUE;
use crate::json::Json;
use crate::protobuf::lower;

/// Appends a value without its key and its length. `None` if the type has no such value.
pub(in crate::protobuf) fn write(json: &Json, kind: &Kind, out: &mut Vec<u8>) -> Option<()> {
    let zigzag = |number: i64| ((number << 1) ^ (number >> 63)) as u64;
    match (kind, json) {
        (Kind::Bool, Json::Bool(value)) => out.push(u8::from(*value)),
        (Kind::String, Json::String(text)) => out.extend(text.as_bytes()),
        (Kind::Bytes, Json::String(text)) => out.extend(base64(text)?),
        (Kind::Enum(kind), Json::Null) if kind.full_name() == NULL_VALUE => out.push(0),
        (Kind::Enum(kind), Json::String(name)) => {
            encode_varint(lower::enum_number(kind, name)? as u64, out);
        }
        (_, Json::Number(text) | Json::String(text)) => {
            // Digits must not overflow to infinity.
            let is_word = !text.contains(|c: char| c.is_ascii_digit());
            match kind {
                Kind::Int32 | Kind::Enum(_) => encode_varint(integer::<i32>(text)? as u64, out),
                Kind::Int64 => encode_varint(integer::<i64>(text)? as u64, out),
                Kind::Uint32 => encode_varint(integer::<u32>(text)?.into(), out),
                Kind::Uint64 => encode_varint(integer(text)?, out),
                Kind::Sint32 => encode_varint(zigzag(integer::<i32>(text)?.into()), out),
                Kind::Sint64 => encode_varint(zigzag(integer(text)?), out),
                Kind::Fixed32 => out.extend(integer::<u32>(text)?.to_le_bytes()),
                Kind::Fixed64 => out.extend(integer::<u64>(text)?.to_le_bytes()),
                Kind::Sfixed32 => out.extend(integer::<i32>(text)?.to_le_bytes()),
                Kind::Sfixed64 => out.extend(integer::<i64>(text)?.to_le_bytes()),
                Kind::Float => {
                    let number = text.parse::<f32>().ok().filter(|one| is_word || one.is_finite());
                    out.extend(number?.to_le_bytes());
                }
                Kind::Double => {
                    let number = text.parse::<f64>().ok().filter(|one| is_word || one.is_finite());
                    out.extend(number?.to_le_bytes());
                }
                Kind::Bool | Kind::String | Kind::Bytes | Kind::Message(_) => return None,
            }
        }
        _ => return None,
    }
    Some(())
}

/// A whole number, also as `1.0` or `1e3`, with no detour through a float.
fn integer<T: TryFrom<i128>>(text: &str) -> Option<T> {
    if let Ok(number) = text.parse::<i128>() {
        return number.try_into().ok();
    }
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let fraction = Some(fraction.trim_end_matches('0')).filter(|_| !whole.is_empty())?;
    let digits: i128 = format!("{whole}{fraction}").parse().ok()?;
    let shift = exponent.parse::<i32>().ok()?.checked_sub(fraction.len().try_into().ok()?)?;
    let factor = 10_i128.checked_pow(shift.unsigned_abs())?;
    let number = match shift {
        0.. => digits.checked_mul(factor),
        _ => (digits % factor == 0).then_some(digits / factor),
    };
    number?.try_into().ok()
}

/// In either alphabet, with or without padding.
fn base64(text: &str) -> Option<Vec<u8>> {
    const LENIENT: GeneralPurposeConfig = GeneralPurposeConfig::new()
        .with_decode_allow_trailing_bits(true)
        .with_decode_padding_mode(DecodePaddingMode::Indifferent);
    const STANDARD: GeneralPurpose = GeneralPurpose::new(&base64::alphabet::STANDARD, LENIENT);
    const URL_SAFE: GeneralPurpose = GeneralPurpose::new(&base64::alphabet::URL_SAFE, LENIENT);
    STANDARD.decode(text).or_else(|_| URL_SAFE.decode(text)).ok()
}
