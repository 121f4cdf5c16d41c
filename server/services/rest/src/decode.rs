//! From fetched records to JSON.

use std::collections::hash_map::{Entry, HashMap};
use std::ops::Deref;
use std::sync::Arc;
use std::time::Instant;

use axum::http::StatusCode;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use corelog_client::nonblocking::Record;
use corelog_http_listener::{ApiError, Reservation, compute};
use corelog_schema::framing::{self, KEY_HEADER, SchemaId, VALUE_HEADER};
use corelog_schema::{JsonStyle, Schema};
use serde_json::value::RawValue;

use crate::context::Context;
use crate::error::{self, Result, brief};
use crate::json::{self, Object};
use crate::media::Embedded;
use crate::{limits, time};

/// Schemas that one response asks the registry for. Later records wait for the next response.
const SCHEMAS: usize = 100;

/// How keys or values are shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum View {
    /// In this format, or not at all.
    Exactly(Embedded),
    /// As JSON, text or base64, whichever fits first.
    Auto,
    /// With the schema that the record names, and otherwise as `Auto`.
    Registry,
}

impl View {
    fn uses_registry(self) -> bool {
        matches!(self, View::Registry)
            || matches!(self, View::Exactly(format) if format.language().is_some())
    }
}

/// The JSON object of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shape {
    /// That of a consumer instance. An undecodable record ends the response.
    V2,
    /// That of v3's produce request. An undecodable key or value is base64, with the reason.
    V3,
}

/// What a reader wants to see.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Layout {
    pub(crate) shape: Shape,
    pub(crate) key: View,
    pub(crate) value: View,
    /// Whether Protobuf messages are named. `None` names all but the first of a schema.
    pub(crate) names_messages: Option<bool>,
}

/// A record as one line of JSON.
#[derive(Debug)]
pub(crate) struct Line {
    pub(crate) topic: Arc<str>,
    pub(crate) partition: i32,
    pub(crate) offset: i64,
    pub(crate) json: Vec<u8>,
}

/// Decoded records, which a schema can make far longer than their bytes.
#[derive(Debug)]
pub(crate) struct Lines {
    all: Vec<Line>,
    /// For the lines and one copy of them.
    _share: Reservation,
}

impl Deref for Lines {
    type Target = [Line];

    fn deref(&self) -> &[Line] {
        &self.all
    }
}

/// The lines as a JSON array.
pub(crate) fn array(lines: &[Line]) -> Vec<u8> {
    let mut out =
        Vec::with_capacity(lines.iter().map(|line| line.json.len() + 1).sum::<usize>() + 2);
    out.push(b'[');
    for (index, line) in lines.iter().enumerate() {
        out.extend_from_slice(if index == 0 { b"" } else { b"," });
        out.extend_from_slice(&line.json);
    }
    out.push(b']');
    out
}

/// The bytes of a record's key, value and headers.
pub(crate) fn size(record: &Record) -> usize {
    let len = |bytes: &Option<Bytes>| bytes.as_ref().map_or(0, Bytes::len);
    let headers = record.headers.iter().map(|(name, value)| name.len() + len(value));
    len(&record.key) + len(&record.value) + headers.sum::<usize>()
}

/// The memory that a record takes until it is delivered.
pub(crate) fn weight(record: &Record) -> usize {
    size(record) + 256 + 64 * record.headers.len()
}

/// Decodes the first records, as many as one response takes, and at least one if there is one.
/// An error is about the first record.
pub(crate) async fn lines(
    context: &Context,
    layout: Layout,
    mut records: Vec<Record>,
) -> Result<Lines> {
    let mut decoder = Decoder { layout, schemas: HashMap::new() };
    for index in 0..records.len() {
        if decoder.schemas.len() >= SCHEMAS {
            records.truncate(index);
            break;
        }
        for (view, side) in decoder.sides(&records[index]) {
            let Some((id, ..)) = side.filter(|_| view.uses_registry()).and_then(Side::framed)
            else {
                continue;
            };
            if let Entry::Vacant(unknown) = decoder.schemas.entry(id) {
                let found = Box::pin(context.registry.schema_by_id(&context.caller, id, None));
                unknown.insert(found.await);
            }
        }
    }
    let is_small = records.iter().map(weight).sum::<usize>() <= limits::INLINE;
    let all = match is_small && decoder.schemas.is_empty() {
        true => decoder.lines(&records)?,
        false => compute(move || decoder.lines(&records)).await??,
    };
    let _share =
        limits::charge(all.iter().map(|line| line.json.capacity() + line.json.len()).sum())?;
    Ok(Lines { all, _share })
}

