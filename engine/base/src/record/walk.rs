//! Visits the records of a batch one by one in bounded memory, compressed or not: what validation
//! and the searches by time are made of.

use std::fmt;
use std::ops::ControlFlow;

use super::batch::{BatchHeader, HEADER_LEN};
use super::compress::{Codec, Decoder, DecompressError, Strictness, UnknownCodec};
use super::parse::{self, ParseError, RecordFault, Source};

/// Decompressed bytes held at a time, at most; fewer for a small payload, which then costs less
/// memory to clear.
const WINDOW_MAX: usize = 32 << 10;
/// The same, at least.
const WINDOW_MIN: usize = 1 << 10;

/// What the walk tells of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Facts {
    /// The record's place in the batch.
    pub(super) index: u32,
    /// Its uncompressed bytes, without the length in front.
    pub(super) len: usize,
    pub(super) offset_delta: i32,
    pub(super) timestamp_delta: i64,
    pub(super) has_key: bool,
}

/// Where the fast path has found the fields of a record.
#[derive(Clone, Copy, Debug)]
pub(super) struct Layout {
    /// The position and the length, which is negative for null.
    pub(super) key: (usize, i16),
    pub(super) value: (usize, i16),
    /// The position of the number of headers.
    pub(super) headers: usize,
}

/// Looks into each record during a walk. `()` looks at nothing, and costs nothing.
pub(super) trait Probe {
    /// Takes a well-formed record of the fast path.
    #[inline(always)]
    fn short(&mut self, _index: u32, _record: &[u8], _layout: Layout) {}

    /// Reads any other record.
    #[inline]
    fn long(&mut self, index: u32, body: &mut impl Source) -> Result<Facts, ParseError> {
        facts(index, body)
    }
}

impl Probe for () {}

/// Why the records of a batch cannot be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RecordsError {
    /// The header names a codec that does not exist.
    Codec(UnknownCodec),
    /// The compressed stream is damaged or too long.
    Decompress(DecompressError),
    /// One record is not well formed.
    Record {
        /// Its place in the batch.
        index: u32,
        /// What is wrong with it.
        fault: RecordFault,
    },
    /// Bytes are left after as many records as the header counts.
    Trailing,
}

impl fmt::Display for RecordsError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RecordsError::Codec(error) => error.fmt(f),
            RecordsError::Decompress(error) => error.fmt(f),
            RecordsError::Record { index, fault } => write!(f, "record {index} {fault}"),
            RecordsError::Trailing => f.write_str("bytes are left after the last record"),
        }
    }
}

impl std::error::Error for RecordsError {}

impl RecordsError {
    pub(super) fn at(index: u32, error: ParseError) -> RecordsError {
        match error {
            ParseError::Record(fault) => RecordsError::Record { index, fault },
            ParseError::Stream(error) => RecordsError::Decompress(error),
        }
    }
}

/// Visits the records of `batch` in order until `visit` breaks; the whole batch is checked when it
/// does not. At most `limit` bytes are decompressed.
pub(super) fn walk<B>(
    header: &BatchHeader,
    batch: &[u8],
    limit: u64,
    strictness: Strictness,
    visit: impl FnMut(Facts) -> ControlFlow<B>,
) -> Result<Option<B>, RecordsError> {
    walk_probing(header, batch, limit, strictness, &mut (), visit)
}

/// As [`walk`], and shows each record to `probe` first.
pub(super) fn walk_probing<B>(
    header: &BatchHeader,
    batch: &[u8],
    limit: u64,
    strictness: Strictness,
    probe: &mut impl Probe,
    visit: impl FnMut(Facts) -> ControlFlow<B>,
) -> Result<Option<B>, RecordsError> {
    match open(header, batch, limit, strictness)? {
        Opened::Plain(records) => walk_records(records, header.count(), probe, visit),
        Opened::Compressed(decoder) => {
            let window = (8 * batch.len()).clamp(WINDOW_MIN, WINDOW_MAX);
            walk_records(Window::new(decoder, window), header.count(), probe, visit)
        }
    }
}

