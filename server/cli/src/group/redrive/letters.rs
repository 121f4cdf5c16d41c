//! Reads dead letters, whose headers name their originals.

use std::collections::BTreeMap;
use std::str::FromStr;

use corelog_core::record::Record;

use crate::consume::{Print, schema_header as last_header};
use crate::failure::Failure;

/// What is held in memory before it is sent back. A last batch may exceed either.
const CHUNK_LETTERS: u64 = 10_000;
const CHUNK_BYTES: usize = 4 << 20;

/// The key and the value in a dead letter. Both are null unless the group copies records.
#[derive(Debug)]
pub(super) struct Content {
    pub(super) key: Option<Vec<u8>>,
    pub(super) value: Option<Vec<u8>>,
}

impl Content {
    pub(super) fn is_empty(&self) -> bool {
        self.key.is_none() && self.value.is_none()
    }
}

/// Dead letters by the offsets of their originals, in one partition.
pub(super) type Letters = BTreeMap<i64, Content>;

/// Collects the next dead letters of one group from one partition.
pub(super) struct Chunk<'a> {
    group: &'a str,
    /// By the topic and the partition of their originals. A letter that a broker has written twice
    /// is here once.
    pub(super) letters: BTreeMap<(String, i32), Letters>,
    /// How many there are.
    pub(super) count: u64,
    most: u64,
    bytes: usize,
    /// The offset after the last record that was looked at.
    pub(super) next: Option<i64>,
}

impl Chunk<'_> {
    pub(super) fn new(group: &str, most: u64) -> Chunk<'_> {
        Chunk { group, letters: BTreeMap::new(), count: 0, most, bytes: 0, next: None }
    }

    pub(super) fn is_full(&self) -> bool {
        self.count >= self.most.min(CHUNK_LETTERS) || self.bytes >= CHUNK_BYTES
    }
}

fn header<T: FromStr>(record: &Record<'_>, name: &str) -> Option<T> {
    str::from_utf8(last_header(record, &format!("__dlq.errors.{name}"))?).ok()?.parse().ok()
}

impl Print for Chunk<'_> {
    fn record(&mut self, _: i32, record: &Record<'_>) -> Result<bool, Failure> {
        if self.count >= self.most {
            return Ok(false);
        }
        self.next = Some(record.offset.0 + 1);
        let source = header::<String>(record, "topic").zip(header::<i32>(record, "partition"));
        let is_own = header::<String>(record, "group").is_some_and(|group| group == self.group);
        let Some((source, offset)) = source.zip(header(record, "offset")).filter(|_| is_own) else {
            return Ok(false);
        };
        let (key, value) = (record.key.map(<[u8]>::to_vec), record.value.map(<[u8]>::to_vec));
        self.bytes += source.0.len() + key.iter().chain(&value).map(Vec::len).sum::<usize>();
        let earlier =
            self.letters.entry(source).or_default().insert(offset, Content { key, value });
        self.count += u64::from(earlier.is_none());
        Ok(true)
    }

    fn wants(&self, _: i32) -> bool {
        !self.is_full()
    }
}
