//! Prints the records that meet the filters: in a format, or as a JSON object on each line.

use std::io::{self, Write};
use std::time::{Duration, UNIX_EPOCH};

use corelog_core::record::Record;
use serde::Serialize;

use super::filter::Filter;
use crate::failure::Failure;
use crate::format::{Encoding, Field, Format, Piece};
use crate::output::{Blob, Header, counted};

/// Milliseconds since 1970 at which RFC 3339 ends.
const YEAR_10000: u64 = 253_402_300_800_000;

/// Prints records.
pub(crate) trait Print {
    /// Says whether the record was printed.
    fn record(&mut self, partition: i32, record: &Record<'_>) -> Result<bool, Failure>;

    /// Called after each round of fetches.
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }

    /// In words: how many records there were so far.
    fn counts(&self) -> String {
        String::new()
    }
}

/// How records are written as text.
#[derive(Clone, Debug)]
pub(super) struct TextStyle {
    pub(super) format: Format,
    pub(super) topic: String,
    /// In place of a null key or value.
    pub(super) null: String,
}

pub(super) struct Printer<W> {
    out: W,
    /// JSON without one.
    text: Option<TextStyle>,
    filters: Vec<Filter>,
    read: usize,
    printed: usize,
}

impl<W: Write> Printer<W> {
    pub(super) fn new(out: W, text: Option<TextStyle>, filters: &[Filter]) -> Printer<W> {
        Printer { out, text, filters: filters.to_vec(), read: 0, printed: 0 }
    }
}

impl<W: Write> Print for Printer<W> {
    fn record(&mut self, partition: i32, record: &Record<'_>) -> Result<bool, Failure> {
        self.read += 1;
        if !self.filters.iter().all(|filter| filter.accepts(record)) {
            return Ok(false);
        }
        let out = &mut self.out;
        match &self.text {
            Some(style) => style.write(out, partition, record)?,
            None => {
                let line = JsonRecord::new(partition, record);
                serde_json::to_writer(&mut *out, &line).map_err(io::Error::from)?;
                out.write_all(b"\n")?;
            }
        }
        self.printed += 1;
        Ok(true)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }

    fn counts(&self) -> String {
        format!("{} read, {} printed", counted(self.read, "record"), self.printed)
    }
}

impl TextStyle {
    fn write(&self, out: &mut impl Write, partition: i32, record: &Record<'_>) -> io::Result<()> {
        let length = |bytes: Option<&[u8]>| bytes.map_or(-1, |bytes| bytes.len() as i64);
        let text = |encoding: Encoding, bytes| match bytes {
            Some(bytes) => encoding.encode(bytes),
            None => self.null.as_bytes().into(),
        };
        self.format.0.iter().try_for_each(|piece| match piece {
            Piece::Text(text) => out.write_all(text),
            Piece::Field(field) => match *field {
                Field::Topic => out.write_all(self.topic.as_bytes()),
                Field::Partition => write!(out, "{partition}"),
                Field::Offset => write!(out, "{}", record.offset),
                Field::Timestamp => write!(out, "{}", record.timestamp.0),
                Field::Time => write_time(out, record.timestamp.0),
                Field::Key(encoding) => out.write_all(&text(encoding, record.key)),
                Field::KeyLength => write!(out, "{}", length(record.key)),
                Field::Value(encoding) => out.write_all(&text(encoding, record.value)),
                Field::ValueLength => write!(out, "{}", length(record.value)),
                Field::Headers(encoding) => write_headers(out, encoding, record),
                Field::HeaderCount => write!(out, "{}", record.headers.count()),
            },
        })
    }
}

/// A timestamp that is no date stays a number.
fn write_time(out: &mut impl Write, timestamp: i64) -> io::Result<()> {
    match u64::try_from(timestamp) {
        Ok(ms) if ms < YEAR_10000 => {
            let time = UNIX_EPOCH + Duration::from_millis(ms);
            write!(out, "{}", humantime::format_rfc3339_millis(time))
        }
        _ => write!(out, "{timestamp}"),
    }
}

fn write_headers(out: &mut impl Write, encoding: Encoding, record: &Record<'_>) -> io::Result<()> {
    for (index, (name, value)) in record.headers.enumerate() {
        if index > 0 {
            out.write_all(b",")?;
        }
        out.write_all(name)?;
        if let Some(value) = value {
            out.write_all(b"=")?;
            out.write_all(&encoding.encode(value))?;
        }
    }
    Ok(())
}

#[derive(Serialize)]
struct JsonRecord<'a> {
    partition: i32,
    offset: i64,
    /// Milliseconds since 1970.
    timestamp: i64,
    key: Blob<'a>,
    value: Blob<'a>,
    headers: Vec<Header<'a>>,
}

impl<'a> JsonRecord<'a> {
    fn new(partition: i32, record: &Record<'a>) -> JsonRecord<'a> {
        JsonRecord {
            partition,
            offset: record.offset.0,
            timestamp: record.timestamp.0,
            key: Blob(record.key),
            value: Blob(record.value),
            headers: Header::all(record),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use corelog_core::id::{Offset, Timestamp};
    use corelog_core::record::{BatchBuilder, BatchHeader, Codec, NewRecord, Records};

    fn printed(mut printer: Printer<Vec<u8>>, record: NewRecord<'_>) -> String {
        let mut builder = BatchBuilder::new(Codec::None).base_offset(Offset(7));
        builder.append(record);
        let batch = builder.build().expect("small");
        let header = BatchHeader::parse(&batch).expect("whole");
        let records = Records::open(&header, &batch, 1 << 20).expect("not compressed");
        for record in records.iter() {
            printer.record(3, &record.expect("well formed")).expect("memory takes all");
        }
        String::from_utf8(printer.out).expect("UTF-8")
    }

    fn record() -> NewRecord<'static> {
        NewRecord {
            timestamp: Timestamp(1_700_000_000_000),
            key: Some(b"k"),
            value: Some(b"v"),
            headers: &[("h", Some(b"\xff")), ("h", None)],
        }
    }

    #[test]
    fn text_has_what_was_asked_for() {
        let tombstone = NewRecord { key: None, value: None, ..record() };
        let at = |timestamp| NewRecord { timestamp: Timestamp(timestamp), ..record() };
        for (format, record, expected) in [
            (r"%t %p:%o\t%k %v %s\n", record(), "t 3:7\tk v v\n"),
            ("%K %V %k{hex} %v{base64}", record(), "1 1 6b dg=="),
            ("%K %S %k %v{hex}", tombstone, "-1 -1 null null"),
            ("%H %h{hex}", record(), "2 h=ff,h"),
            ("%T %d{iso}", record(), "1700000000000 2023-11-14T22:13:20.000Z"),
            ("%T{iso}", at(-1), "-1"),
            ("%T{iso}", at(i64::MAX), "9223372036854775807"),
            (r"{%v%{%%\x41\\}", record(), r"{v{%A\}"),
        ] {
            let format = format.parse().expect(format);
            let style = TextStyle { format, topic: "t".to_owned(), null: "null".to_owned() };
            assert_eq!(printed(Printer::new(Vec::new(), Some(style), &[]), record), expected);
        }
    }

    #[test]
    fn json_has_everything_on_one_line() {
        assert_eq!(
            printed(Printer::new(Vec::new(), None, &[]), record()),
            r#"{"partition":3,"offset":7,"timestamp":1700000000000,"key":"k","value":"v","#
                .to_owned()
                + r#""headers":[{"name":"h","value":{"base64":"/w=="}},{"name":"h","value":null}]}"#
                + "\n"
        );
    }
}
