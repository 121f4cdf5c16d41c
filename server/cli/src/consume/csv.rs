//! A record as a row of CSV (RFC 4180) in which a spreadsheet finds no formula.

use std::io::{self, Write};

use base64::prelude::{BASE64_STANDARD, Engine};
use corelog_core::record::Record;

use super::json;
use super::time::write_time;

/// The first row.
pub(super) const HEAD: &str =
    "partition,offset,timestamp,key,key_encoding,value,value_encoding,headers\r\n";

/// What begins a formula, with the full-width forms that spreadsheets in East Asia accept.
const FORMULA: [char; 8] = ['=', '+', '-', '@', '\u{ff1d}', '\u{ff0b}', '\u{ff0d}', '\u{ff20}'];
const LINE_CONTROLS: [char; 3] = ['\t', '\r', '\n'];

pub(super) fn write(out: &mut impl Write, partition: i32, record: &Record<'_>) -> io::Result<()> {
    write!(out, "{partition},{},", record.offset)?;
    write_time(out, record.timestamp.0)?;
    for bytes in [record.key, record.value] {
        out.write_all(b",")?;
        write_field(out, bytes)?;
    }
    out.write_all(b",\"")?;
    json::write_headers(WithoutSemicolons(Quoted(&mut *out)), record)?;
    out.write_all(b"\"\r\n")
}

/// Two cells: the bytes, and how they are encoded.
fn write_field(out: &mut impl Write, bytes: Option<&[u8]>) -> io::Result<()> {
    let Some(bytes) = bytes else { return out.write_all(b",null") };
    let is_binary = |c: char| c.is_ascii_control() && !LINE_CONTROLS.contains(&c);
    let is_safe = |text: &&str| !text.contains(is_binary) && !has_inner_formula(text);
    let Some(text) = str::from_utf8(bytes).ok().filter(is_safe) else {
        let encoded = BASE64_STANDARD.encode(bytes);
        // A plus sign is a digit of base64.
        return write_text(out, &encoded, ["base64", "escaped-base64"]);
    };
    write_text(out, text, ["text", "escaped-text"])
}

/// A spreadsheet that splits at `;` or a tab ignores our quotes, and begins cells within the text.
fn has_inner_formula(text: &str) -> bool {
    let is_skipped = |c: char| c.is_whitespace() || c == '"';
    let mut cells = text.split([';', '\t', '\r', '\n']).skip(1);
    cells.any(|cell| cell.trim_start_matches(is_skipped).starts_with(FORMULA))
}

fn write_text(out: &mut impl Write, text: &str, [plain, escaped]: [&str; 2]) -> io::Result<()> {
    let is_formula = text.starts_with(LINE_CONTROLS) || text.trim_start().starts_with(FORMULA);
    out.write_all(if is_formula { "\"'" } else { "\"" }.as_bytes())?;
    Quoted(&mut *out).write_all(text.as_bytes())?;
    write!(out, "\",{}", if is_formula { escaped } else { plain })
}

/// Escapes each `;` of JSON, which has them only in strings.
struct WithoutSemicolons<W>(W);

impl<W: Write> Write for WithoutSemicolons<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        for (index, piece) in bytes.split(|byte| *byte == b';').enumerate() {
            if index > 0 {
                self.0.write_all(br"\u003b")?;
            }
            self.0.write_all(piece)?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

/// Doubles each quote.
struct Quoted<W>(W);

impl<W: Write> Write for Quoted<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        for piece in bytes.split_inclusive(|byte| *byte == b'"') {
            self.0.write_all(piece)?;
            if piece.ends_with(b"\"") {
                self.0.write_all(b"\"")?;
            }
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

#[cfg(test)]
mod tests {
    use corelog_core::id::Timestamp;
    use corelog_core::record::NewRecord;

    use super::super::fixture::with_record;
    use super::*;

    #[test]
    fn cells_say_how_they_are_encoded() {
        for (bytes, expected) in [
            (None, ",null"),
            (Some(&b""[..]), r#""",text"#),
            (Some(b"a,\"b\"\n1;c=1"), "\"a,\"\"b\"\"\n1;c=1\",text"),
            (Some(b"x;=1+1;"), r#""eDs9MSsxOw==",base64"#),
            (Some(b"x\n=1"), r#""eAo9MQ==",base64"#),
            (Some(b"x\t\"@"), r#""eAkiQA==",base64"#),
            (Some(b"'a"), r#""'a",text"#),
            (Some(b"=1+1"), r#""'=1+1",escaped-text"#),
            (Some(b"  @SUM(A1)"), r#""'  @SUM(A1)",escaped-text"#),
            (Some(b"-1"), r#""'-1",escaped-text"#),
            (Some(b"\ta"), "\"'\ta\",escaped-text"),
            (Some("\u{ff1d}1".as_bytes()), "\"'\u{ff1d}1\",escaped-text"),
            (Some(b"\xff"), r#""/w==",base64"#),
            (Some(b"\0"), r#""AA==",base64"#),
            (Some(b"\xf8"), r#""'+A==",escaped-base64"#),
        ] {
            let mut out = Vec::new();
            write_field(&mut out, bytes).expect("memory takes all");
            assert_eq!(String::from_utf8_lossy(&out), expected);
        }
    }

    #[test]
    fn a_row_has_the_columns_of_the_head() {
        let headers = [(";=", None)];
        let record = NewRecord {
            timestamp: Timestamp(1500),
            key: None,
            value: Some(b"v"),
            headers: &headers,
        };
        let mut out = Vec::new();
        with_record(7, record, |record| write(&mut out, 3, record)).expect("memory takes all");
        let expected = concat!(
            r#"3,7,1970-01-01T00:00:01.500Z,,null,"v",text,"#,
            r#""[{""name"":""\u003b="",""value"":null}]""#
        );
        assert_eq!(String::from_utf8_lossy(&out), format!("{expected}\r\n"));
    }
}
