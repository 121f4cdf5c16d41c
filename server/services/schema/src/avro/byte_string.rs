//! Whether a JSON string may stand for the bytes of a logical type.
//!
//! Avro's JSON encoding has a character for each byte, so there the decimal `"5"` is 0.53. A person
//! who writes that string means 5. The plain style refuses what can be read in both ways.

use prost::encoding::decode_varint;

use super::decimal;
use super::logical::{Logical, is_printable, is_text};
use crate::schema::JsonStyle;

const FLAG: &str = "for Avro's JSON encoding, add --avro-json";

/// Why the bytes are refused, as the rest of a sentence that begins with their string.
pub(super) fn refusal(
    logical: Logical,
    bytes: &[u8],
    style: JsonStyle,
    is_default: bool,
) -> Option<String> {
    let is_plain = style == JsonStyle::Plain;
    let is_word = is_plain && !is_default && is_printable(bytes);
    match logical {
        Logical::Decimal { .. } if bytes.is_empty() => {
            Some("is no decimal: write a number without quotes".to_owned())
        }
        Logical::Decimal { precision, scale } => {
            // The plain style prints the bytes of a stored decimal that exceeds its precision.
            let is_checked = !is_plain || is_text(bytes);
            let is_excessive = is_checked && !decimal::fits(bytes, precision);
            // A default is bytes for every reader. A connector's "2" is 0.50, but "0.00" is a slip.
            let is_slip =
                || str::from_utf8(bytes).is_ok_and(|it| it.len() > 2 && it.parse::<f64>().is_ok());
            let is_doubtful = is_plain && is_checked && (!is_default || is_slip());
            if !is_excessive && !is_doubtful {
                return None;
            }
            let (read, advice) = ("would be read as the bytes of", "write a number without quotes");
            let number = decimal::show(bytes, scale);
            Some(match is_excessive {
                true => format!(
                    "{read} {}, which has more than {precision} digits: {advice}",
                    number.as_deref().unwrap_or("a decimal")
                ),
                false => format!("{read} {}: {advice}; {FLAG}", number?),
            })
        }
        Logical::BigDecimal if !is_big_decimal(bytes) => Some(
            "is no big-decimal: write a character for each byte of its length, digits and scale"
                .to_owned(),
        ),
        Logical::Uuid if is_word => Some(format!("is no UUID of 36 characters; {FLAG}")),
        Logical::Duration if is_word => Some(format!(
            "is text, and a duration is four bytes each of months, days and milliseconds; {FLAG}"
        )),
        _ => None,
    }
}

/// The unscaled value as Avro's `bytes`, and then the scale as an `int`.
fn is_big_decimal(mut bytes: &[u8]) -> bool {
    let zigzag = decode_varint(&mut bytes).ok().filter(|zigzag| *zigzag > 0 && zigzag % 2 == 0);
    let scale = zigzag.and_then(|zigzag| bytes.get(usize::try_from(zigzag / 2).ok()?..));
    scale.is_some_and(|mut scale| decode_varint(&mut scale).is_ok() && scale.is_empty())
}
