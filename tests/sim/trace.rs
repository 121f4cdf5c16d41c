//! What happened, as one number that two runs of a seed must agree on, and, for a run that is
//! looked at, as lines.

use std::collections::VecDeque;
use std::fmt::{self, Debug, Write};

use crate::sim::rng::mix;

/// Lines kept of a run that is looked at.
const LINES: usize = 60;

/// Bytes kept of a line.
const WIDTH: usize = 600;

/// How much of a run is kept for reading.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Detail {
    /// The hash alone: fast.
    Hash,
    /// The last lines.
    Tail,
    /// Every line, written to standard output at once.
    Echo,
}

/// The record of a run.
#[derive(Debug)]
pub struct Trace {
    hash: u64,
    detail: Detail,
    lines: VecDeque<String>,
    /// The broker of a cluster that acts now, or 0.
    pub actor: i32,
}

/// Ends the formatting when it is full: an event may hold a whole image.
struct Line(String);

impl Write for Line {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        let fits = text.floor_char_boundary(WIDTH - self.0.len());
        self.0.push_str(&text[..fits]);
        if fits == text.len() { Ok(()) } else { Err(fmt::Error) }
    }
}

impl Trace {
    /// An empty record.
    #[must_use]
    pub fn new(detail: Detail) -> Trace {
        Trace { hash: 0, detail, lines: VecDeque::new(), actor: 0 }
    }

    /// Something happened at `now` (microseconds): `facts` tell it from others, `about` tells a
    /// reader more.
    pub fn note(&mut self, now: u64, what: &str, facts: &[u64], about: &dyn Debug) {
        let seed = what.bytes().fold(self.hash ^ now, |hash, byte| mix(hash ^ u64::from(byte)));
        self.hash = facts.iter().fold(seed, |hash, fact| mix(hash ^ fact).wrapping_add(*fact));
        if self.detail == Detail::Hash {
            return;
        }
        let actor = if self.actor == 0 { String::new() } else { format!(" b{}", self.actor) };
        let mut line = Line(String::new());
        // The error says that the line is full.
        _ = write!(line, "{now:>12}{actor} {what:<9} {facts:?} {about:?}");
        let Line(line) = line;
        if self.detail == Detail::Echo {
            println!("{line}");
        }
        if self.lines.len() == LINES {
            self.lines.pop_front();
        }
        self.lines.push_back(line);
    }

    /// The run as one number.
    #[must_use]
    pub fn hash(&self) -> u64 {
        self.hash
    }

    /// The last lines.
    pub fn lines(&self) -> impl Iterator<Item = &str> {
        self.lines.iter().map(String::as_str)
    }
}
