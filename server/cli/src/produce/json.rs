//! Reads a record as `corelog consume -o json` prints it.

use std::fmt;

use serde::Deserialize;
use serde::de::{self, Deserializer, IgnoredAny, MapAccess, Visitor};

use crate::format::Encoding;

const TRUNCATED: &str = "it was truncated; consume it without --max-field-bytes";
pub(super) const ONE_LINE: &str = "put each record on one line, as `jq -c .` does";
const BLOB: &str = "null, a string, or an object with `base64`";

/// The fields that begin with `_` only describe the record.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Record {
    #[serde(default, rename = "topic")]
    _topic: IgnoredAny,
    pub(super) partition: Option<i32>,
    #[serde(default, rename = "offset")]
    _offset: IgnoredAny,
    pub(super) timestamp: Option<i64>,
    pub(super) key: Option<Blob>,
    /// Must be there, if as null: nobody is to delete a key by mistake.
    #[serde(deserialize_with = "Option::deserialize")]
    pub(super) value: Option<Blob>,
    #[serde(default)]
    pub(super) headers: Vec<Header>,
    #[serde(default)]
    omitted_headers: u64,
    #[serde(default, rename = "key_bytes")]
    _key_bytes: IgnoredAny,
    #[serde(default, rename = "value_bytes")]
    _value_bytes: IgnoredAny,
    /// Present if the key is decoded JSON, and not what was stored.
    pub(super) key_schema: Option<Origin>,
    pub(super) value_schema: Option<Origin>,
    #[serde(default, rename = "key_error")]
    _key_error: IgnoredAny,
    #[serde(default, rename = "value_error")]
    _value_error: IgnoredAny,
}

/// The schema that has decoded a key or a value.
#[derive(Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(super) struct Origin {
    pub(super) id: Option<i32>,
    pub(super) guid: Option<String>,
    pub(super) checksum: Option<i32>,
    pub(super) message: Option<String>,
    /// The JSON may also be written as it is.
    pub(super) optional: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Header {
    #[serde(alias = "key")]
    pub(super) name: Name,
    pub(super) value: Option<Blob>,
}

/// A header's name.
#[derive(Deserialize)]
#[serde(try_from = "Blob")]
pub(super) struct Name(pub(super) String);

impl TryFrom<Blob> for Name {
    type Error = &'static str;

    fn try_from(blob: Blob) -> Result<Name, Self::Error> {
        String::from_utf8(blob.0).map(Name).map_err(|_| "a header's name must be UTF-8")
    }
}

/// The bytes of a string, or of `{"base64": "..."}`.
pub(super) struct Blob(pub(super) Vec<u8>);

// An untagged enum would first copy any JSON into a tree of many times its size.
impl<'de> Deserialize<'de> for Blob {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Blob, D::Error> {
        input.deserialize_any(BlobVisitor)
    }
}

struct BlobVisitor;

impl<'de> Visitor<'de> for BlobVisitor {
    type Value = Blob;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(BLOB)
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Blob, E> {
        Ok(Blob(text.as_bytes().to_vec()))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Blob, A::Error> {
        let mut encoded: Option<String> = None;
        while let Some(name) = map.next_key::<String>()? {
            match name.as_str() {
                "base64" => encoded = Some(map.next_value()?),
                "prefix" => return Err(de::Error::custom(TRUNCATED)),
                _ => map.next_value::<IgnoredAny>().map(drop)?,
            }
        }
        let Some(encoded) = encoded else {
            return Err(de::Error::custom(format_args!("expected {BLOB}")));
        };
        match Encoding::Base64.decode(encoded.as_bytes()) {
            Ok(bytes) => Ok(Blob(bytes.into_owned())),
            Err(expected) => Err(de::Error::custom(format_args!("bytes that are not {expected}"))),
        }
    }
}

/// The error is the rest of a sentence that begins with the line.
pub(super) fn read(line: &[u8]) -> Result<Record, String> {
    let record: Record = serde_json::from_slice(line).map_err(|error| {
        if error.is_eof() {
            return format!("is not a record in JSON: the JSON ends early; {ONE_LINE}");
        }
        // The parser sees each line as the first.
        format!("is not a record in JSON: {error}").replace(" at line 1 column ", " at column ")
    })?;
    match record.omitted_headers {
        0 => Ok(record),
        _ => Err(format!("lacks headers: {TRUNCATED}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn descriptions_are_ignored_and_truncated_records_are_refused() {
        for (line, words) in [
            (r#"{"value":"v","key_bytes":null,"value_bytes":1,"value_error":"why"}"#, None),
            (r#"{"value":"v","headers":[{"name":{"base64":"aA=="}}]}"#, None),
            (r#"{"value":{"prefix":"v","bytes":2}}"#, Some("truncated")),
            (r#"{"value":"v","omitted_headers":1}"#, Some("truncated")),
            (r#"{"value":"v","headers":[{"name":{"base64":"/w=="}}]}"#, Some("must be UTF-8")),
            (r#"{"value":{"id":1}}"#, Some("an object with `base64`")),
            (r#"{"value":[1]}"#, Some("an object with `base64`")),
        ] {
            match (read(line.as_bytes()).err(), words) {
                (Some(error), Some(words)) => assert!(error.contains(words), "{error}"),
                (error, _) => assert_eq!(error.as_deref(), words, "{line}"),
            }
        }
    }
}
