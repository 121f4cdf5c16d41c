//! Whether a JSON string may stand for the bytes of a logical type.
//!
//! Avro's JSON encoding has a character for each byte, so there the decimal `"5"` is 0.53, and
//! `"free"` is 17187730.93. A string that a person could have written is refused, and is never
//! printed: a decimal gets one more sign byte in front, which keeps its value for every reader.

use std::borrow::Cow;

use prost::encoding::decode_varint;

use super::decimal;
use super::logical::Logical;

const FLAG: &str = "; for Avro's JSON encoding, add --avro-json";
const ESCAPE: &str = ", or repeat the sign byte before bytes that look like text";

/// Which strings are taken for the bytes of a logical type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Strings {
    /// All: the writer has said that the JSON is Avro's encoding.
    Literal,
    /// Those that no person would write.
    Standard,
    /// The same, in a command that has a flag for `Literal`.
    Plain,
}

/// Whether the characters are all of text. That includes U+0080 to U+009F, which a `€` or a dash
/// becomes when UTF-8 or Windows-1252 is read as Latin-1.
fn is_typed(bytes: &[u8]) -> bool {
    bytes.iter().all(|byte| byte.is_ascii_whitespace() || !byte.is_ascii_control())
}

fn is_printable(bytes: &[u8]) -> bool {
    bytes.iter().all(|byte| matches!(byte, b' '..=b'~'))
}

/// The byte that may go before a two's complement without changing its value.
fn sign_byte(bytes: &[u8]) -> u8 {
    if bytes.first().is_some_and(|first| *first >= 0x80) { 0xff } else { 0 }
}

/// Whether the first byte only repeats the sign of the second.
fn is_padded(bytes: &[u8]) -> bool {
    matches!(bytes, [first, rest @ ..] if !rest.is_empty() && *first == sign_byte(rest))
}

/// Whether a person could have written a decimal's string. No text begins with a sign byte too
/// many, which for a negative number is `ÿ` before another character beyond ASCII.
fn is_text(bytes: &[u8]) -> bool {
    !is_padded(bytes) && is_typed(bytes)
}

/// Whether a decimal's bytes are text in their shortest form.
fn hides_text(mut bytes: &[u8]) -> bool {
    while is_padded(bytes) {
        bytes = &bytes[1..];
    }
    !bytes.is_empty() && is_typed(bytes)
}

/// The bytes to print for stored ones. `None` if a fixed type has no room for another byte, so that
/// only its plain value is unambiguous.
pub(super) fn printed(logical: Logical, bytes: &[u8], is_fixed: bool) -> Option<Cow<'_, [u8]>> {
    match logical {
        Logical::Decimal { .. } if is_fixed && is_text(bytes) => None,
        Logical::Decimal { .. } if !is_fixed && hides_text(bytes) => {
            Some([&[sign_byte(bytes)], bytes].concat().into())
        }
        Logical::Uuid if is_printable(bytes) => None,
        _ => Some(bytes.into()),
    }
}

/// Removes the byte that [`printed`] has added to a decimal of type `bytes`.
pub(super) fn drop_sign_byte(bytes: &mut Vec<u8>) {
    if is_padded(bytes) && hides_text(bytes) {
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
    let flag = if strings == Strings::Plain { FLAG } else { "" };
    let is_checked = strings != Strings::Literal && !is_default;
    let is_word = is_checked && is_printable(bytes);
    match logical {
        Logical::Decimal { .. } if bytes.is_empty() => {
            Some("is no decimal: write a number without quotes".to_owned())
        }
        Logical::Decimal { precision, scale } => {
            let is_excessive = !decimal::fits(bytes, precision);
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
                false if is_default => format!("{read} {}: {advice}{flag}", number?),
                false => format!("{read} {}: {advice}{ESCAPE}{flag}", number?),
            })
        }
        Logical::BigDecimal if is_word || !is_big_decimal(bytes) => Some(
            "is no big-decimal: write a character for each byte of its length, digits and scale"
                .to_owned(),
        ),
        Logical::Uuid if is_word => Some(format!("is no UUID of 36 characters{flag}")),
        Logical::Duration if is_checked && is_typed(bytes) => Some(format!(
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
        Strings::Standard | Strings::Plain => is_text(bytes),
    }
}

/// The unscaled value as Avro's `bytes`, and then the scale as an `int`.
fn is_big_decimal(mut bytes: &[u8]) -> bool {
    let zigzag = decode_varint(&mut bytes).ok().filter(|zigzag| *zigzag > 0 && zigzag % 2 == 0);
    let scale = zigzag.and_then(|zigzag| bytes.get(usize::try_from(zigzag / 2).ok()?..));
    scale.is_some_and(|mut scale| decode_varint(&mut scale).is_ok() && scale.is_empty())
}
