//! The conversions that Confluent's JSON reader makes, and that clients therefore rely on.

use std::collections::BTreeMap;

use serde::de::Error;
use serde::{Deserialize, Deserializer};
use serde_json::Value;

/// A struct with this flattened field refuses an array, which serde would read as its fields.
pub(crate) type ObjectOnly = ();

/// Null is the default.
pub(crate) fn or_default<'de, D, T>(parser: D) -> Result<T, D::Error>
where
    D: Deserializer<'de>,
    T: Deserialize<'de> + Default,
{
    Ok(Option::deserialize(parser)?.unwrap_or_default())
}

/// An integer may be quoted, or written as 1.0.
pub(crate) fn integer<'de, D: Deserializer<'de>>(parser: D) -> Result<Option<i32>, D::Error> {
    let number = match Value::deserialize(parser)? {
        Value::Null => return Ok(None),
        Value::Number(number) => number.as_f64().and_then(|float| {
            let whole = float as i32;
            (f64::from(whole) == float).then_some(whole)
        }),
        Value::String(digits) => digits.parse().ok(),
        _ => None,
    };
    number.map(Some).ok_or_else(|| D::Error::custom("expected an integer of 32 bits"))
}

/// Numbers and booleans count as strings.
pub(crate) fn strings<'de, D: Deserializer<'de>>(
    parser: D,
) -> Result<BTreeMap<String, String>, D::Error> {
    let values: BTreeMap<String, Value> = or_default(parser)?;
    let texts = values.into_iter().map(|(name, value)| match value {
        Value::String(text) => Ok((name, text)),
        Value::Bool(_) | Value::Number(_) => Ok((name, value.to_string())),
        _ => Err(D::Error::custom(format!("expected a string as the value of '{name}'"))),
    });
    texts.collect()
}
