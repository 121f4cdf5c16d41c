//! What the newest records of a topic say about its keys and values.

use std::collections::{BTreeMap, BTreeSet};

use corelog_core::record::Record;
use corelog_schema::column::{Column, ColumnType};
use corelog_schema::framing::{self, KEY_HEADER, SchemaId, VALUE_HEADER};
use corelog_schema::json::Json;

use super::Layout;
use super::table::{Key, Values};
use crate::client::{Cluster, Topic};
use crate::consume::{self, Print};
use crate::failure::Failure;
use crate::output::counted;

/// Bytes of JSON that are kept. Further records are only classified.
const KEPT_BYTES: usize = 16 << 20;

#[derive(Debug, Default)]
pub(super) struct Sample {
    /// The schema of the last value that names one.
    pub(super) id: Option<SchemaId>,
    /// The schemas of the values, each with what would be the message indexes in Protobuf.
    pub(super) starts: BTreeMap<SchemaId, BTreeSet<Vec<u8>>>,
    /// The same for the last key that names a schema.
    pub(super) framed_key: Option<(SchemaId, Vec<u8>)>,
    pub(super) has_unframed_key: bool,
    pub(super) has_header: bool,
    /// The values that name no schema.
    pub(super) unframed: usize,
    objects: Vec<Json>,
    object_count: usize,
    kept_bytes: usize,
    has_binary_value: bool,
    has_key: bool,
    has_binary_key: bool,
}

fn is_binary(bytes: &[u8]) -> bool {
    bytes.contains(&0) || str::from_utf8(bytes).is_err()
}

/// A count as a zigzag varint, and that many varints.
fn indexes(payload: &[u8]) -> Vec<u8> {
    let count = payload.first().map_or(0, |zigzag| usize::from(zigzag / 2));
    let varints = payload.split_inclusive(|byte| *byte < 0x80).take(1 + count);
    varints.flat_map(|varint| varint.iter().take(5)).copied().collect()
}

fn raw(is_binary: bool) -> ColumnType {
    if is_binary { ColumnType::Bytes } else { ColumnType::String }
}

impl Sample {
    pub(super) fn read(cluster: &mut Cluster, topic: Topic, count: u64) -> Result<Sample, Failure> {
        let mut sample = Sample::default();
        consume::newest(cluster, topic, count, &mut sample)?;
        Ok(sample)
    }

    /// The undecoded keys, if a record has one.
    pub(super) fn key(&self) -> Option<Key> {
        self.has_key.then(|| Key { kind: raw(self.has_binary_key), registry: None })
    }

    /// For values without a schema.
    pub(super) fn inferred(&self) -> Layout {
        let columns = corelog_schema::sample::columns(&self.objects);
        if self.object_count * 2 < self.unframed || self.id.is_some() || columns.is_empty() {
            let kind = raw(self.has_binary_value || self.id.is_some());
            let column = Column { name: "value".to_owned(), kind, nullable: true };
            let source = "The values are no JSON objects.".to_owned();
            return Layout { source, values: Values::Raw, columns: vec![column], suffix: None };
        }
        let mut source = format!("From a sample of {}.", counted(self.objects.len(), "record"));
        if self.object_count < self.unframed {
            source += " Some values are no JSON objects, and fail a query unless \
                       'value.corelog-json.skip-errors' is 'true'.";
        }
        Layout { source, values: Values::Json, columns, suffix: None }
    }

    fn add(&mut self, value: &[u8]) {
        self.unframed += 1;
        self.has_binary_value |= is_binary(value);
        let json = str::from_utf8(value).ok().and_then(|text| Json::parse(text).ok());
        if let Some(object) = json.filter(|json| json.as_object().is_some()) {
            self.object_count += 1;
            self.objects.extend((self.kept_bytes < KEPT_BYTES).then_some(object));
            self.kept_bytes += value.len();
        }
    }
}

impl Print for Sample {
    fn record(&mut self, _: i32, record: &Record<'_>) -> Result<bool, Failure> {
        self.has_key |= record.key.is_some();
        self.has_binary_key |= record.key.is_some_and(is_binary);
        let is_prefixed = consume::schema_header(record, KEY_HEADER).is_none();
        match record.key.and_then(framing::split).filter(|_| is_prefixed) {
            Some((id, payload)) => self.framed_key = Some((id, indexes(payload))),
            None => self.has_unframed_key |= record.key.is_some(),
        }
        let Some(value) = record.value else { return Ok(true) };
        let header = consume::schema_header(record, VALUE_HEADER);
        match framing::split(header.unwrap_or(value)) {
            Some((id, payload)) => {
                self.id = Some(id);
                self.starts.entry(id).or_default().insert(indexes(payload));
            }
            None => self.add(value),
        }
        self.has_header |= header.is_some();
        Ok(true)
    }
}
