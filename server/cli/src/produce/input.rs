//! Makes a record of a line of the input, as `--format` says.

use std::borrow::Cow;
use std::str::FromStr;

use super::json;
use crate::format::{Encoding, Field, Format, Piece};
use crate::registry::Part;
use crate::{place, separator};

/// What lines look like.
#[derive(Clone, Debug)]
pub(super) enum InputFormat {
    /// As `corelog consume -o json` prints them.
    Json,
    /// Fields with text between them.
    Text(Format),
}

/// What a line says of its record.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct InputRecord<'a> {
    pub(super) partition: Option<i32>,
    pub(super) timestamp: Option<i64>,
    pub(super) key: Option<Cow<'a, [u8]>>,
    pub(super) value: Option<Cow<'a, [u8]>>,
    pub(super) headers: Vec<(String, Option<Cow<'a, [u8]>>)>,
    /// The parts that `consume --decode` has made JSON of, and that no encoder has had yet.
    pub(super) decoded: Vec<(Part, json::Origin)>,
}

impl FromStr for InputFormat {
    type Err = String;

    fn from_str(text: &str) -> Result<InputFormat, String> {
        if text == "json" {
            return Ok(InputFormat::Json);
        }
        let Format(mut pieces) = text.parse()?;
        if let Some(Piece::Text(last)) = pieces.last_mut() {
            last.pop_if(|byte| *byte == b'\n');
        }
        pieces.pop_if(|last| *last == Piece::Text(Vec::new()));
        if pieces.iter().any(|piece| matches!(piece, Piece::Text(text) if text.contains(&b'\n'))) {
            return Err(r"a record is one line: \n can only be at the end".to_owned());
        }
        if pieces.windows(2).any(|two| matches!(two, [Piece::Field(_), Piece::Field(_)])) {
            return Err("two fields need text between them".to_owned());
        }
        Ok(InputFormat::Text(Format(pieces)))
    }
}

impl InputFormat {
    /// Lines that are a value, behind a key if there is a separator.
    pub(super) fn plain(key_separator: Option<&str>) -> InputFormat {
        let mut pieces = Vec::new();
        if let Some(separator) = key_separator {
            pieces.push(Piece::Field(Field::Key(Encoding::Plain)));
            pieces.push(Piece::Text(separator.into()));
        }
        pieces.push(Piece::Field(Field::Value(Encoding::Plain)));
        InputFormat::Text(Format(pieces))
    }

    /// Whether the format spells out this byte, so that lines are expected to have it.
    pub(super) fn has_byte(&self, byte: u8) -> bool {
        let has = |piece: &Piece| matches!(piece, Piece::Text(text) if text.contains(&byte));
        matches!(self, InputFormat::Text(Format(pieces)) if pieces.iter().any(has))
    }

    /// Whether a line is blank and does not match the format. A plain blank line is a record.
    pub(super) fn skips(&self, line: &[u8]) -> bool {
        line.trim_ascii().is_empty() && self.read(line).is_err()
    }

    /// The record of a line.
    ///
    /// # Errors
    /// What is wrong, as the rest of a sentence that begins with the line.
    pub(super) fn read<'a>(&self, line: &'a [u8]) -> Result<InputRecord<'a>, String> {
        match self {
            InputFormat::Json => json::read(line).map(InputRecord::from),
            InputFormat::Text(Format(pieces)) => read_text(pieces, line),
        }
    }
}

fn read_text<'a>(mut pieces: &[Piece], mut line: &'a [u8]) -> Result<InputRecord<'a>, String> {
    // Without `%v` the value is empty: nobody is to delete a key by mistake.
    let mut record = InputRecord { value: Some(Cow::default()), ..Default::default() };
    let lacks = |text: &[u8], place: &str| format!("has no `{}` {place}", text.escape_ascii());
    if let [Piece::Text(text), rest @ ..] = pieces {
        line = line.strip_prefix(&text[..]).ok_or_else(|| lacks(text, "at its start"))?;
        pieces = rest;
    }
    if let [rest @ .., Piece::Text(text)] = pieces {
        line = line.strip_suffix(&text[..]).ok_or_else(|| lacks(text, "at its end"))?;
        pieces = rest;
    }
    while let [Piece::Field(field), Piece::Text(text), Piece::Field(next), ..] = pieces {
        let missing = || lacks(text, &format!("between {} and {}", name(*field), name(*next)));
        let (bytes, rest) = separator::split(line, text).ok_or_else(missing)?;
        record.set(*field, bytes)?;
        (pieces, line) = (&pieces[2..], rest);
    }
    if let [Piece::Field(field)] = pieces {
        record.set(*field, line)?;
    }
    Ok(record)
}

fn name(field: Field) -> &'static str {
    match field {
        Field::Topic => "topic",
        Field::Partition => "partition",
        Field::Offset => "offset",
        Field::Timestamp | Field::Time => "timestamp",
        Field::Key(_) => "key",
        Field::Value(_) => "value",
        Field::Headers(_) => "header",
        Field::KeyLength | Field::ValueLength | Field::HeaderCount => "length",
    }
}

impl<'a> InputRecord<'a> {
    /// Decoded JSON would break the readers of a topic with schemas.
    pub(super) fn check_encoded(&self) -> Result<(), String> {
        let Some((part, _)) = self.decoded.iter().find(|(_, origin)| !origin.optional) else {
            return Ok(());
        };
        Err(format!(
            "has a decoded {part}: add --encode {part}, or consume the record without --decode"
        ))
    }

