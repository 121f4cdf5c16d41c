//! The schema ids that the records of a batch name, collected while the batch is validated.
//!
//! Confluent's serializers write a magic byte and then an id (0) or a GUID (1), either before the
//! key or value, or into a header. As in their deserializers, the last header of its name counts,
//! and a prefix only without such a header.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::Range;

use super::parse::{self, Fields, ParseError, Source};
use super::walk::{Facts, Layout, Probe};

/// Distinct schema ids that the keys and values of one batch may name.
pub const MAX_SCHEMA_IDS: usize = 1_000;

/// Beyond so many runs only the first run of each further id is kept.
const MAX_RUNS: usize = 2_000;

/// Bytes that are read of a key, a value or a header in a stream: one more than the longest id and
/// the longest name of a header, so that a longer name matches none.
const HEAD: usize = 18;

/// The name of a registered schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SchemaId {
    /// The registry's number.
    Id(i32),
    /// The hash of the schema.
    Guid([u8; 16]),
}

/// The part of a record that has a schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Part {
    /// The key.
    Key,
    /// The value.
    Value,
}

/// Consecutive records whose keys, or whose values, name the same schema.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Run {
    /// Keys or values.
    pub part: Part,
    /// `None` if the records name no schema.
    pub id: Option<SchemaId>,
    /// The places of the records in the batch.
    pub records: Range<u32>,
}

/// The schema ids of one batch, in bounded memory. A null key or value needs no id.
#[derive(Clone, Debug)]
pub struct SchemaIds {
    /// By [`Part`].
    is_wanted: [bool; 2],
    /// By [`Part`], the place of the latest run.
    latest: [usize; 2],
    runs: Vec<Run>,
    distinct: BTreeSet<(Part, Option<SchemaId>)>,
    has_too_many: bool,
}

impl SchemaId {
    #[inline]
    fn of(bytes: &[u8]) -> Option<SchemaId> {
        match bytes.split_first()? {
            (0, rest) => rest.first_chunk().map(|id| SchemaId::Id(i32::from_be_bytes(*id))),
            (1, rest) => rest.first_chunk().copied().map(SchemaId::Guid),
            _ => None,
        }
    }
}

impl Part {
    fn of_header(name: &[u8]) -> Option<Part> {
        match name {
            b"__key_schema_id" => Some(Part::Key),
            b"__value_schema_id" => Some(Part::Value),
            _ => None,
        }
    }
}

impl SchemaIds {
    /// Collects the ids of keys, of values, or of both.
    #[must_use]
    pub fn new(of_keys: bool, of_values: bool) -> SchemaIds {
        SchemaIds {
            is_wanted: [of_keys, of_values],
            latest: [usize::MAX; 2],
            runs: Vec::new(),
            distinct: BTreeSet::new(),
            has_too_many: false,
        }
    }

    /// Each id once. `None` stands for the records that name no schema.
    pub fn distinct(&self) -> impl Iterator<Item = (Part, Option<SchemaId>)> {
        self.distinct.iter().copied()
    }

    /// The records of each id, ordered by their first record. Of a batch that alternates between
    /// ids thousands of times, later runs are missing, but never the first run of an id.
    #[must_use]
    pub fn runs(&self) -> &[Run] {
        &self.runs
    }

    /// Whether the batch exceeds [`MAX_SCHEMA_IDS`], so that some ids are missing here.
    #[must_use]
    pub fn has_too_many(&self) -> bool {
        self.has_too_many
    }

    #[inline(always)]
    fn note(&mut self, index: u32, part: Part, bytes: Option<&[u8]>) {
        let Some(bytes) = bytes.filter(|_| self.is_wanted[part as usize]) else { return };
        let id = SchemaId::of(bytes);
        match self.runs.get_mut(self.latest[part as usize]) {
            Some(run) if run.records.end == index && run.id == id => run.records.end += 1,
            _ => self.begin_run(index, part, id),
        }
    }

