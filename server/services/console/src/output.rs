//! The bounded buffer between a command and its response, and the response's format.
//!
//! A printed line `X` becomes `{"value":X}` without being parsed. A line that is longer than the
//! buffer passes in pieces. A shorter line waits for its end, so that a command that is cancelled
//! in mid-line still leaves a well-formed response.

use std::mem;

use serde_json::{Value, json};

use crate::commands::Exit;
use crate::limits::{NOTES_BYTES, OUTPUT_BYTES, TEXT_BYTES, shortened};
use crate::messages::{CommandError, Progress};

/// The form of a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    /// Lines of JSON: values, notes, progress, and last the exit.
    Lines,
    /// Only the command's output, unchanged.
    Raw,
}

/// What a response does next.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Next {
    Send(Vec<u8>),
    Wait,
    End,
    /// The response cannot be completed, and the client must notice.
    Abort,
}

pub(crate) struct Output {
    form: Form,
    buffer: Vec<u8>,
    /// The bytes of `buffer` up to the end of its last whole line.
    whole: usize,
    /// Whether the command has begun a line, and whether the response has.
    is_writing_line: bool,
    is_sending_line: bool,
    /// Whole lines, which are sent between two values.
    notes: Vec<u8>,
    progress: Progress,
    has_new_progress: bool,
    /// Whether nobody takes the output any more.
    is_detached: bool,
    exit: Option<Exit>,
    has_sent_exit: bool,
}

impl Output {
    pub(crate) fn new(form: Form) -> Output {
        Output {
            form,
            buffer: Vec::new(),
            whole: 0,
            is_writing_line: false,
            is_sending_line: false,
            notes: Vec::new(),
            progress: Progress::default(),
            has_new_progress: false,
            is_detached: false,
            exit: None,
            has_sent_exit: false,
        }
    }

    /// Takes as many of the bytes as there is room for, and returns their number.
    pub(crate) fn write(&mut self, bytes: &[u8]) -> usize {
        if self.is_detached || self.exit.is_some() {
            return bytes.len();
        }
        let bytes = &bytes[..bytes.len().min(OUTPUT_BYTES.saturating_sub(self.buffer.len()))];
        if self.form == Form::Raw {
            self.buffer.extend_from_slice(bytes);
            self.whole = self.buffer.len();
            return bytes.len();
        }
        let mut rest = bytes;
        while !rest.is_empty() && !self.is_full() {
            let end = line_end(rest);
            let text = &rest[..end.unwrap_or(rest.len())];
            if !text.is_empty() && !mem::replace(&mut self.is_writing_line, true) {
                self.buffer.extend_from_slice(b"{\"value\":");
            }
            self.buffer.extend_from_slice(text);
            if end.is_some() {
                self.close_line();
            }
            rest = &rest[end.map_or(rest.len(), |end| end + 1)..];
        }
        bytes.len() - rest.len()
    }

    fn close_line(&mut self) {
        if mem::take(&mut self.is_writing_line) {
            self.buffer.extend_from_slice(b"}\n");
            self.whole = self.buffer.len();
        }
    }

    pub(crate) fn is_full(&self) -> bool {
        self.buffer.len() >= OUTPUT_BYTES
    }

    /// Adds a line besides the values. Returns `false` if there is no room for the line.
    pub(crate) fn tell(&mut self, line: &Value) -> bool {
        let has_room = self.notes.len() < NOTES_BYTES;
        if has_room && self.form == Form::Lines && !self.is_detached {
            push_line(&mut self.notes, line);
        }
        has_room
    }

    /// Returns whether to wake the response. Earlier progress that is unsent has woken it already.
    pub(crate) fn set_progress(&mut self, mut progress: Progress) -> bool {
        progress.text = shortened(&progress.text, TEXT_BYTES);
        if self.progress == progress {
            return false;
        }
        self.progress = progress;
        self.form == Form::Lines && !mem::replace(&mut self.has_new_progress, true)
    }

    pub(crate) fn progress(&self) -> &str {
        &self.progress.text
    }

    pub(crate) fn has_new_progress(&self) -> bool {
        self.has_new_progress
    }

    /// Whether a line could be sent now without breaking a value.
    pub(crate) fn is_between_lines(&self) -> bool {
        self.form == Form::Lines && !self.is_sending_line
    }

    /// From now on the output is discarded.
    pub(crate) fn detach(&mut self) {
        self.is_detached = true;
        (self.buffer, self.whole, self.notes) = (Vec::new(), 0, Vec::new());
    }

    /// Ends the output. Only the first call counts.
    pub(crate) fn end(&mut self, exit: Exit) {
        if self.exit.is_none() {
            if exit.error.is_none() {
                self.close_line();
            }
            self.buffer.truncate(self.whole);
            self.exit = Some(exit);
        }
    }

    pub(crate) fn exit(&self) -> Option<&Exit> {
        self.exit.as_ref()
    }

