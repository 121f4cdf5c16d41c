//! The spellings of JSON numbers, and exact division of decimals.

use std::cmp::Ordering;

use crate::json::Json;
use crate::number::Number;

/// Rewrites every number within a value.
pub(super) fn respell(json: &mut Json, spell: fn(&str) -> String) {
    match json {
        Json::Number(digits) => *digits = spell(digits),
        Json::Array(elements) => elements.iter_mut().for_each(|one| respell(one, spell)),
        Json::Object(fields) => fields.iter_mut().for_each(|(_, one)| respell(one, spell)),
        Json::Null | Json::Bool(_) | Json::String(_) => {}
    }
}

/// The nearest double of a number that the parser has accepted.
pub(super) fn double(digits: &str) -> f64 {
    digits.parse().expect("a JSON number")
}

/// The value of a number that is written as an integer of 64 bits, with or without a sign.
pub(super) fn integer(digits: &str) -> Option<i128> {
    digits
        .parse()
        .ok()
        .filter(|value| (i128::from(i64::MIN)..=i128::from(u64::MAX)).contains(value))
}

fn is_plain_integer(digits: &str) -> bool {
    !digits.contains(['.', 'e', 'E'])
}

/// The spelling of `BigDecimal`, through which Confluent's registry passes a schema's numbers.
pub(super) fn as_java_prints(text: &str) -> String {
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let Ok(exponent) = exponent.parse::<i32>() else { return text.to_owned() };
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let all = format!("{whole}{fraction}");
    let (sign, digits) = match all.trim_start_matches(['-', '0']) {
        "" => ("", "0"),
        digits => (if text.starts_with('-') { "-" } else { "" }, digits),
    };
    let scale = fraction.len() as i64 - i64::from(exponent);
    let magnitude = digits.len() as i64 - 1 - scale;
    match usize::try_from(scale) {
        Ok(0) => format!("{sign}{digits}"),
        Ok(scale) if magnitude >= -6 => {
            let padded = "0".repeat((scale + 1).saturating_sub(digits.len())) + digits;
            let (whole, fraction) = padded.split_at(padded.len() - scale);
            format!("{sign}{whole}.{fraction}")
        }
        _ => {
            let (first, rest) = digits.split_at(1);
            let point = if rest.is_empty() { "" } else { "." };
            format!("{sign}{first}{point}{rest}E{magnitude:+}")
        }
    }
}

/// A spelling that survives Karapace, which keeps integers and reads the rest as doubles.
pub(super) fn as_double(digits: &str) -> String {
    if is_plain_integer(digits) { digits.to_owned() } else { format!("{:?}", double(digits)) }
}

/// The order of two numbers by all their digits. `None` if an exponent has more than 64 bits.
pub(super) fn order(one: &str, other: &str) -> Option<Ordering> {
    Some(Number::parse(one)?.compare(Number::parse(other)?))
}

/// Whether the nearest double is printed with the same value.
pub(super) fn is_double(digits: &str) -> bool {
    order(digits, &format!("{:e}", double(digits))) == Some(Ordering::Equal)
}

/// One spelling for equal numbers, such as `1` and `1.0`, unless that would lose a digit.
pub(super) fn by_value(digits: &str) -> String {
    let spelled = match double(digits) {
        0.0 => "0".to_owned(),
        _ if is_plain_integer(digits) => digits.to_owned(),
        value if value.fract() == 0.0 && value.abs() < 1e19 => format!("{value:.0}"),
        value => format!("{value:?}"),
    };
    if order(&spelled, digits) == Some(Ordering::Equal) { spelled } else { digits.to_owned() }
}

/// Whether one positive number is a multiple of another, as decimals: 0.3 is a multiple of 0.1.
pub(super) fn is_multiple(number: f64, of: f64) -> bool {
    let ((number, high), (of, low)) = (decimal(number), decimal(of));
    // The digits end in no zero, so no further power of ten divides them.
    high >= low && (low..high).fold(number % of, |rest, _| rest * 10 % of) == 0
}

/// The shortest digits of a positive number, and their power of ten.
fn decimal(number: f64) -> (u64, i32) {
    let text = format!("{number:e}");
    let (mantissa, exponent) = text.split_once('e').expect("an exponent");
    let digits = mantissa.replace('.', "");
    let exponent = exponent.parse::<i32>().expect("an exponent") + 1 - digits.len() as i32;
    (digits.parse().expect("at most 17 digits"), exponent)
}
