//! One line on the terminal that says what a command is doing, once it has taken a second.
//!
//! A thread draws it, since commands block on sockets. There is one for the process, as there is
//! one terminal. A command of the console tells its invocation instead.

use std::fmt::Display;
use std::io::{self, IsTerminal, Write};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use corelog_console::{NoteKind, Progress};

use crate::embedded;
use crate::escape::Escaped;

const DELAY: Duration = Duration::from_secs(1);
const INTERVAL: Duration = Duration::from_millis(200);

const ERASE: &str = "\r\x1b[K";
/// A line that has wrapped could not be erased.
const WRAP_OFF: &str = "\x1b[?7l";
const WRAP_ON: &str = "\x1b[?7h";

static LINE: Mutex<Option<Line>> = Mutex::new(None);

#[derive(Debug, Default)]
struct Line {
    text: String,
    drawn: bool,
}

impl Line {
    fn draw(&mut self, elapsed: Duration) -> Option<String> {
        self.drawn = elapsed >= DELAY && !self.text.is_empty();
        let seconds = elapsed.as_secs();
        self.drawn.then(|| format!("{ERASE}{WRAP_OFF}[{seconds} s] {}{WRAP_ON}", self.text))
    }
}

fn line() -> MutexGuard<'static, Option<Line>> {
    LINE.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Begins to count the time, if standard error is a terminal.
pub(super) fn start() {
    if embedded::current().is_some() {
        return;
    }
    if !io::stderr().is_terminal() || std::env::var_os("TERM").is_some_and(|term| term == "dumb") {
        return;
    }
    *line() = Some(Line::default());
    let began = Instant::now();
    // Without a thread the command works as well.
    let _ = thread::Builder::new().spawn(move || {
        loop {
            thread::sleep(INTERVAL);
            let mut line = line();
            let Some(line) = line.as_mut() else { return };
            if let Some(text) = line.draw(began.elapsed()) {
                let _ = io::stderr().write_all(text.as_bytes());
            }
        }
    });
}

/// Says what is being done, or how far it is.
pub(super) fn set(text: impl Display) {
    show(text, Progress::default());
}

/// Like [`set`], with the numbers that the text has: the share that is done, and the records read.
pub(super) fn advance(text: impl Display, percent: Option<u64>, read: Option<usize>) {
    show(text, Progress { percent, read, ..Progress::default() });
}

/// Says why an attempt has failed.
pub(super) fn retry(why: impl Display) {
    show(format_args!("trying again: {why}"), Progress { is_retry: true, ..Progress::default() });
}

fn show(text: impl Display, facts: Progress) {
    if let Some(invocation) = embedded::current() {
        invocation.terminal.progress(Progress { text: Escaped(text).to_string(), ..facts });
    } else if let Some(line) = line().as_mut() {
        line.text = Escaped(text).to_string();
    }
}

/// Whether the line is in use, which needs a terminal or the console.
pub(super) fn is_shown() -> bool {
    embedded::current().is_some() || line().is_some()
}

/// Prints a remark.
pub(super) fn note(text: impl Display) {
    tell(NoteKind::Remark, text);
}

/// Prints a warning.
pub(super) fn warn(text: impl Display) {
    tell(NoteKind::Warning, format_args!("warning: {text}"));
}

/// Prints a message to standard error, above the line.
pub(super) fn tell(kind: NoteKind, text: impl Display) {
    if let Some(invocation) = embedded::current() {
        return invocation.terminal.note(kind, &Escaped(text).to_string());
    }
    let line = line();
    let erase = if line.as_ref().is_some_and(|line| line.drawn) { ERASE } else { "" };
    let _ = io::stderr().write_all(format!("{erase}corelog: {}\n", Escaped(text)).as_bytes());
}

/// Erases the line for good: something else needs the terminal.
pub(super) fn stop() {
    if line().take().is_some_and(|line| line.drawn) {
        let _ = io::stderr().write_all(ERASE.as_bytes());
    }
}

/// How many of a hundred are done.
pub(super) fn percent(done: u64, total: u64) -> u64 {
    done.saturating_mul(100).checked_div(total).map_or(100, |percent| percent.min(100))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_drawn_after_a_second_if_there_is_something_to_say() {
        for (text, ms, shown) in [
            ("reading", 999, None),
            ("reading", 1000, Some("[1 s] reading")),
            ("reading", 61_500, Some("[61 s] reading")),
            ("", 5000, None),
        ] {
            let mut line = Line { text: text.to_owned(), drawn: false };
            let expected = shown.map(|shown| format!("{ERASE}{WRAP_OFF}{shown}{WRAP_ON}"));
            assert_eq!(line.draw(Duration::from_millis(ms)), expected);
            assert_eq!(line.drawn, shown.is_some());
        }
    }

    #[test]
    fn no_more_than_all_is_done() {
        for (done, total, expected) in [(0, 3, 0), (2, 3, 66), (4, 3, 100), (0, 0, 100)] {
            assert_eq!(percent(done, total), expected);
        }
    }
}
