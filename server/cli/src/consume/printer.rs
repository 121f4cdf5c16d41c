//! Prints the records that meet the filters: in a format, as JSON or as CSV.

use std::io::{self, Write};

use corelog_core::record::{BatchHeader, Record};

use super::csv;
use super::decode::{Decoded, Decoder};
use super::filter::Filter;
use super::json::JsonStyle;
use super::time::write_time;
use super::unseen::Unseen;
use crate::failure::Failure;
use crate::format::{Encoding, Field, Format, Piece};
use crate::output::counted;
use crate::progress;

/// Different reasons for raw output that are reported outside JSON.
const REPORTED_REASONS: usize = 10;

/// Prints records.
pub(crate) trait Print {
    /// Says whether the record was printed.
    fn record(&mut self, partition: i32, record: &Record<'_>) -> Result<bool, Failure>;

    /// Called before the records of each batch, and for a transaction marker.
    fn batch(&mut self, _header: &BatchHeader) {}

    /// Whether further records of this partition are of use.
    fn wants(&self, _partition: i32) -> bool {
        true
    }

    /// Called after each round of fetches.
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }

    /// In words: how many records there were so far.
    fn counts(&self) -> Option<Counts> {
        None
    }
}

/// The records so far.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Counts {
    read: usize,
    printed: usize,
}

/// Makes the share that is done and the counts the command's progress.
pub(super) fn show_progress(percent: Option<u64>, counts: Option<Counts>) {
    let mut text = percent.map(|percent| format!("{percent} %, ")).unwrap_or_default();
    if let Some(Counts { read, printed }) = counts {
        text += &format!("{} read, {printed} printed", counted(read, "record"));
    }
    progress::advance(text, percent, counts.map(|counts| counts.read));
}

/// How records are written as text.
#[derive(Clone, Debug)]
pub(super) struct TextStyle {
    pub(super) format: Format,
    pub(super) topic: String,
    /// In place of a null key or value.
    pub(super) null: String,
}

/// How records are written.
#[derive(Clone, Debug)]
pub(super) enum Style {
    Text(TextStyle),
    Json(JsonStyle),
    Csv,
}

/// What became of a record.
pub(super) enum Outcome {
    Written,
    Filtered,
    /// With the reason.
    Undecodable(String),
}

/// Decodes, filters and writes a record.
pub(super) struct Renderer {
    style: Style,
    filters: Vec<Filter>,
    unseen: Unseen,
    decoder: Option<Decoder>,
    /// Why records were written raw.
    reported: Vec<String>,
}

impl Renderer {
    pub(super) fn new(style: Style, filters: &[Filter], decoder: Option<Decoder>) -> Renderer {
        let unseen = Unseen::new(filters);
        Renderer { style, filters: filters.to_vec(), unseen, decoder, reported: Vec::new() }
    }

    pub(super) fn is_json(&self) -> bool {
        matches!(self.style, Style::Json(_))
    }

    pub(super) fn write(
        &mut self,
        out: &mut impl Write,
        partition: i32,
        stored: &Record<'_>,
    ) -> Result<Outcome, Failure> {
        let Some(decoder) = self.decoder.as_mut().filter(|it| it.concerns(stored)) else {
            return match self.accepts(stored) {
                true => self.emit(out, partition, stored, &Default::default()),
                false => Ok(Outcome::Filtered),
            };
        };
        match decoder.decode(stored)? {
            Err(why) => Ok(Outcome::Undecodable(why)),
            Ok(decoded) if self.accepts_decoded(stored, &decoded) => {
                self.emit(out, partition, stored, &decoded)
            }
            Ok(_) => Ok(Outcome::Filtered),
        }
    }

    fn warn_of_unseen(&mut self) {
        self.unseen.take_warnings().into_iter().for_each(progress::warn);
    }

    fn accepts(&mut self, record: &Record<'_>) -> bool {
        self.unseen.look_at(record);
        self.filters.iter().all(|filter| filter.accepts(record))
    }

    /// A path need not know which values of a union are printed with their branch.
    fn accepts_decoded(&mut self, stored: &Record<'_>, decoded: &[Decoded; 2]) -> bool {
        let (record, [key, value]) =
            (shown(stored, decoded), decoded.each_ref().map(Decoded::bare));
        if key.is_none() && value.is_none() {
            return self.accepts(&record);
        }
        let bare = Record { key: key.or(record.key), value: value.or(record.value), ..record };
        self.unseen.look_at(&record);
        self.unseen.look_at(&bare);
        self.filters.iter().all(|filter| filter.accepts_either(&record, &bare))
    }

