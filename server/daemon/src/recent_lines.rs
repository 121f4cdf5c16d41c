//! The recent log lines of a node and its children, for `corelog cluster bundle`. Each rank has
//! room of its own, so no flood of milder lines displaces a warning.

use std::collections::VecDeque;
use std::io::{self, Write};
use std::sync::{Mutex, MutexGuard, PoisonError};

use serde::Serialize;
use tracing::Level;

/// The room of each rank.
const RANK_BYTES: usize = 512 << 10;
/// A longer line is cut. With its frame it fits into one read of a child's standard error.
const LINE_BYTES: usize = 4000;
/// What a line takes besides its text.
const OVERHEAD: usize = 48;
/// Begins a child's copy of a line. No log line has a control character.
const COPY: u8 = 0x1e;

static RECENT: Mutex<Ring> = Mutex::new(Ring::new(RANK_BYTES));

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rank {
    /// Also errors.
    Warning,
    Info,
    /// Also traces.
    Debug,
}

impl Rank {
    const ALL: [Rank; 3] = [Rank::Warning, Rank::Info, Rank::Debug];

    /// `None` for the lines of libraries, which may quote requests and metadata records.
    pub(crate) fn of(level: Level, module: &str) -> Option<Rank> {
        module.starts_with("corelog").then_some(match level {
            Level::ERROR | Level::WARN => Rank::Warning,
            Level::INFO => Rank::Info,
            _ => Rank::Debug,
        })
    }
}

/// The older lines that have made room for newer ones.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Displaced {
    warning: u64,
    info: u64,
    debug: u64,
}

struct Ring {
    rank_bytes: usize,
    ranks: [Lines; 3],
    /// The number of the next line.
    next: u64,
}

struct Lines {
    numbered: VecDeque<(u64, Box<str>)>,
    bytes: usize,
    displaced: u64,
}

impl Ring {
    const fn new(rank_bytes: usize) -> Ring {
        let ranks = [const { Lines { numbered: VecDeque::new(), bytes: 0, displaced: 0 } }; 3];
        Ring { rank_bytes, ranks, next: 0 }
    }

    fn push(&mut self, rank: Rank, line: String) {
        let lines = &mut self.ranks[rank as usize];
        lines.bytes += line.len() + OVERHEAD;
        lines.numbered.push_back((self.next, line.into()));
        self.next += 1;
        while lines.bytes > self.rank_bytes
            && let Some((_, oldest)) = lines.numbered.pop_front()
        {
            lines.bytes -= oldest.len() + OVERHEAD;
            lines.displaced += 1;
        }
    }

    fn text(&self) -> String {
        let mut all = Vec::from_iter(self.ranks.iter().flat_map(|lines| &lines.numbered));
        all.sort_by_key(|(number, _)| *number);
        all.into_iter().flat_map(|(_, line)| [&**line, "\n"]).collect()
    }

    fn displaced(&self) -> Displaced {
        let [warning, info, debug] = self.ranks.each_ref().map(|lines| lines.displaced);
        Displaced { warning, info, debug }
    }
}

/// No shard takes this lock: the thread that writes the log does.
fn recent() -> MutexGuard<'static, Ring> {
    RECENT.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A line without its colours and its newline, and cut to its limit.
fn plain(line: &[u8]) -> String {
    let line = String::from_utf8_lossy(line);
    let mut pieces = line.trim_end().split('\u{1b}');
    let mut text = pieces.next().unwrap_or_default().to_owned();
    text.extend(pieces.map(|piece| piece.split_once('m').map_or(piece, |(_, rest)| rest)));
    text.truncate(text.floor_char_boundary(LINE_BYTES));
    text
}

pub(crate) fn keep(rank: Rank, line: &[u8]) {
    let line = plain(line);
    recent().push(rank, line);
}

/// In a child: sends a copy of a line to the broker, which reads the child's standard error.
pub(crate) fn pass_to_parent(rank: Rank, line: &[u8]) {
    // A child without its broker is about to end.
    _ = io::stderr().write_all(&copy(rank, line));
}

fn copy(rank: Rank, line: &[u8]) -> Vec<u8> {
    [&[COPY, rank as u8], plain(line).as_bytes(), b"\n"].concat()
}

fn parse_copy(line: &[u8]) -> Option<(Rank, &[u8])> {
    let [COPY, rank, text @ ..] = line else { return None };
    Some((*Rank::ALL.get(usize::from(*rank))?, text))
}

/// Keeps a line of a child's standard error if it is the copy of a log line, and says so.
pub(crate) fn keep_of_child(line: &[u8]) -> bool {
    parse_copy(line).map(|(rank, text)| keep(rank, text)).is_some()
}

/// All lines, oldest first.
pub(crate) fn text() -> String {
    recent().text()
}

pub(crate) fn displaced() -> Displaced {
    recent().displaced()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_displaces_only_the_lines_of_its_rank() {
        let mut ring = Ring::new(2 * (OVERHEAD + 4));
        ring.push(Rank::Warning, "w".into());
        ring.push(Rank::Info, "i".into());
        (0..1000).for_each(|number| ring.push(Rank::Debug, format!("d{number}")));
        ring.push(Rank::Warning, "last".into());
        assert_eq!(ring.text(), "w\ni\nd998\nd999\nlast\n");
        assert_eq!(ring.displaced(), Displaced { warning: 0, info: 0, debug: 998 });
    }

    #[test]
    fn a_line_loses_its_colours_and_its_excess() {
        let long = format!("a{}", "é".repeat(LINE_BYTES));
        for (line, expected) in [
            ("\u{1b}[2mtime\u{1b}[0m \u{1b}[33mWARN\u{1b}[0m memory\n", "time WARN memory"),
            ("", ""),
            (&long, &long[..LINE_BYTES - 1]),
        ] {
            assert_eq!(plain(line.as_bytes()), expected);
        }
    }

    #[test]
    fn only_a_copy_is_taken_for_one() {
        for rank in Rank::ALL {
            assert_eq!(parse_copy(&copy(rank, b"text\n")), Some((rank, &b"text\n"[..])));
        }
        for other in [&b"thread panicked\n"[..], b"", b"\x1e", b"\x1e\x03text"] {
            assert_eq!(parse_copy(other), None);
        }
    }

    #[test]
    fn the_lines_of_libraries_are_not_kept() {
        for (level, module, expected) in [
            (Level::ERROR, "corelog_kafka::limits", Some(Rank::Warning)),
            (Level::INFO, "corelog_audit", Some(Rank::Info)),
            (Level::TRACE, "corelog_drive", Some(Rank::Debug)),
            (Level::ERROR, "openraft::core", None),
            (Level::INFO, "object_store::client::retry", None),
        ] {
            assert_eq!(Rank::of(level, module), expected, "{module}");
        }
    }
}
