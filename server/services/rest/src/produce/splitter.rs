//! Finds the ends of JSON objects that follow one another in a stream. Parses nothing else.

use std::mem;

/// Why a stream cannot be split any further.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// This byte stands where an object must begin.
    NotAnObject(u8),
    /// An object is longer than the limit.
    TooLong,
}

/// Complete objects, one after the other.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Objects {
    pub(crate) text: Vec<u8>,
    /// Where each object ends in `text`.
    pub(crate) ends: Vec<usize>,
}

/// The state between two chunks of a stream.
#[derive(Debug, Default)]
pub(crate) struct Splitter {
    /// The beginning of an incomplete object.
    pending: Vec<u8>,
    depth: usize,
    in_string: bool,
    is_escaped: bool,
}

impl Splitter {
    /// Whether an object has begun and not ended.
    pub(crate) fn is_inside(&self) -> bool {
        self.depth > 0
    }

    /// The objects that end in `chunk` before any fault. An object has at most `limit` bytes.
    pub(crate) fn push(&mut self, chunk: &[u8], limit: usize) -> (Objects, Option<Fault>) {
        let mut objects = Objects::default();
        let mut start = 0;
        for (at, &byte) in chunk.iter().enumerate() {
            if self.depth == 0 {
                match byte {
                    b'{' => (self.depth, start) = (1, at),
                    b' ' | b'\t' | b'\r' | b'\n' => {}
                    _ => return (objects, Some(Fault::NotAnObject(byte))),
                }
            } else if self.closes(byte) {
                if self.pending.len() + at + 1 - start > limit {
                    return (objects, Some(Fault::TooLong));
                }
                if objects.ends.is_empty() {
                    objects.text = mem::take(&mut self.pending);
                }
                objects.text.extend_from_slice(&chunk[start..=at]);
                objects.ends.push(objects.text.len());
            }
        }
        if self.is_inside() {
            if self.pending.len() + chunk.len() - start > limit {
                return (objects, Some(Fault::TooLong));
            }
            self.pending.extend_from_slice(&chunk[start..]);
        }
        (objects, None)
    }

    /// Whether a byte inside an object is the object's last.
    fn closes(&mut self, byte: u8) -> bool {
        match byte {
            _ if self.is_escaped => self.is_escaped = false,
            b'\\' if self.in_string => self.is_escaped = true,
            b'"' => self.in_string = !self.in_string,
            b'{' if !self.in_string => self.depth += 1,
            b'}' if !self.in_string => self.depth -= 1,
            _ => {}
        }
        self.depth == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn split(stream: &str, step: usize) -> (Vec<String>, Option<Fault>, bool) {
        let (mut splitter, mut found) = (Splitter::default(), Vec::new());
        for chunk in stream.as_bytes().chunks(step) {
            let (objects, fault) = splitter.push(chunk, 20);
            let mut start = 0;
            for end in objects.ends {
                found.push(String::from_utf8_lossy(&objects.text[start..end]).into_owned());
                start = end;
            }
            if fault.is_some() {
                return (found, fault, false);
            }
        }
        (found, None, splitter.is_inside())
    }

    #[test]
    fn the_objects_do_not_depend_on_the_chunks() {
        for (stream, objects, fault, is_inside) in [
            (" {}{\"a\":{}}\r\n", &["{}", r#"{"a":{}}"#][..], None, false),
            (r#"{"}\"":"\\"} {"a":[{"#, &[r#"{"}\"":"\\"}"#], None, true),
            ("{},{}", &["{}"], Some(Fault::NotAnObject(b',')), false),
            (r#"{"a":"123456789012"}"#, &[r#"{"a":"123456789012"}"#], None, false),
            (r#"{}{"a":"1234567890123"}"#, &["{}"], Some(Fault::TooLong), false),
            (&"{".repeat(21), &[], Some(Fault::TooLong), false),
        ] {
            for step in 1..=stream.len() {
                let objects = Vec::from_iter(objects.iter().map(|text| (*text).to_owned()));
                assert_eq!(split(stream, step), (objects, fault, is_inside), "{stream} by {step}");
            }
        }
    }
}
