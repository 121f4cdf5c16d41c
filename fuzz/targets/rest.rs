//! The REST proxy's own parsers: of a stream of records, of a cursor, and of a time.
//! The first byte is the size of the stream's chunks.

#![no_main]
#![allow(dead_code)]

#[path = "../../server/services/rest/src/read/cursor.rs"]
mod cursor;
#[path = "../../server/services/rest/src/produce/splitter.rs"]
mod splitter;
#[path = "../../server/services/rest/src/time.rs"]
mod time;

use cursor::Cursor;
use splitter::{Fault, Splitter};
use time::Time;

const LIMIT: usize = 1000;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    let Some((&step, stream)) = input.split_first() else { return };
    let whole = split(stream, usize::MAX);
    assert_eq!(split(stream, usize::from(step) + 1), whole);
    if stream.len() <= LIMIT && serde_json::from_slice::<serde_json::Map<_, _>>(stream).is_ok() {
        assert_eq!(whole, (vec![stream.trim_ascii().to_vec()], None));
    }
    let Ok(text) = str::from_utf8(stream) else { return };
    if let Ok(cursor) = text.parse::<Cursor>() {
        assert_eq!(cursor.to_string().parse(), Ok(cursor));
    }
    if let Ok(parsed) = text.parse::<Time>() {
        assert_eq!(time::format(parsed.0).expect("it is in range").parse(), Ok(parsed));
    }
});

fn split(stream: &[u8], step: usize) -> (Vec<Vec<u8>>, Option<Fault>) {
    let (mut splitter, mut found) = (Splitter::default(), Vec::new());
    for chunk in stream.chunks(step) {
        let (objects, fault) = splitter.push(chunk, LIMIT);
        let starts = [0].into_iter().chain(objects.ends.iter().copied());
        found.extend(
            starts.zip(&objects.ends).map(|(start, end)| objects.text[start..*end].to_vec()),
        );
        if fault.is_some() {
            return (found, fault);
        }
    }
    (found, None)
}
