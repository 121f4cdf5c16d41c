//! A record as one line of JSON, whole or truncated.

use std::io::{self, Write};

use base64::prelude::{BASE64_STANDARD, Engine};
use corelog_core::record::Record;
use serde::ser::{Serialize, SerializeMap, Serializer};

use super::decode::Decoded;
use crate::output::Blob;

/// Headers of a truncated record.
const HEADERS: usize = 1000;
/// Together they get this many times the bytes of a field, and at least `HEADERS_LEAST_BYTES`.
const HEADERS_FIELDS: usize = 4;
const HEADERS_LEAST_BYTES: usize = 4096;
/// What a header costs besides its name and value.
const HEADER_OVERHEAD: usize = 22;

/// How records are written as JSON.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct JsonStyle {
    pub(super) max_field_bytes: Option<usize>,
    /// Text is in base64 too, except the names of headers.
    pub(super) is_base64: bool,
}

impl JsonStyle {
    /// `decoded` has what the registry made of the key and the value of `stored`.
    pub(super) fn write(
        self,
        out: &mut impl Write,
        partition: i32,
        stored: &Record<'_>,
        decoded: &[Decoded; 2],
    ) -> io::Result<()> {
        serde_json::to_writer(&mut *out, &Line { style: self, partition, stored, decoded })?;
        out.write_all(b"\n")
    }

    fn field(self, bytes: Option<&[u8]>) -> Field<'_> {
        Field { style: self, bytes }
    }

    /// How many of a record's first headers are printed.
    fn header_count(self, record: &Record<'_>) -> usize {
        let Some(most) = self.max_field_bytes else { return usize::MAX };
        let mut left = most.saturating_mul(HEADERS_FIELDS).max(HEADERS_LEAST_BYTES);
        let fitting = record.headers.take(HEADERS).take_while(|(name, value)| {
            let len = name.len().min(most) + value.map_or(0, <[u8]>::len).min(most);
            left.checked_sub(len + HEADER_OVERHEAD).inspect(|rest| left = *rest).is_some()
        });
        fitting.count()
    }
}

/// Writes all headers of a record as a JSON array.
pub(super) fn write_headers(out: impl Write, record: &Record<'_>) -> io::Result<()> {
    let headers = Headers { style: JsonStyle::default(), record, count: usize::MAX };
    Ok(serde_json::to_writer(out, &headers)?)
}

struct Line<'a> {
    style: JsonStyle,
    partition: i32,
    stored: &'a Record<'a>,
    decoded: &'a [Decoded; 2],
}

impl Serialize for Line<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Line { style, partition, stored, decoded: [key, value] } = *self;
        let count = style.header_count(stored);
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("partition", &partition)?;
        map.serialize_entry("offset", &stored.offset.0)?;
        map.serialize_entry("timestamp", &stored.timestamp.0)?;
        map.serialize_entry("key", &style.field(key.or(stored.key)))?;
        map.serialize_entry("value", &style.field(value.or(stored.value)))?;
        map.serialize_entry("headers", &Headers { style, record: stored, count })?;
        if style.max_field_bytes.is_some() {
            map.serialize_entry("key_bytes", &stored.key.map(<[u8]>::len))?;
            map.serialize_entry("value_bytes", &stored.value.map(<[u8]>::len))?;
            let omitted = stored.headers.count() - count;
            if omitted > 0 {
                map.serialize_entry("omitted_headers", &omitted)?;
            }
        }
        for (part, schema, error) in
            [(key, "key_schema", "key_error"), (value, "value_schema", "value_error")]
        {
            match part {
                Decoded::Json(value) => map.serialize_entry(schema, &value.origin())?,
                Decoded::Failed(why) => map.serialize_entry(error, why)?,
                Decoded::Raw => {}
            }
        }
        map.end()
    }
}

struct Headers<'a> {
    style: JsonStyle,
    record: &'a Record<'a>,
    count: usize,
}

#[derive(serde::Serialize)]
struct Header<'a> {
    name: Field<'a>,
    value: Field<'a>,
}