    #[inline(never)]
    fn begin_run(&mut self, index: u32, part: Part, id: Option<SchemaId>) {
        if self.has_too_many {
            return;
        }
        let is_new = self.distinct.insert((part, id));
        self.has_too_many = self.distinct.len() > MAX_SCHEMA_IDS;
        if is_new || self.runs.len() < MAX_RUNS {
            self.latest[part as usize] = self.runs.len();
            self.runs.push(Run { part, id, records: index..index + 1 });
        }
    }

    /// Reads the headers of a record, and notes its ids.
    fn note_with_headers<S: Source<Span: AsRef<[u8]>>>(
        &mut self,
        index: u32,
        parts: [Option<S::Span>; 2],
        (source, count): (&mut S, usize),
    ) -> Result<(), ParseError> {
        let mut headers = [None; 2];
        for _ in 0..count {
            let (name, value) = parse::header(source)?;
            if let Some(part) = Part::of_header(name.as_ref()) {
                headers[part as usize] = value;
            }
        }
        for part in [Part::Key, Part::Value] {
            let bytes = parts[part as usize].map(|own| headers[part as usize].unwrap_or(own));
            self.note(index, part, bytes.as_ref().map(AsRef::as_ref));
        }
        parse::finish(source, 0)
    }

    #[inline(never)]
    fn note_short<'a>(&mut self, index: u32, parts: [Option<&'a [u8]>; 2], mut headers: &'a [u8]) {
        let noted = parse::length(|| headers.byte())
            .and_then(|count| self.note_with_headers(index, parts, (&mut headers, count)));
        noted.expect("the walk has checked the headers");
    }
}

impl Probe for SchemaIds {
    #[inline(always)]
    fn short(&mut self, index: u32, record: &[u8], layout: Layout) {
        let field = |(at, len): (usize, i16)| record.get(at..at + usize::try_from(len).ok()?);
        let (key, value) = (field(layout.key), field(layout.value));
        match &record[layout.headers..] {
            [0] => {
                self.note(index, Part::Key, key);
                self.note(index, Part::Value, value);
            }
            headers => self.note_short(index, [key, value], headers),
        }
    }

    fn long(&mut self, index: u32, body: &mut impl Source) -> Result<Facts, ParseError> {
        let (len, mut heads) = (body.remaining(), Heads(body));
        let Fields { timestamp_delta, offset_delta, key, value, header_count } =
            parse::fields(&mut heads)?;
        self.note_with_headers(index, [key, value], (&mut heads, header_count))?;
        Ok(Facts { index, len, offset_delta, timestamp_delta, has_key: key.is_some() })
    }
}

/// Keeps the first bytes of each span of a source.
struct Heads<'a, S>(&'a mut S);

#[derive(Clone, Copy)]
struct Head {
    bytes: [u8; HEAD],
    len: usize,
}

impl AsRef<[u8]> for Head {
    fn as_ref(&self) -> &[u8] {
        &self.bytes[..self.len]
    }
}

impl<S: Source> Source for Heads<'_, S> {
    type Span = Head;

    fn byte(&mut self) -> Result<u8, ParseError> {
        self.0.byte()
    }

    fn span(&mut self, len: usize) -> Result<Head, ParseError> {
        let mut head = Head { bytes: [0; HEAD], len: len.min(HEAD) };
        for byte in &mut head.bytes[..head.len] {
            *byte = self.0.byte()?;
        }
        self.0.span(len - head.len)?;
        Ok(head)
    }

    fn remaining(&self) -> usize {
        self.0.remaining()
    }
}

impl fmt::Display for SchemaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let guid = match self {
            SchemaId::Id(id) => return write!(f, "schema id {id}"),
            SchemaId::Guid(guid) => guid,
        };
        f.write_str("schema GUID ")?;
        guid.iter().enumerate().try_for_each(|(at, byte)| {
            write!(f, "{}{byte:02x}", if matches!(at, 4 | 6 | 8 | 10) { "-" } else { "" })
        })
    }
}

impl fmt::Display for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Part::Key => "key",
            Part::Value => "value",
        })
    }
}