/// What follows the header of a batch.
pub(super) enum Opened<'a> {
    Plain(&'a [u8]),
    Compressed(Decoder<'a>),
}

/// Starts reading the records of `batch`. Of a batch that the cleaner emptied nothing is read.
pub(super) fn open<'a>(
    header: &BatchHeader,
    batch: &'a [u8],
    limit: u64,
    strictness: Strictness,
) -> Result<Opened<'a>, RecordsError> {
    let payload = batch.get(HEADER_LEN..).unwrap_or_default();
    match header.codec().map_err(RecordsError::Codec)? {
        _ if header.count() == 0 => Ok(Opened::Plain(&[])),
        Codec::None => Ok(Opened::Plain(payload)),
        codec => Decoder::open(codec, payload, limit, strictness)
            .map(Opened::Compressed)
            .map_err(RecordsError::Decompress),
    }
}

// Inlined beside the decompressors, the loop would keep its variables on the stack.
#[inline(never)]
fn walk_records<B>(
    mut payload: impl Payload,
    count: u32,
    probe: &mut impl Probe,
    mut visit: impl FnMut(Facts) -> ControlFlow<B>,
) -> Result<Option<B>, RecordsError> {
    for index in 0..count {
        let facts = match short_record(index, payload.buffered(), probe) {
            Some((facts, len)) => {
                payload.consume(len);
                facts
            }
            None => payload.next_record(index, probe).map_err(|e| RecordsError::at(index, e))?,
        };
        if let ControlFlow::Break(found) = visit(facts) {
            return Ok(Some(found));
        }
    }
    match payload.at_end() {
        Ok(true) => Ok(None),
        Ok(false) => Err(RecordsError::Trailing),
        Err(error) => Err(RecordsError::at(count, error)),
    }
}

/// The fast path: the first record of `bytes` and its size with the length in front. `None` leaves
/// the record to [`parse`]: it is damaged, incomplete, or has an integer of more than two bytes.
#[inline(always)]
fn short_record(index: u32, bytes: &[u8], probe: &mut impl Probe) -> Option<(Facts, usize)> {
    // Five fields of bounded size need only one bounds check.
    let head = bytes.first_chunk::<9>()?;
    let (len, start) = short_varint(head, 0)?;
    let (timestamp_delta, at) = short_varint(head, start + 1)?;
    let (offset_delta, at) = short_varint(head, at)?;
    let (key_len, key_at) = short_varint(head, at)?;
    let len = usize::try_from(len).ok()?;
    let record = bytes.get(..start + len)?;
    let (value_len, value_at) = short_varint(record, key_at + key_len.max(0) as usize)?;
    let headers_at = value_at + value_len.max(0) as usize;
    let headers = record.get(headers_at..)?;
    if !matches!(headers, [0]) {
        short_headers(headers)?;
    }
    let (key, value) = ((key_at, key_len), (value_at, value_len));
    probe.short(index, record, Layout { key, value, headers: headers_at });
    let (timestamp_delta, offset_delta) = (timestamp_delta.into(), offset_delta.into());
    Some((Facts { index, len, offset_delta, timestamp_delta, has_key: key_len >= 0 }, record.len()))
}

/// Checks the rest of a record, from its number of headers on.
#[inline(never)]
fn short_headers(bytes: &[u8]) -> Option<()> {
    let (count, at) = short_varint(bytes, 0)?;
    parse::finish(&mut &bytes[at..], usize::try_from(count).ok()?).ok()
}

/// A zig-zag integer of one or two bytes, and the position after it. Two bytes must be left.
#[inline(always)]
fn short_varint(bytes: &[u8], at: usize) -> Option<(i16, usize)> {
    let (high, low) = (*bytes.get(at + 1)?, bytes[at]);
    let (bits, len) = match (low, high) {
        (..0x80, _) => (i16::from(low), 1),
        (_, ..0x80) => (i16::from(low & 0x7f) | i16::from(high) << 7, 2),
        _ => return None,
    };
    Some(((bits >> 1) ^ -(bits & 1), at + len))
}

/// Records one after another.
trait Payload {
    /// The next bytes, as far as they are in memory.
    fn buffered(&self) -> &[u8];
    fn consume(&mut self, len: usize);
    fn next_record(&mut self, index: u32, probe: &mut impl Probe) -> Result<Facts, ParseError>;
    fn at_end(&mut self) -> Result<bool, ParseError>;
}

impl Payload for &[u8] {
    fn buffered(&self) -> &[u8] {
        self
    }

    #[inline]
    fn consume(&mut self, len: usize) {
        *self = &self[len..];
    }

    #[cold]
    fn next_record(&mut self, index: u32, probe: &mut impl Probe) -> Result<Facts, ParseError> {
        let len = parse::length(|| self.byte())?;
        let mut body = self.span(len)?;
        probe.long(index, &mut body)
    }

