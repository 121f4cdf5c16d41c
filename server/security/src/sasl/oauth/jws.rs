//! The three parts of a signed token (RFC 7515), read as by jose4j, which Kafka uses.

use base64::Engine;
use base64::alphabet::URL_SAFE;
use base64::engine::general_purpose::{GeneralPurpose, NO_PAD};
use serde_json::Value;

/// A token whose signature has not been checked.
pub(super) struct Jws<'a> {
    pub(super) header: Value,
    pub(super) payload: String,
    /// The text that the signature covers.
    pub(super) signed: &'a str,
    pub(super) signature: Vec<u8>,
}

impl Jws<'_> {
    pub(super) fn parse(token: &str) -> Option<Jws<'_>> {
        let (signed, signature) = token.rsplit_once('.')?;
        let (header, payload) = signed.split_once('.').filter(|(_, rest)| !rest.contains('.'))?;
        let text = |part: &str| String::from_utf8(decode(part)?).ok();
        let header = object(&text(header)?)?;
        let is_understood = match &header["crit"] {
            Value::Array(extensions) => extensions.iter().all(|name| name == "b64"),
            other => other.is_null(),
        };
        let is_valid = is_understood
            && header["b64"] != false
            && first_mistyped(&header, &["alg", "kid", "cty", "x5t", "x5t#S256"]).is_none();
        let (payload, signature) = (text(payload)?, decode(signature)?);
        is_valid.then_some(Jws { header, payload, signed, signature })
    }

    /// Whether the payload is another token.
    pub(super) fn is_nested(&self) -> bool {
        let content = self.header["cty"].as_str().unwrap_or_default();
        ["jwt", "application/jwt"].iter().any(|name| content.eq_ignore_ascii_case(name))
    }
}

/// Base64 in either alphabet, with or without padding and line breaks.
pub(super) fn decode(text: &str) -> Option<Vec<u8>> {
    const ENGINE: GeneralPurpose =
        GeneralPurpose::new(&URL_SAFE, NO_PAD.with_decode_allow_trailing_bits(true));
    let text = String::from_iter(text.split_ascii_whitespace());
    ENGINE.decode(text.trim_end_matches('=').replace('+', "-").replace('/', "_")).ok()
}

/// The first of these members that is present and is no string.
pub(super) fn first_mistyped<'a>(object: &Value, names: &[&'a str]) -> Option<&'a str> {
    names.iter().copied().find(|name| !matches!(object[*name], Value::Null | Value::String(_)))
}

/// A JSON object in which no name is repeated, since parsers disagree on which value counts.
pub(super) fn object(text: &str) -> Option<Value> {
    let value: Value = serde_json::from_str(text).ok()?;
    // Outside of strings, valid JSON has one colon for each member.
    let (mut written, mut is_in_string, mut is_escaped) = (0, false, false);
    for byte in text.bytes() {
        is_in_string ^= byte == b'"' && !is_escaped;
        is_escaped = byte == b'\\' && !is_escaped;
        written += usize::from(byte == b':' && !is_in_string);
    }
    (value.is_object() && members(&value) == written).then_some(value)
}

fn members(value: &Value) -> usize {
    match value {
        Value::Object(object) => object.values().map(|member| 1 + members(member)).sum(),
        Value::Array(items) => items.iter().map(members).sum(),
        _ => 0,
    }
}