    /// Removes what can be sent now. New progress waits for `is_progress_due` or for the end.
    pub(crate) fn next(&mut self, is_progress_due: bool) -> Next {
        let mut bytes = Vec::new();
        if self.is_between_lines() {
            bytes = mem::take(&mut self.notes);
            if (is_progress_due || self.exit.is_some()) && mem::take(&mut self.has_new_progress) {
                push_line(&mut bytes, &json!(self.progress));
            }
        }
        let is_in_pieces = self.whole == 0 && (self.is_sending_line || self.is_full());
        let count = if is_in_pieces { self.buffer.len() } else { mem::take(&mut self.whole) };
        if count > 0 {
            self.is_sending_line = is_in_pieces;
            bytes.extend_from_slice(&self.buffer[..count]);
            self.buffer.drain(..count);
        }
        if !bytes.is_empty() {
            return Next::Send(bytes);
        }
        let Some(Exit { code, error }) = &self.exit else { return Next::Wait };
        match self.form {
            Form::Raw if *code == 0 => Next::End,
            Form::Raw => Next::Abort,
            Form::Lines if self.is_sending_line => Next::Abort,
            Form::Lines if mem::replace(&mut self.has_sent_exit, true) => Next::End,
            Form::Lines => {
                let error = error.as_ref().map(|CommandError { kind, message }| {
                    format!(",\"error\":{},\"kind\":{}", json!(message), json!(kind))
                });
                Next::Send(format!("{{\"exit\":{code}{}}}\n", error.unwrap_or_default()).into())
            }
        }
    }
}

/// The position of the first newline. `skip_until` searches with `memchr`, also in a debug build.
fn line_end(bytes: &[u8]) -> Option<usize> {
    let mut reader = bytes;
    let skipped = std::io::BufRead::skip_until(&mut reader, b'\n').expect("a slice can be read");
    skipped.checked_sub(1).filter(|last| bytes[*last] == b'\n')
}

fn push_line(bytes: &mut Vec<u8>, line: &Value) {
    bytes.extend_from_slice(line.to_string().as_bytes());
    bytes.push(b'\n');
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What the response sends until it waits or ends.
    fn drain(output: &mut Output) -> (String, Next) {
        let mut sent = Vec::new();
        loop {
            match output.next(false) {
                Next::Send(bytes) => sent.extend(bytes),
                other => return (String::from_utf8(sent).expect("text"), other),
            }
        }
    }

    fn exit(code: u8) -> Exit {
        Exit { code, error: (code == 1).then(|| CommandError::other("why")) }
    }

    fn doing(text: &str) -> Progress {
        Progress { text: text.to_owned(), ..Progress::default() }
    }

    #[test]
    fn lines_are_wrapped_wherever_the_writes_end() {
        let failed = r#"{"value":1} {"exit":1,"error":"why","kind":"other"} "#;
        for (form, text, code, expected, last) in [
            (Form::Lines, "", 0, r#"{"exit":0} "#, Next::End),
            (Form::Lines, "1\n\n[22]", 10, r#"{"value":1} {"value":[22]} {"exit":10} "#, Next::End),
            (Form::Lines, "1\n[2", 1, failed, Next::End),
            (Form::Raw, "a\n\nb", 0, "a  b", Next::End),
            (Form::Raw, "a\nb", 1, "a b", Next::Abort),
        ] {
            for size in 1..=8 {
                let (mut output, mut sent) = (Output::new(form), String::new());
                for chunk in text.as_bytes().chunks(size) {
                    assert_eq!(output.write(chunk), chunk.len());
                    sent += &drain(&mut output).0;
                }
                output.end(exit(code));
                let (rest, next) = drain(&mut output);
                assert_eq!((&*(sent + &rest).replace('\n', " "), &next), (expected, &last));
            }
        }
    }

    #[test]
    fn a_long_line_passes_in_pieces_and_nothing_interrupts_it() {
        let line = "7".repeat(3 * OUTPUT_BYTES);
        for (code, last) in [(0, Next::End), (1, Next::Abort)] {
            let (mut output, mut rest) = (Output::new(Form::Lines), line.as_bytes());
            rest = &rest[output.write(rest)..];
            assert_eq!(output.write(rest), 0, "the buffer is full");
            let mut sent = drain(&mut output).0;
            output.tell(&json!({"note": "n"}));
            output.set_progress(doing("p"));
            while !rest.is_empty() {
                rest = &rest[output.write(rest)..];
                sent += &drain(&mut output).0;
            }
            output.end(exit(code));
            let (end, next) = drain(&mut output);
            let closed = "}\n{\"note\":\"n\"}\n{\"progress\":\"p\"}\n{\"exit\":0}\n";
            assert_eq!((&*end, next), (if code == 0 { closed } else { "" }, last));
            assert!(sent.strip_prefix("{\"value\":") == Some(&line));
        }
    }

    #[test]
    fn only_the_latest_progress_is_sent_and_only_once() {
        let mut output = Output::new(Form::Lines);
        assert_eq!(["a", "b"].map(|text| output.set_progress(doing(text))), [true, false]);
        assert_eq!(output.next(false), Next::Wait);
        assert_eq!(output.next(true), Next::Send(b"{\"progress\":\"b\"}\n".to_vec()));
        output.set_progress(doing("b"));
        assert_eq!(output.next(true), Next::Wait);
    }

    #[test]
    fn unread_output_is_bounded() {
        let mut output = Output::new(Form::Lines);
        let short_lines = "1\n".repeat(OUTPUT_BYTES);
        assert!(output.write(short_lines.as_bytes()) < OUTPUT_BYTES);
        assert!(output.buffer.len() < OUTPUT_BYTES + 16);
        assert!(!(0..NOTES_BYTES).all(|_| output.tell(&json!({}))));
        output.detach();
        assert_eq!(output.write(short_lines.as_bytes()), short_lines.len());
        assert!(output.buffer.is_empty());
    }
}