impl Serialize for Headers<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let of_names = JsonStyle { is_base64: false, ..self.style };
        serializer.collect_seq(self.record.headers.take(self.count).map(|(name, value)| Header {
            name: of_names.field(Some(name)),
            value: self.style.field(value),
        }))
    }
}

/// A [`Blob`], or `{"prefix": BLOB, "bytes": FULL_LENGTH}` if it is too long.
struct Field<'a> {
    style: JsonStyle,
    bytes: Option<&'a [u8]>,
}

#[derive(serde::Serialize)]
struct Base64 {
    base64: String,
}

impl Serialize for Field<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let JsonStyle { max_field_bytes, is_base64 } = self.style;
        let encoded = |bytes: &[u8]| Base64 { base64: BASE64_STANDARD.encode(bytes) };
        let Some(bytes) = self.bytes else { return serializer.serialize_none() };
        let Some(most) = max_field_bytes.filter(|most| bytes.len() > *most) else {
            return match is_base64 {
                true => encoded(bytes).serialize(serializer),
                false => Blob(Some(bytes)).serialize(serializer),
            };
        };
        let mut map = serializer.serialize_map(Some(2))?;
        match str::from_utf8(bytes).ok().filter(|_| !is_base64) {
            Some(text) => {
                let end = (0..=most).rfind(|end| text.is_char_boundary(*end)).unwrap_or(0);
                map.serialize_entry("prefix", &text[..end])?;
            }
            None => map.serialize_entry("prefix", &encoded(&bytes[..most]))?,
        }
        map.serialize_entry("bytes", &bytes.len())?;
        map.end()
    }
}

#[cfg(test)]
mod tests {
    use corelog_core::record::NewRecord;
    use serde_json::{Value, json};

    use super::super::fixture::with_record;
    use super::*;

    fn line(style: JsonStyle, record: NewRecord<'_>) -> Value {
        let mut out = Vec::new();
        with_record(0, record, |record| style.write(&mut out, 0, record, &Default::default()))
            .expect("memory takes all");
        serde_json::from_slice(&out).expect("JSON")
    }

    #[test]
    fn long_fields_are_truncated_between_characters() {
        for (value, most, is_base64, expected) in [
            (&b"abc"[..], 3, false, json!("abc")),
            (b"abcd", 3, false, json!({"prefix": "abc", "bytes": 4})),
            (b"abcd", 0, false, json!({"prefix": "", "bytes": 4})),
            ("a\u{20ac}b".as_bytes(), 3, false, json!({"prefix": "a", "bytes": 5})),
            (b"abc\xff", 3, false, json!({"prefix": {"base64": "YWJj"}, "bytes": 4})),
            (b"abc", usize::MAX, true, json!({"base64": "YWJj"})),
        ] {
            let headers = [("", Some(value))];
            let (key, value) = (Some(value), Some(value));
            let record = NewRecord { key, value, headers: &headers, ..Default::default() };
            let line = line(JsonStyle { max_field_bytes: Some(most), is_base64 }, record);
            assert_eq!([&line["key"], &line["value"]], [&expected, &expected]);
            assert_eq!(line["headers"], json!([{"name": "", "value": expected}]));
            assert_eq!(line["value_bytes"], json!(value.map(<[u8]>::len)));
        }
    }

    #[test]
    fn headers_are_bounded_in_number_and_size() {
        let long = [b'x'; 2000];
        for (count, value, most, printed) in [
            (5000, None, None, 5000),
            (5000, None, Some(1 << 20), 1000),
            (10, Some(&long[..]), Some(2000), 3),
            (10, Some(&long[..]), Some(10), 10),
        ] {
            let headers = vec![("h", value); count];
            let style = JsonStyle { max_field_bytes: most, is_base64: false };
            let line = line(style, NewRecord { headers: &headers, ..Default::default() });
            assert_eq!(line["headers"].as_array().map(Vec::len), Some(printed));
            assert_eq!(line["omitted_headers"].as_u64().unwrap_or(0), (count - printed) as u64);
        }
    }
}
