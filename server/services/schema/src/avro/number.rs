//! Numbers as Java reads and prints them.

use std::fmt::{Debug, UpperExp, Write};

use crate::json::Json;

/// Appends a `float` or a `double` as JSON. NaN and the infinities are strings.
pub(super) fn push_float<F: Copy + Debug + UpperExp + Into<f64>>(out: &mut String, value: F) {
    let wide: f64 = value.into();
    if let Some(name) = special_name(wide) {
        _ = write!(out, "\"{name}\"");
    } else if wide == 0.0 || (1e-3..1e7).contains(&wide.abs()) {
        _ = write!(out, "{value:?}");
    } else {
        let text = format!("{value:E}");
        *out += &if text.contains('.') { text } else { text.replace('E', ".0E") };
    }
}

pub(super) fn float_json<F: Copy + Debug + UpperExp + Into<f64>>(value: F) -> Json {
    if let Some(name) = special_name(value.into()) {
        return Json::String(name.to_owned());
    }
    let mut digits = String::new();
    push_float(&mut digits, value);
    Json::Number(digits)
}

fn special_name(value: f64) -> Option<&'static str> {
    match value {
        f64::INFINITY => Some("Infinity"),
        f64::NEG_INFINITY => Some("-Infinity"),
        _ => value.is_nan().then_some("NaN"),
    }
}

/// The value of a string that stands for a number which JSON lacks.
pub(super) fn special_value(text: &str) -> Option<f64> {
    match text {
        "NaN" => Some(f64::NAN),
        "Infinity" | "+Infinity" | "INF" => Some(f64::INFINITY),
        "-Infinity" | "-INF" => Some(f64::NEG_INFINITY),
        _ => None,
    }
}

/// Reads a default that is written as a string, such as `"1.5"`, `"2f"` or `"NaN"`.
pub(super) fn parse_double(text: &str) -> Option<f64> {
    let text = text.trim_matches(|c| c <= ' ');
    let digits = text.strip_suffix(['f', 'F', 'd', 'D']).unwrap_or(text);
    match digits.bytes().all(|byte| byte.is_ascii_digit() || b"+-.eE".contains(&byte)) {
        true => digits.parse().ok(),
        false => special_value(text).filter(|_| !text.ends_with("INF")),
    }
}

pub(super) fn is_integer(digits: &str) -> bool {
    !digits.contains(['.', 'e', 'E'])
}

/// A copy in which every number has Java's spelling.
pub(super) fn respelled(json: &Json) -> Json {
    match json {
        Json::Number(digits) if digits == "-0" => Json::Number("0".to_owned()),
        Json::Number(digits) if !is_integer(digits) => {
            float_json(digits.parse::<f64>().expect("a JSON number"))
        }
        Json::Array(elements) => Json::Array(elements.iter().map(respelled).collect()),
        Json::Object(fields) => Json::Object(
            fields.iter().map(|(name, value)| (name.clone(), respelled(value))).collect(),
        ),
        other => other.clone(),
    }
}

/// A JSON number times ten to the power of `scale`, if that is a whole number of at most
/// `most` digits.
pub(super) fn unscaled(number: &str, scale: u32, most: u32) -> Option<String> {
    let (mantissa, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let digits = format!("{whole}{fraction}");
    let significant = digits.trim_end_matches('0');
    if matches!(significant, "" | "-") {
        return Some("0".to_owned());
    }
    let zeros = (digits.len() - significant.len()) as i64 - fraction.len() as i64;
    let power = i64::from(exponent.parse::<i32>().ok()?) + i64::from(scale) + zeros;
    let (power, digits) =
        (usize::try_from(power).ok()?, significant.trim_start_matches(['-', '0']));
    let sign = if number.starts_with('-') { "-" } else { "" };
    (digits.len() + power <= most as usize).then(|| format!("{sign}{digits}{}", "0".repeat(power)))
}