/// A key or a value, with the header that may name its schema.
#[derive(Clone, Copy)]
struct Side<'a> {
    bytes: &'a [u8],
    header: Option<&'a [u8]>,
}

impl<'a> Side<'a> {
    fn of(record: &'a Record, bytes: Option<&'a [u8]>, header: &str) -> Option<Side<'a>> {
        let header = record.headers.iter().rev().find(|(name, _)| name == header);
        Some(Side { bytes: bytes?, header: header.and_then(|(_, value)| value.as_deref()) })
    }

    /// The schema's name, and the two parts of the payload.
    fn framed(self) -> Option<(SchemaId, &'a [u8], &'a [u8])> {
        match self.header {
            Some(header) => framing::split(header).map(|(id, indexes)| (id, indexes, self.bytes)),
            None => framing::split(self.bytes).map(|(id, payload)| (id, &[][..], payload)),
        }
    }
}

/// A decoded key or value.
struct Shown {
    format: Embedded,
    schema: Option<SchemaId>,
    message: Option<String>,
    json: Vec<u8>,
}

struct Decoder {
    layout: Layout,
    schemas: HashMap<SchemaId, Result<Arc<dyn Schema>>>,
}

impl Decoder {
    fn sides<'a>(&self, record: &'a Record) -> [(View, Option<Side<'a>>); 2] {
        [
            (self.layout.key, Side::of(record, record.key.as_deref(), KEY_HEADER)),
            (self.layout.value, Side::of(record, record.value.as_deref(), VALUE_HEADER)),
        ]
    }

    fn lines(&self, records: &[Record]) -> Result<Vec<Line>> {
        let (mut lines, mut bytes) = (Vec::with_capacity(records.len()), 0);
        let began = Instant::now();
        for record in records {
            let object = match self.layout.shape {
                Shape::V2 => self.v2(record),
                Shape::V3 => self.v3(record),
            };
            let json = match object {
                Ok(object) => object.finish(),
                Err(error) if lines.is_empty() => return Err(error),
                Err(_) => break,
            };
            bytes += json.len();
            let (partition, offset) = (record.partition, record.offset);
            lines.push(Line { topic: Arc::clone(&record.topic), partition, offset, json });
            if bytes > 2 * limits::READ_BYTES || began.elapsed() > limits::DECODING {
                break;
            }
        }
        Ok(lines)
    }

    fn v2(&self, record: &Record) -> Result<Object> {
        let mut object = Object::new().with("topic", &*record.topic);
        let names = [("key", "key_message"), ("value", "value_message")];
        for ((name, of_message), (view, side)) in names.into_iter().zip(self.sides(record)) {
            object = match side.map(|side| self.show(view, side)).transpose() {
                Ok(None) => object.with(name, ()),
                Ok(Some(it)) => object.with_json(name, &it.json).with_some(of_message, it.message),
                Err(error) if error.code != error::UNDECODABLE => return Err(error),
                Err(error) => {
                    let Record { topic, partition, offset, .. } = record;
                    let message = format!(
                        "the {name} at offset {offset} of {topic}-{partition} {}. To skip the \
                         record, POST offset {} to this instance's /positions; the format \
                         `binary` reads every record",
                        error.message,
                        offset.saturating_add(1),
                    );
                    return Err(ApiError::new(error.code, message));
                }
            };
        }
        Ok(object.with("partition", record.partition).with("offset", record.offset))
    }

    fn v3(&self, record: &Record) -> Result<Object> {
        let headers = record.headers.iter().map(|(name, value)| {
            let value = value.as_ref().map(|value| STANDARD.encode(value));
            Object::new().with("name", name).with("value", value)
        });
        let mut object = Object::new()
            .with("topic_name", &*record.topic)
            .with("partition_id", record.partition)
            .with("offset", record.offset)
            .with("timestamp", time::format(record.timestamp))
            .with_json("headers", &json::array(headers)?);
        for (name, (view, side)) in ["key", "value"].into_iter().zip(self.sides(record)) {
            let Some(side) = side else {
                object = object.with(name, ());
                continue;
            };
            let (shown, why) = match self.show(view, side) {
                Ok(shown) => (shown, None),
                Err(error) if error.code != error::UNDECODABLE => return Err(error),
                Err(why) => (binary(side.bytes), Some(format!("the {name} {}", why.message))),
            };
            let id = if let Some(SchemaId::Id(id)) = shown.schema { Some(id) } else { None };
            let data = Object::new().with("type", shown.format).with_some("schema_id", id);
            let data = data.with_some("message", shown.message);
            let data = data.with_json("data", &shown.json).with_some("error", why);
            object = object.with_object(name, data);
        }
        Ok(object)
    }

    fn show(&self, view: View, side: Side<'_>) -> Result<Shown> {
        let bytes = side.bytes;
        match view {
            View::Exactly(Embedded::Binary) => Ok(binary(bytes)),
            View::Exactly(Embedded::Json) => as_json(bytes),
            View::Exactly(Embedded::String) => as_string(bytes),
            View::Exactly(format) => self.with_schema(side, Some(format)),
            View::Registry if side.framed().is_some() => self.with_schema(side, None),
            View::Auto | View::Registry => {
                let is_text = |text: &str| !text.contains(|c: char| c < ' ' && !c.is_whitespace());
                match str::from_utf8(bytes).is_ok_and(is_text) {
                    true => as_json(bytes).or_else(|_| as_string(bytes)),
                    false => Ok(binary(bytes)),
                }
            }
        }
    }

    fn with_schema(&self, side: Side<'_>, wanted: Option<Embedded>) -> Result<Shown> {
        let (id, indexes, payload) =
            side.framed().ok_or_else(|| undecodable("does not begin with a schema id"))?;
        let schema = self.schemas[&id].as_ref().map_err(|error| match error.status {
            StatusCode::FORBIDDEN => ApiError::new(error::NOT_AUTHORIZED, error.message.clone()),
            StatusCode::NOT_FOUND | StatusCode::UNPROCESSABLE_ENTITY => {
                undecodable(format!("has no usable schema: {}", brief(&error.message)))
            }
            _ => error.clone(),
        })?;
        let format = Embedded::from(schema.format());
        if wanted.is_some_and(|wanted| wanted != format) {
            return Err(undecodable(format!("has a schema of type {}", schema.format().name())));
        }
        let decoded = match indexes {
            [] => schema.decode(payload, JsonStyle::Standard),
            _ => schema.decode(&[indexes, payload].concat(), JsonStyle::Standard),
        };
        let json = decoded.map_err(|why| undecodable(format!("breaks its schema: {}", brief(why))));
        let name = || schema.message_name(if indexes.is_empty() { payload } else { indexes });
        let message = match self.layout.names_messages {
            Some(is_wanted) => is_wanted.then(name).flatten(),
            None => name().filter(|name| Some(name) != schema.record_name().as_ref()),
        };
        Ok(Shown { format, message, schema: Some(id), json: json?.into_bytes() })
    }
}

/// `why` completes "the value ...".
fn undecodable(why: impl Into<String>) -> ApiError {
    ApiError::new(error::UNDECODABLE, why.into())
}

fn binary(bytes: &[u8]) -> Shown {
    let mut json = String::from('"');
    STANDARD.encode_string(bytes, &mut json);
    json.push('"');
    Shown { format: Embedded::Binary, schema: None, message: None, json: json.into_bytes() }
}

fn as_json(bytes: &[u8]) -> Result<Shown> {
    let parsed = serde_json::from_slice::<&RawValue>(bytes);
    let raw = parsed.map_err(|why| undecodable(format!("is not JSON: {why}")))?;
    let mut json = Vec::with_capacity(bytes.len());
    json::compact(raw.get().as_bytes(), &mut json);
    Ok(Shown { format: Embedded::Json, schema: None, message: None, json })
}

fn as_string(bytes: &[u8]) -> Result<Shown> {
    let text = str::from_utf8(bytes).map_err(|why| undecodable(format!("is not text: {why}")))?;
    let mut json = Vec::with_capacity(bytes.len() + 2);
    json::write(&mut json, text);
    Ok(Shown { format: Embedded::String, schema: None, message: None, json })
}
