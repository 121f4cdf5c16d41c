//! How a command prints what it found: one value, as text for people or as JSON for programs.

use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::io::{self, BufWriter, IsTerminal, Write};
use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine};
use clap::ValueEnum;
use corelog_console::{FailureKind, NoteKind, Terminal};
use corelog_core::record::Record;
use rustix::fs::{FileType, fstat};
use serde::ser::{Serialize, SerializeMap, Serializer};

use super::embedded;
use super::escape::{self, Escaped};
use super::failure::Failure;
use super::progress;

/// Bytes that the console gets at once.
const CONSOLE_BUFFER: usize = 64 << 10;

/// A longer cell does not widen its column. It shifts the rest of its own row instead.
const WIDEST_COLUMN: usize = 100;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum OutputFormat {
    Text,
    Json,
}

/// Prints to standard output, with a newline at the end.
///
/// # Errors
/// Standard output cannot be written.
pub(super) fn print(
    format: OutputFormat,
    found: &(impl Display + Serialize),
) -> Result<(), Failure> {
    if embedded::current().is_some() {
        let mut out = stream();
        serde_json::to_writer(&mut out, found).map_err(io::Error::from)?;
        return Ok(writeln!(out).and_then(|()| out.flush())?);
    }
    let text = match format {
        // Tables escape their cells; other text must escape its own newlines.
        OutputFormat::Text => escape::lines(&found.to_string()),
        OutputFormat::Json => {
            escape::json(&serde_json::to_string_pretty(found).map_err(io::Error::from)?)
        }
    };
    progress::stop();
    Ok(writeln!(io::stdout().lock(), "{text}")?)
}

/// Prints an error to standard error, which may be closed.
pub(super) fn print_error(what: impl Display) {
    progress::stop();
    progress::note(what);
}

/// Prints a warning that a part of the result is missing because of this failure.
pub(super) fn print_omission(what: impl Display, failure: &Failure) {
    let is_denied = failure.kind() == FailureKind::Denied;
    let kind = if is_denied { NoteKind::Denied } else { NoteKind::Warning };
    progress::stop();
    progress::tell(kind, format_args!("warning: {what}: {failure}"));
}

/// Prints a warning, and ends the line of progress.
pub(super) fn print_warning(what: impl Display) {
    progress::stop();
    progress::warn(what);
}

/// Standard output, for a command that prints as it goes.
pub(super) fn stream() -> BufWriter<Stream> {
    if let Some(invocation) = embedded::current() {
        let console = Stream::Console(invocation.terminal.clone());
        return BufWriter::with_capacity(CONSOLE_BUFFER, console);
    }
    let out = io::stdout().lock();
    let is_pipe =
        fstat(&out).is_ok_and(|stat| FileType::from_raw_mode(stat.st_mode) == FileType::Fifo);
    BufWriter::new(Stream::Standard { may_reach_terminal: is_pipe || out.is_terminal(), out })
}

pub(super) enum Stream {
    /// Ends the line of progress before anything can get mixed up with it.
    Standard {
        out: io::StdoutLock<'static>,
        may_reach_terminal: bool,
    },
    Console(Arc<dyn Terminal>),
}

impl Write for Stream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Stream::Standard { out, may_reach_terminal } => {
                if *may_reach_terminal {
                    progress::stop();
                }
                out.write(bytes)
            }
            Stream::Console(terminal) => terminal.write(bytes).map(|()| bytes.len()),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match self {
            Stream::Standard { out, .. } => out.flush(),
            Stream::Console(_) => Ok(()),
        }
    }
}

/// A table with aligned columns. Its cells are escaped.
pub(super) struct Table(pub(super) Vec<Vec<String>>);

impl Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let escaped =
            |row: &Vec<String>| row.iter().map(|cell| Escaped(cell).to_string()).collect();
        let rows: Vec<Vec<String>> = self.0.iter().map(escaped).collect();
        let columns = rows.iter().map(Vec::len).max().unwrap_or(0);
        let cells = |column: usize| rows.iter().filter_map(move |row| row.get(column));
        let lengths = |column| cells(column).map(|cell| cell.chars().count());
        let width = |column| lengths(column).filter(|it| *it <= WIDEST_COLUMN).max().unwrap_or(0);
        let widths: Vec<usize> = (0..columns).map(width).collect();
        for (index, row) in rows.iter().enumerate() {
            let (mut line, mut padding) = (String::new(), 0);
            for (cell, width) in row.iter().zip(&widths) {
                line.extend(std::iter::repeat_n(' ', padding));
                line.push_str(cell);
                padding = width.saturating_sub(cell.chars().count()) + 2;
            }
            let newline = if index == 0 { "" } else { "\n" };
            write!(f, "{newline}{}", line.trim_end())?;
        }
        Ok(())
    }
}

/// A figure in a table: `406`, `406+` for a lower bound, or `-`.
pub(super) fn at_least(figure: Option<impl ToString>, is_partial: bool) -> String {
    let mark = if is_partial { "+" } else { "" };
    figure.map_or("-".to_owned(), |figure| figure.to_string() + mark)
}

/// `1.5 GiB`, `100 B`.
pub(super) fn size(bytes: i64) -> String {
    let units = ["KiB", "MiB", "GiB", "TiB"];
    let (mut number, mut unit) = (bytes as f64, "B");
    for larger in units {
        if number < 1024.0 {
            break;
        }
        (number, unit) = (number / 1024.0, larger);
    }
    let places = usize::from(unit != "B" && number < 10.0);
    format!("{number:.places$} {unit}")
}