    fn emit(
        &mut self,
        out: &mut impl Write,
        partition: i32,
        stored: &Record<'_>,
        decoded: &[Decoded; 2],
    ) -> Result<Outcome, Failure> {
        let record = shown(stored, decoded);
        match &self.style {
            Style::Json(style) => style.write(out, partition, stored, decoded)?,
            Style::Text(style) => style.write(out, partition, &record)?,
            Style::Csv => csv::write(out, partition, &record)?,
        }
        for part in decoded {
            if let Decoded::Failed(why) = part
                && !self.is_json()
                && self.reported.len() < REPORTED_REASONS
                && !self.reported.contains(why)
            {
                progress::note(format_args!("{partition}:{} is raw: {why}", stored.offset));
                self.reported.push(why.clone());
            }
        }
        Ok(Outcome::Written)
    }
}

/// The record with the JSON of its decoded parts.
fn shown<'a>(stored: &Record<'a>, [key, value]: &'a [Decoded; 2]) -> Record<'a> {
    Record { key: key.or(stored.key), value: value.or(stored.value), ..*stored }
}

pub(super) struct Printer<W> {
    pub(super) out: W,
    pub(super) renderer: Renderer,
    pub(super) read: usize,
    pub(super) printed: usize,
    /// Records that could not be decoded.
    skipped: usize,
    /// Whether the read has no end, at which a filter could be reported.
    pub(super) follows: bool,
}

impl<W: Write> Printer<W> {
    pub(super) fn new(out: W, renderer: Renderer) -> Printer<W> {
        Printer { out, renderer, read: 0, printed: 0, skipped: 0, follows: false }
    }

    /// Prints a record that the renderer has written before.
    pub(super) fn line(&mut self, line: &[u8]) -> io::Result<()> {
        self.printed += 1;
        self.out.write_all(line)
    }

    /// Reports a record that cannot be decoded.
    pub(super) fn skip(&mut self, partition: i32, offset: i64, why: &str) -> io::Result<()> {
        self.skipped += 1;
        self.out.flush()?;
        progress::note(format_args!("skipped {partition}:{offset}: {why}"));
        Ok(())
    }

    /// A failure if a record was skipped.
    pub(super) fn finish(&mut self) -> Result<(), Failure> {
        self.out.flush()?;
        self.renderer.warn_of_unseen();
        match self.skipped {
            0 => Ok(()),
            count => Err(Failure::BadSchema(format!(
                "{} could not be decoded; without --decode, -f '%v{{hex}}\\n' shows the bytes",
                counted(count, "record")
            ))),
        }
    }
}

impl<W: Write> Print for Printer<W> {
    fn record(&mut self, partition: i32, record: &Record<'_>) -> Result<bool, Failure> {
        self.read += 1;
        match self.renderer.write(&mut self.out, partition, record)? {
            Outcome::Written => {
                self.printed += 1;
                return Ok(true);
            }
            Outcome::Undecodable(why) => self.skip(partition, record.offset.0, &why)?,
            Outcome::Filtered => {}
        }
        Ok(false)
    }

    fn flush(&mut self) -> io::Result<()> {
        if self.follows {
            self.renderer.warn_of_unseen();
        }
        self.out.flush()
    }

    fn counts(&self) -> Option<Counts> {
        Some(Counts { read: self.read, printed: self.printed })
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::consume::fixture::with_record;
    use corelog_core::id::Timestamp;
    use corelog_core::record::NewRecord;

    fn printed(style: Style, record: NewRecord<'_>) -> String {
        let mut printer = Printer::new(Vec::new(), Renderer::new(style, &[], None));
        with_record(7, record, |record| printer.record(3, record)).expect("memory takes all");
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
            assert_eq!(printed(Style::Text(style), record), expected);
        }
    }

    #[test]
    fn json_has_everything_on_one_line() {
        assert_eq!(
            printed(Style::Json(JsonStyle::default()), record()),
            r#"{"partition":3,"offset":7,"timestamp":1700000000000,"key":"k","value":"v","#
                .to_owned()
                + r#""headers":[{"name":"h","value":{"base64":"/w=="}},{"name":"h","value":null}]}"#
                + "\n"
        );
    }
}
