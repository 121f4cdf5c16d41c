//! Reads lines, and says whether another one is available without waiting. Those that are available
//! are sent together.

use std::io::{BufRead, BufReader, Read};

use crate::failure::Failure;

/// Read at a time: a pipe has less, a file fills a batch.
const BUFFER: usize = 1 << 20;

const UTF8_BOM: &[u8] = b"\xef\xbb\xbf";
/// Byte order marks of encodings whose newline is not one byte. UTF-32's starts like UTF-16's.
const WIDE_BOMS: [(&[u8], &str); 4] = [
    (b"\xff\xfe\0\0", "UTF-32"),
    (b"\0\0\xfe\xff", "UTF-32"),
    (b"\xff\xfe", "UTF-16"),
    (b"\xfe\xff", "UTF-16"),
];

/// How the input is split into lines.
#[derive(Clone, Copy, Debug)]
pub(super) struct LineRules {
    /// The longest line, without its line ending.
    pub(super) max_bytes: usize,
    /// Drop a carriage return at the end of a line.
    pub(super) drop_cr: bool,
    /// Drop a leading UTF-8 byte order mark, and refuse those of other encodings.
    pub(super) check_bom: bool,
}

pub(super) struct Lines<R> {
    input: BufReader<R>,
    rules: LineRules,
    line: Vec<u8>,
    number: u64,
}

impl<R: Read> Lines<R> {
    pub(super) fn new(input: R, rules: LineRules) -> Lines<R> {
        Lines { input: BufReader::with_capacity(BUFFER, input), rules, line: Vec::new(), number: 0 }
    }

    /// The next line, without its newline, and its number from 1; `None` at the end.
    ///
    /// # Errors
    /// The input cannot be read, is not in a byte encoding, or has a line that is too long.
    pub(super) fn next(&mut self) -> Result<Option<(u64, &[u8])>, Failure> {
        let LineRules { max_bytes, drop_cr, check_bom } = self.rules;
        self.line.clear();
        let most = max_bytes.saturating_add(UTF8_BOM.len() + b"\r\n".len());
        let mut input = self.input.by_ref().take(most as u64);
        input.read_until(b'\n', &mut self.line).map_err(Failure::Input)?;
        let mut line = &self.line[..];
        if check_bom && self.number == 0 {
            if let Some((_, encoding)) = WIDE_BOMS.iter().find(|(bom, _)| line.starts_with(bom)) {
                return Err(Failure::WideInput(encoding));
            }
            line = line.strip_prefix(UTF8_BOM).unwrap_or(line);
        }
        if line.is_empty() {
            return Ok(None);
        }
        self.number += 1;
        line = line.strip_suffix(b"\n").unwrap_or(line);
        if drop_cr {
            line = line.strip_suffix(b"\r").unwrap_or(line);
        }
        if line.len() > max_bytes {
            let why = format!("is longer than the {max_bytes} bytes of --max-line-bytes");
            return Err(Failure::BadLine { line: self.number, why });
        }
        Ok(Some((self.number, line)))
    }

    /// Whether the next line can be read without waiting.
    pub(super) fn is_at_hand(&self) -> bool {
        self.input.buffer().contains(&b'\n')
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;

    const TEXT: LineRules = LineRules { max_bytes: 4, drop_cr: true, check_bom: true };

    /// Gives one part at each read, as a pipe does.
    struct Parts(Vec<&'static [u8]>);

    impl Read for Parts {
        fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
            if self.0.is_empty() {
                return Ok(0);
            }
            let part = self.0.remove(0);
            out[..part.len()].copy_from_slice(part);
            Ok(part.len())
        }
    }

    #[test]
    fn the_limit_counts_neither_line_endings_nor_the_byte_order_mark() {
        for (input, fits) in [
            ("1234", true),
            ("\u{feff}1234\r\n", true),
            ("12345", false),
            ("12345\n", false),
            ("\u{feff}1234\r5\n", false),
        ] {
            let mut lines = Lines::new(input.as_bytes(), TEXT);
            assert_eq!(lines.next().ok(), fits.then_some(Some((1, &b"1234"[..]))), "{input:?}");
        }
    }

    #[test]
    fn an_endless_line_is_refused_without_being_read() {
        let mut lines = Lines::new(io::repeat(b'x'), TEXT);
        assert!(matches!(lines.next(), Err(Failure::BadLine { line: 1, .. })));
        assert!(lines.line.len() < 2 * TEXT.max_bytes + 2, "{}", lines.line.len());
    }

    #[test]
    fn lines_come_whole_and_tell_when_none_is_at_hand() {
        let mut lines = Lines::new(Parts(vec![b"a\nb\nc", b"d\r\n\n", b"last"]), TEXT);
        let mut seen = Vec::new();
        while let Some((number, line)) = lines.next().expect("reads") {
            let line = String::from_utf8(line.to_vec()).expect("UTF-8");
            seen.push((number, line, lines.is_at_hand()));
        }
        let expected =
            [(1, "a", true), (2, "b", false), (3, "cd", true), (4, "", false), (5, "last", false)];
        assert_eq!(seen, expected.map(|(number, line, more)| (number, line.to_owned(), more)));
    }
}