    fn set(&mut self, field: Field, bytes: &'a [u8]) -> Result<(), String> {
        let not = |expected: &str| format!("has a {} that is not {expected}", name(field));
        let text = || String::from_utf8_lossy(bytes);
        match field {
            Field::Key(encoding) => self.key = Some(encoding.decode(bytes).map_err(not)?),
            Field::Value(encoding) => self.value = Some(encoding.decode(bytes).map_err(not)?),
            Field::Headers(encoding) => self.add_headers(encoding, bytes).map_err(not)?,
            Field::Partition => self.partition = Some(text().parse().map_err(|_| not("a number"))?),
            Field::Timestamp => self.timestamp = Some(text().parse().map_err(|_| not("a number"))?),
            Field::Time => {
                let time = place::milliseconds(&text());
                self.timestamp = Some(time.ok_or_else(|| not("like 2026-01-31T12:00:00Z"))?);
            }
            // Skipped, so that what `consume` has printed is read with the same format.
            Field::Topic | Field::Offset => {}
            Field::KeyLength | Field::ValueLength | Field::HeaderCount => {}
        }
        Ok(())
    }

    fn add_headers(&mut self, encoding: Encoding, list: &'a [u8]) -> Result<(), &'static str> {
        for header in list.split(|byte| *byte == b',').filter(|header| !header.is_empty()) {
            let (name, value) = match separator::split(header, "=") {
                Some((name, value)) => (name, Some(encoding.decode(value)?)),
                None => (header, None),
            };
            self.headers.push((str::from_utf8(name).map_err(|_| "UTF-8")?.to_owned(), value));
        }
        Ok(())
    }
}

impl From<json::Record> for InputRecord<'_> {
    fn from(record: json::Record) -> Self {
        let owned = |bytes: Option<json::Blob>| bytes.map(|bytes| Cow::Owned(bytes.0));
        let headers = record.headers.into_iter().map(|header| (header.name.0, owned(header.value)));
        let schemas = [(Part::Key, record.key_schema), (Part::Value, record.value_schema)];
        let decoded = schemas.into_iter().filter_map(|(part, schema)| Some((part, schema?)));
        InputRecord {
            decoded: decoded.collect(),
            partition: record.partition,
            timestamp: record.timestamp,
            key: owned(record.key),
            value: owned(record.value),
            headers: headers.collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read<'a>(format: &str, line: &'a str) -> Result<InputRecord<'a>, String> {
        format.parse::<InputFormat>()?.read(line.as_bytes())
    }

    #[test]
    fn lines_have_keys_and_values() {
        for (format, line, key, value) in [
            ("%v", "k:v", None, Some("k:v")),
            (r"%k:%s\n", "k:v:w", Some("k"), Some("v:w")),
            ("%k:%v", ":", Some(""), Some("")),
            ("%k", "k", Some("k"), Some("")),
            (r"[%k] (%v)\n", "[k] (f(x))", Some("k"), Some("f(x)")),
            ("%t %o %k{hex} %v{base64}", "t 7 6B dg==", Some("k"), Some("v")),
            ("json", r#"{"key":"k","value":null}"#, Some("k"), None),
            ("json", r#"{"offset":7,"value":{"base64":"dg=="}}"#, None, Some("v")),
        ] {
            let record = read(format, line).expect(line);
            assert_eq!(record.key.as_deref(), key.map(str::as_bytes), "{line}");
            assert_eq!(record.value.as_deref(), value.map(str::as_bytes), "{line}");
        }
    }

    #[test]
    fn a_decoded_part_needs_an_encoder() {
        for (line, words) in [
            (r#"{"value":"{}","value_schema":{"id":1}}"#, Some("--encode value")),
            (r#"{"key":"1","value":null,"key_schema":{"id":1}}"#, Some("--encode key")),
            (r#"{"value":"v","value_schema":null,"value_error":"why"}"#, None),
        ] {
            match (read("json", line).expect(line).check_encoded().err(), words) {
                (Some(error), Some(words)) => assert!(error.contains(words), "{error}"),
                (error, _) => assert_eq!(error.as_deref(), words, "{line}"),
            }
        }
    }

    #[test]
    fn lines_have_partitions_timestamps_and_headers() {
        let expected = InputRecord {
            decoded: Vec::new(),
            partition: Some(2),
            timestamp: Some(1500),
            key: None,
            value: Some(Cow::default()),
            headers: vec![("a".to_owned(), Some(b"=1".into())), ("b".to_owned(), None)],
        };
        let json = r#"{"partition":2,"timestamp":1500,"value":"",
            "headers":[{"name":"a","value":"=1"},{"name":"b"}]}"#;
        for (format, line) in [
            ("%p %T %h", "2 1500 a==1,b"),
            ("%p %d{iso} %h{hex}", "2 1970-01-01T00:00:01.5Z a=3d31,b"),
            ("json", json),
        ] {
            assert_eq!(read(format, line).as_ref(), Ok(&expected), "{format}");
        }
    }

    #[test]
    fn mistakes_are_named() {
        for (format, line, words) in [
            ("%k%v", "", "need text between them"),
            (r"%k\n%v\n", "", "a record is one line"),
            (r"%k\t%v", "v", r"has no `\t` between key and value"),
            ("<%v>", "v>", "has no `<` at its start"),
            ("<%v>", "<v", "has no `>` at its end"),
            ("%v{hex}", "abc", "has a value that is not hex"),
            ("%T", "noon", "has a timestamp that is not a number"),
            ("json", r#"{"key":"k"}"#, "missing field `value` at column"),
            ("json", r#"{"payload":"v"}"#, "unknown field `payload`"),
            ("json", r#"{"value":1}"#, "expected null, a string"),
            ("json", r#"{"value":{"base64":"?"}}"#, "not base64"),
        ] {
            let error = read(format, line).expect_err(format);
            assert!(error.contains(words), "{format}: {error}");
        }
    }
}