    fn at_end(&mut self) -> Result<bool, ParseError> {
        Ok(self.is_empty())
    }
}

impl Payload for Window<'_> {
    #[inline]
    fn buffered(&self) -> &[u8] {
        &self.bytes[self.taken..self.end]
    }

    #[inline]
    fn consume(&mut self, len: usize) {
        self.taken += len;
    }

    #[cold]
    fn next_record(&mut self, index: u32, probe: &mut impl Probe) -> Result<Facts, ParseError> {
        let left = parse::length(|| self.byte())?;
        probe.long(index, &mut Body { window: self, left })
    }

    fn at_end(&mut self) -> Result<bool, ParseError> {
        Ok(self.held()?.is_empty())
    }
}

#[inline]
fn facts(index: u32, body: &mut impl Source) -> Result<Facts, ParseError> {
    let len = body.remaining();
    let fields = parse::fields(body)?;
    parse::finish(body, fields.header_count)?;
    Ok(Facts {
        index,
        len,
        offset_delta: fields.offset_delta,
        timestamp_delta: fields.timestamp_delta,
        has_key: fields.key.is_some(),
    })
}

/// The decompressed bytes at hand.
struct Window<'a> {
    decoder: Decoder<'a>,
    bytes: Vec<u8>,
    taken: usize,
    end: usize,
}

impl<'a> Window<'a> {
    fn new(decoder: Decoder<'a>, len: usize) -> Window<'a> {
        Window { decoder, bytes: vec![0; len], taken: 0, end: 0 }
    }

    /// The bytes decompressed and not yet taken; none only at the end of the stream.
    fn held(&mut self) -> Result<&[u8], ParseError> {
        if self.taken == self.end {
            self.end = self.decoder.read(&mut self.bytes)?;
            self.taken = 0;
        }
        Ok(&self.bytes[self.taken..self.end])
    }

    #[inline]
    fn byte(&mut self) -> Result<u8, ParseError> {
        let byte = *self.held()?.first().ok_or(RecordFault::Truncated)?;
        self.taken += 1;
        Ok(byte)
    }

    fn skip(&mut self, mut len: usize) -> Result<(), ParseError> {
        while len > 0 {
            let step = self.held()?.len().min(len);
            if step == 0 {
                return Err(RecordFault::Truncated.into());
            }
            self.taken += step;
            len -= step;
        }
        Ok(())
    }
}

/// One record's share of the window.
struct Body<'w, 'a> {
    window: &'w mut Window<'a>,
    left: usize,
}

impl Source for Body<'_, '_> {
    type Span = ();

    #[inline]
    fn byte(&mut self) -> Result<u8, ParseError> {
        self.left = self.left.checked_sub(1).ok_or(RecordFault::Truncated)?;
        self.window.byte()
    }

    fn span(&mut self, len: usize) -> Result<(), ParseError> {
        self.left = self.left.checked_sub(len).ok_or(RecordFault::Truncated)?;
        self.window.skip(len)
    }

    fn remaining(&self) -> usize {
        self.left
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_fast_path_accepts_only_what_the_parser_reads_alike() {
        let long = [&[0x94, 1, 0, 0x81, 1, 0x80, 1, 2, 7, 0x80, 1][..], &[9; 64], &[0]].concat();
        let nulls = vec![12, 0, 0, 0, 1, 1, 0];
        let with_headers = vec![28, 0, 3, 2, 2, 7, 2, 8, 4, 2, 9, 1, 0, 2, 9];
        for record in [long, nulls, with_headers] {
            let intact = [&record[..], &[0; 4]].concat();
            assert_eq!(short_record(5, &intact, &mut ()).map(|(_, len)| len), Some(record.len()));
            assert_eq!(short_record(5, &record[..record.len() - 1], &mut ()), None);
            for (at, byte) in (0..record.len()).flat_map(|at| (0..=255).map(move |b| (at, b))) {
                let mut bytes = intact.clone();
                bytes[at] = byte;
                if let Some((facts, len)) = short_record(5, &bytes, &mut ()) {
                    let mut rest = &bytes[..];
                    assert_eq!(rest.next_record(5, &mut ()), Ok(facts), "{bytes:?}");
                    assert_eq!(rest, &bytes[len..]);
                }
            }
        }
    }
}