/// `3 d 4 h`, `12 s`: the two largest units.
pub(super) fn duration(ms: i64) -> String {
    let seconds = ms / 1000;
    let parts = [(seconds / 86_400, "d"), (seconds / 3600 % 24, "h"), (seconds / 60 % 60, "min")];
    let parts = parts.into_iter().chain([(seconds % 60, "s")]);
    let parts: Vec<_> = parts.skip_while(|(count, _)| *count == 0).take(2).collect();
    let shown = parts.into_iter().filter(|(count, _)| *count > 0);
    let shown: Vec<_> = shown.map(|(count, unit)| format!("{count} {unit}")).collect();
    if shown.is_empty() { "0 s".to_owned() } else { shown.join(" ") }
}

/// `1 record`, `2 records`.
pub(super) fn counted(count: usize, noun: &str) -> String {
    let plural = if count == 1 { "" } else { "s" };
    format!("{count} {noun}{plural}")
}

/// `one:0,1,2 other:0`, or `-` without any.
pub(super) fn partitions_words(topics: &BTreeMap<String, Vec<i32>>) -> String {
    let list = |indexes: &[i32]| indexes.iter().map(i32::to_string).collect::<Vec<_>>().join(",");
    let topics = topics.iter().filter(|(_, partitions)| !partitions.is_empty());
    let words: Vec<String> = topics
        .map(|(topic, partitions)| format!("{}:{}", Escaped(topic), list(partitions)))
        .collect();
    if words.is_empty() { "-".to_owned() } else { words.join(" ") }
}

/// Bytes that are usually text. In JSON: null, a string where they are UTF-8, else
/// `{"base64": "..."}`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Blob<'a>(pub(super) Option<&'a [u8]>);

impl Serialize for Blob<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Some(bytes) = self.0 else { return serializer.serialize_none() };
        if let Ok(text) = str::from_utf8(bytes) {
            return serializer.serialize_str(text);
        }
        let mut map = serializer.serialize_map(Some(1))?;
        map.serialize_entry("base64", &BASE64_STANDARD.encode(bytes))?;
        map.end()
    }
}

/// A header of a record, in JSON.
#[derive(serde::Serialize)]
pub(super) struct Header<'a> {
    name: Blob<'a>,
    value: Blob<'a>,
}

impl<'a> Header<'a> {
    /// Those of a record, in order.
    pub(super) fn all(record: &Record<'a>) -> Vec<Header<'a>> {
        let header = |(name, value)| Header { name: Blob(Some(name)), value: Blob(value) };
        record.headers.map(header).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blobs_are_null_text_or_base64() {
        for (bytes, json) in [
            (None, "null"),
            (Some(&b""[..]), r#""""#),
            (Some("gr\u{fc}n \"x\"".as_bytes()), "\"gr\u{fc}n \\\"x\\\"\""),
            (Some(&[0xff]), r#"{"base64":"/w=="}"#),
            (Some(&[0xff, 0]), r#"{"base64":"/wA="}"#),
            (Some(&[0xff, 0, 0x3e]), r#"{"base64":"/wA+"}"#),
            (Some(&[0xff, 0, 0x3e, 1]), r#"{"base64":"/wA+AQ=="}"#),
        ] {
            assert_eq!(serde_json::to_string(&Blob(bytes)).expect("serializes"), json);
        }
    }

    #[test]
    fn sizes_and_durations_are_short() {
        for (bytes, text) in [
            (0, "0 B"),
            (1023, "1023 B"),
            (1536, "1.5 KiB"),
            (10 << 20, "10 MiB"),
            (3 << 40, "3.0 TiB"),
        ] {
            assert_eq!(size(bytes), text);
        }
        for (seconds, text) in [
            (0, "0 s"),
            (59, "59 s"),
            (60, "1 min"),
            (3_725, "1 h 2 min"),
            (86_400, "1 d"),
            (86_465, "1 d"),
            (604_799, "6 d 23 h"),
        ] {
            assert_eq!(duration(seconds * 1000 + 999), text);
        }
    }

    #[test]
    fn tables_line_up_and_end_where_words_end() {
        let row = |cells: &[&str]| cells.iter().map(|&cell| cell.to_owned()).collect::<Vec<_>>();
        let rows = vec![row(&["a", "long", "x"]), row(&["\u{fc}berl\u{e4}nge", "b"]), row(&["c"])];
        let expected = "a          long  x\n\u{fc}berl\u{e4}nge  b\nc";
        assert_eq!(Table(rows).to_string(), expected);
        assert_eq!(Table(Vec::new()).to_string(), "");
    }

    #[test]
    fn cells_are_escaped_and_may_have_any_width() {
        let wide = "x".repeat(70_000);
        let rows = vec![vec!["a\n".to_owned(), wide.clone()], vec!["b".to_owned(), "c".to_owned()]];
        assert_eq!(Table(rows).to_string(), format!("a\\n  {wide}\nb    c"));
    }

    #[test]
    fn one_long_cell_pads_no_other_row() {
        let long = "x".repeat(20_000);
        let rows = [&long, "ab", "a"].map(|name| vec![name.to_owned(), "1".to_owned()]);
        assert_eq!(Table(rows.into()).to_string(), format!("{long}  1\nab  1\na   1"));
    }

    #[test]
    fn nouns_are_counted() {
        assert_eq!([0, 1, 2].map(|n| counted(n, "topic")), ["0 topics", "1 topic", "2 topics"]);
    }
}
