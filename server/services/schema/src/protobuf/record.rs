//! A message to and from Protobuf's JSON mapping.

use std::io;

use prost::Message;
use prost_reflect::prost_types::Any;
use prost_reflect::{DynamicMessage, MessageDescriptor, ReflectMessage, SerializeOptions, Value};

use super::cost::{Cost, Rates};
use super::limits::{self, invalid};
use crate::json::Json;
use crate::limits::{DECODED_BYTES, DEPTH};
use crate::schema::{JsonStyle, SchemaError};

const ANY: &str = "google.protobuf.Any";

/// Appends the encoding of a record in JSON.
pub(super) fn encode(
    kind: &MessageDescriptor,
    json: &str,
    rates: Rates,
    out: &mut Vec<u8>,
) -> Result<(), SchemaError> {
    Cost::default().add_json(json, rates)?;
    let mut parser = serde_json::Deserializer::from_str(json);
    let message = DynamicMessage::deserialize(kind.clone(), &mut parser);
    let message =
        message.and_then(|message| parser.end().map(|()| message)).map_err(|error| match error
            .to_string()
            .starts_with("recursion limit")
        {
            true => SchemaError::Limit(format!("the JSON has more than {DEPTH} levels")),
            false => mismatch(kind, &error),
        })?;
    let bytes = message.encode_to_vec();
    // What is written must be readable. This also pays for the search for required fields.
    Cost::default().add_encoded(kind, &bytes, 0)?;
    check_required(&message)?;
    out.extend(bytes);
    Ok(())
}

/// Fields without presence are written also when they have their default, as Confluent does.
pub(super) fn decode(
    kind: &MessageDescriptor,
    bytes: &[u8],
    style: JsonStyle,
) -> Result<String, SchemaError> {
    let mut cost = Cost::default();
    let message = decode_within(kind, bytes, 0, &mut cost)?;
    let options = SerializeOptions::new()
        .skip_default_fields(false)
        .use_proto_field_name(style == JsonStyle::Plain)
        .stringify_64_bit_integers(style == JsonStyle::Standard);
    let mut out = Bounded(Vec::new());
    let written =
        message.serialize_with_options(&mut serde_json::Serializer::new(&mut out), &options);
    drop(message);
    limits::check(out.0.len(), DECODED_BYTES, "bytes of JSON for a record")?;
    written.map_err(|error| mismatch(kind, &error))?;
    let text = String::from_utf8(out.0).expect("JSON is UTF-8");
    // prost-reflect writes a map in random order. Sorting a huge text would take too much memory.
    if cost.has_map
        && text.len() <= DECODED_BYTES / 8
        && let Ok(mut json) = Json::parse(&text)
    {
        sort_maps(&mut json, kind);
        return Ok(json.to_string());
    }
    Ok(text)
}

fn mismatch(kind: &MessageDescriptor, why: &dyn std::fmt::Display) -> SchemaError {
    invalid(format!("the record is no valid {}: {why}", kind.full_name()))
}

fn decode_within(
    kind: &MessageDescriptor,
    bytes: &[u8],
    depth: usize,
    cost: &mut Cost,
) -> Result<DynamicMessage, SchemaError> {
    cost.add_encoded(kind, bytes, depth).map_err(|error| match error {
        SchemaError::Invalid(why) => mismatch(kind, &why),
        limit => limit,
    })?;
    let message =
        DynamicMessage::decode(kind.clone(), bytes).map_err(|why| mismatch(kind, &why))?;
    if kind.parent_pool().get_message_by_name(ANY).is_some() {
        add_packed_messages(&message, depth, cost)?;
    }
    Ok(message)
}

/// prost-reflect unpacks each `Any` while it writes JSON, with no limit on the levels.
fn add_packed_messages(
    message: &DynamicMessage,
    depth: usize,
    cost: &mut Cost,
) -> Result<(), SchemaError> {
    let kind = message.descriptor();
    if kind.full_name() != ANY {
        return children(message).try_for_each(|one| add_packed_messages(one, depth + 1, cost));
    }
    let any: Any = message.transcode_to().map_err(|error| mismatch(&kind, &error))?;
    let name = any.type_url.rsplit('/').next().unwrap_or_default();
    let packed = kind.parent_pool().get_message_by_name(name).ok_or_else(|| {
        invalid(format!("an Any holds a '{name}', which the schema neither defines nor imports"))
    })?;
    cost.add(3 * any.value.len(), 0)?;
    decode_within(&packed, &any.value, depth + 1, cost).map(drop)
}

/// The messages in the fields and extensions of a message.
fn children(message: &DynamicMessage) -> impl Iterator<Item = &DynamicMessage> {
    let values = message.fields().map(|one| one.1).chain(message.extensions().map(|one| one.1));
    let elements = values.flat_map(|value| {
        let of_map = value.as_map().into_iter().flat_map(|map| map.values());
        value.as_list().unwrap_or(std::slice::from_ref(value)).iter().chain(of_map)
    });
    elements.filter_map(Value::as_message)
}

fn check_required(message: &DynamicMessage) -> Result<(), SchemaError> {
    let kind = message.descriptor();
    if let Some(field) = kind.fields().find(|one| one.is_required() && !message.has_field(one)) {
        return Err(invalid(format!("the record lacks the required field {}", field.full_name())));
    }
    children(message).try_for_each(check_required)
}

/// Sorts the keys of each map in the JSON of a message, or of a list of messages.
fn sort_maps(json: &mut Json, kind: &MessageDescriptor) {
    let is_free_form = matches!(
        kind.full_name().strip_prefix("google.protobuf."),
        Some("Any" | "Struct" | "Value" | "ListValue")
    );
    match json {
        _ if is_free_form => json.sort_keys(),
        Json::Array(elements) => elements.iter_mut().for_each(|one| sort_maps(one, kind)),
        Json::Object(entries) if kind.is_map_entry() => {
            entries.sort_by(|one, other| one.0.cmp(&other.0));
            if let Some(inner) = kind.map_entry_value_field().kind().as_message() {
                entries.iter_mut().for_each(|(_, value)| sort_maps(value, inner));
            }
        }
        Json::Object(fields) => {
            for (name, value) in fields {
                let field = kind.get_field_by_json_name(name).or(kind.get_field_by_name(name));
                if let Some(inner) = field.and_then(|field| field.kind().as_message().cloned()) {
                    sort_maps(value, &inner);
                }
            }
        }
        _ => {}
    }
}

/// Fails once it holds more than [`DECODED_BYTES`].
struct Bounded(Vec<u8>);

impl io::Write for Bounded {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.0.len() > DECODED_BYTES {
            return Err(io::ErrorKind::OutOfMemory.into());
        }
        self.0.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
