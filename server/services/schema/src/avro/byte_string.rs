//! Whether a JSON string may stand for the bytes of a logical type.
//!
//! Avro's JSON encoding has a character for each byte, so there the decimal `"5"` is 0.53. A person
//! who writes that string means 5. A string that can be read in both ways is refused, and is never
//! printed: a decimal gets one more sign byte in front, which keeps its value for every reader.

use std::borrow::Cow;

use prost::encoding::decode_varint;

use super::decimal;
use super::logical::{Logical, is_printable, is_text};

const FLAG: &str = "; for Avro's JSON encoding, add --avro-json";

/// What people and programs write in place of a number.
const WORDS: [&str; 7] = ["nan", "inf", "-inf", "infinity", "n/a", "null", "none"];

/// Which strings are taken for the bytes of a logical type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Strings {
    /// All: the writer has said that the JSON is Avro's encoding.
    Literal,
    /// Those that do not spell a value of the type.
    Standard,
    /// Those that no person would type.
    Plain,
}

/// Whether the characters are a number as people write it, such as `9.5`, `1,250`, `1e3` or `$5`.
fn spells_number(bytes: &[u8]) -> bool {
    let is_around = |byte: &u8| byte.is_ascii_whitespace() || b"+-$%\xa3\xa5".contains(byte);
    let start = bytes.iter().position(|byte| !is_around(byte)).unwrap_or(0);
    let end = bytes.iter().rposition(|byte| !is_around(byte)).map_or(0, |last| last + 1);
    let is_digits = |part: &[u8]| {
        part.iter().any(u8::is_ascii_digit)
            && part.iter().all(|byte| byte.is_ascii_digit() || b"+-.,_' ".contains(byte))
    };
    bytes[start..end].splitn(2, |byte| b"eE".contains(byte)).all(is_digits)
        || WORDS.iter().any(|word| bytes.eq_ignore_ascii_case(word.as_bytes()))
}

/// The byte that may go before a two's complement without changing its value.
fn sign_byte(bytes: &[u8]) -> u8 {
    if bytes.first().is_some_and(|first| *first >= 0x80) { 0xff } else { 0 }
}

/// Whether a decimal's bytes spell a number after any sign bytes.
fn hides_number(bytes: &[u8]) -> bool {
    let sign = sign_byte(bytes);
    let rest = &bytes[bytes.iter().take_while(|byte| **byte == sign).count()..];
    sign_byte(rest) == sign && spells_number(rest)
}

/// The bytes to print for stored ones. `None` if a fixed type has no room for another byte, so that
/// only its plain value is unambiguous.
pub(super) fn printed(logical: Logical, bytes: &[u8], is_fixed: bool) -> Option<Cow<'_, [u8]>> {
    match logical {
        Logical::Decimal { .. } if is_fixed && spells_number(bytes) => None,
        Logical::Decimal { .. } if !is_fixed && hides_number(bytes) => {
            Some([&[sign_byte(bytes)], bytes].concat().into())
        }
        Logical::Uuid if is_printable(bytes) => None,
        _ => Some(bytes.into()),
    }
}

/// Removes the byte that [`printed`] has added to a decimal of type `bytes`.
pub(super) fn drop_sign_byte(bytes: &mut Vec<u8>) {
    if bytes.first() == Some(&sign_byte(bytes)) && hides_number(bytes) {
        bytes.remove(0);
    }
}

/// Why the bytes are refused, as the rest of a sentence that begins with their string.
pub(super) fn refusal(
    logical: Logical,
    bytes: &[u8],
    strings: Strings,
    is_default: bool,
) -> Option<String> {
    let is_plain = strings == Strings::Plain;
    let flag = if is_plain { FLAG } else { "" };
    let is_word = strings != Strings::Literal && !is_default && is_printable(bytes);
    match logical {
        Logical::Decimal { .. } if bytes.is_empty() => {
            Some("is no decimal: write a number without quotes".to_owned())
        }
        Logical::Decimal { precision, scale } => {
            // The plain style prints the bytes of a stored decimal that exceeds its precision.
            let is_checked = !is_plain || is_text(bytes);
            let is_excessive = is_checked && !decimal::fits(bytes, precision);
            if !is_excessive && !is_doubtful(bytes, strings, is_default) {
                return None;
            }
            let (read, advice) = ("would be read as the bytes of", "write a number without quotes");
            let number = decimal::show(bytes, scale);
            Some(match is_excessive {
                true => format!(
                    "{read} {}, which has more than {precision} digits: {advice}",
                    number.as_deref().unwrap_or("a decimal")
                ),
                false => format!("{read} {}: {advice}{flag}", number?),
            })
        }
        Logical::BigDecimal if !is_big_decimal(bytes) => Some(
            "is no big-decimal: write a character for each byte of its length, digits and scale"
                .to_owned(),
        ),
        Logical::Uuid if is_word => Some(format!("is no UUID of 36 characters{flag}")),
        Logical::Duration if is_word => Some(format!(
            "is text, and a duration is four bytes each of months, days and milliseconds{flag}"
        )),
        _ => None,
    }
}

/// Whether the writer of a decimal's string may have meant its characters, and not its bytes.
fn is_doubtful(bytes: &[u8], strings: Strings, is_default: bool) -> bool {
    match strings {
        Strings::Literal => false,
        // A default is bytes for every reader. A connector's "2" is 0.50, but "0.00" is a slip.
        _ if is_default => {
            str::from_utf8(bytes).is_ok_and(|it| it.len() > 2 && it.parse::<f64>().is_ok())
        }
        Strings::Standard => spells_number(bytes),
        Strings::Plain => is_text(bytes) && (spells_number(bytes) || !hides_number(bytes)),
    }
}

/// The unscaled value as Avro's `bytes`, and then the scale as an `int`.
fn is_big_decimal(mut bytes: &[u8]) -> bool {
    let zigzag = decode_varint(&mut bytes).ok().filter(|zigzag| *zigzag > 0 && zigzag % 2 == 0);
    let scale = zigzag.and_then(|zigzag| bytes.get(usize::try_from(zigzag / 2).ok()?..));
    scale.is_some_and(|mut scale| decode_varint(&mut scale).is_ok() && scale.is_empty())
}
