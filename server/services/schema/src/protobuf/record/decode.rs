//! A record as JSON.

use std::collections::HashMap;

use base64::prelude::{BASE64_STANDARD, Engine};
use prost_reflect::prost_types::Any;
use prost_reflect::{
    DynamicMessage, FieldDescriptor, Kind, MapKey, MessageDescriptor, ReflectMessage, Value,
};
use serde::Serialize;

use super::{BYTES, Form, NULL_VALUE, TYPE, UNKNOWN, mismatch, packed_type, refusal};
use crate::limits::DECODED_BYTES;
use crate::protobuf::cost::Cost;
use crate::protobuf::limits::{self, RECORD_NESTING};
use crate::protobuf::lower;
use crate::schema::{JsonStyle, SchemaError};

type Result<T = ()> = std::result::Result<T, SchemaError>;

/// Fields without presence are written also when they have their default, as Confluent does.
pub(crate) fn decode(kind: &MessageDescriptor, bytes: &[u8], style: JsonStyle) -> Result<String> {
    let mut writer = Writer { out: Vec::new(), style, cost: Cost::default(), depth: 0 };
    let written = writer.read(kind, bytes).and_then(|message| writer.message(&message));
    written.map_err(|error| mismatch(kind, error))?;
    Ok(String::from_utf8(writer.out).expect("JSON is UTF-8"))
}

struct Writer {
    out: Vec<u8>,
    style: JsonStyle,
    cost: Cost,
    /// The messages that are open.
    depth: usize,
}

impl Writer {
    fn read(&mut self, kind: &MessageDescriptor, bytes: &[u8]) -> Result<DynamicMessage> {
        self.cost.add_encoded(kind, bytes, self.depth)?;
        DynamicMessage::decode(kind.clone(), bytes).map_err(refusal)
    }

    fn check_room(&self, more: usize) -> Result {
        limits::check(self.out.len() + more, DECODED_BYTES, "bytes of JSON for a record")
    }

    fn put(&mut self, value: impl Serialize) -> Result {
        serde_json::to_writer(&mut self.out, &value).map_err(refusal)?;
        self.check_room(0)
    }

    /// A control character takes up to six bytes, so a huge text is measured first.
    fn text(&mut self, text: &str) -> Result {
        if text.len() > DECODED_BYTES / 8 {
            let escaped = text.bytes().filter(|byte| *byte < b' ' && !byte.is_ascii_whitespace());
            self.check_room(text.len() + 5 * escaped.count())?;
        }
        self.put(text)
    }

    fn separate(&mut self) {
        if !matches!(self.out.last(), Some(b'{' | b'[')) {
            self.out.push(b',');
        }
    }

    fn key(&mut self, name: &str) -> Result<&mut Writer> {
        self.separate();
        self.text(name)?;
        self.out.push(b':');
        Ok(self)
    }

    fn within(&mut self, brackets: [u8; 2], write: impl FnOnce(&mut Writer) -> Result) -> Result {
        self.out.push(brackets[0]);
        write(self)?;
        self.out.push(brackets[1]);
        self.check_room(0)
    }

    fn message(&mut self, message: &DynamicMessage) -> Result {
        self.depth += 1;
        limits::check(self.depth, RECORD_NESTING, "levels of messages in a record")?;
        match Form::of(&message.descriptor()) {
            Form::Fields | Form::Empty => self.within(*b"{}", |writer| writer.fields(message)),
            _ if message.unknown_fields().next().is_some() => Err(refusal(format!(
                "a {} has fields of another type; the record may have another schema",
                message.descriptor().full_name()
            ))),
            Form::Any => self.within(*b"{}", |writer| writer.any(message)),
            Form::Wrapper(field) => self.value(&message.get_field(&field), &field.kind()),
            Form::Text => self.put(message),
            Form::Value => match message.fields().next() {
                Some((_, Value::F64(number))) if !number.is_finite() => {
                    Err(refusal(format!("JSON has no google.protobuf.Value for {number}")))
                }
                Some((field, value)) => self.value(value, &field.kind()),
                None => self.put(()),
            },
        }?;
        self.depth -= 1;
        Ok(())
    }

    fn fields(&mut self, message: &DynamicMessage) -> Result {
        let kind = message.descriptor();
        // The value of a map's entry can be absent, and has then not been counted.
        if message.fields().next().is_none() {
            self.cost.add(0, kind.fields().len())?;
        }
        for field in kind.fields() {
            if message.has_field(&field) || !lower::has_presence(&field) {
                let name = name_of(&field, self.style);
                self.key(name)?.value(&message.get_field(&field), &field.kind())?;
            }
        }
        for (extension, value) in message.extensions() {
            self.key(extension.json_name())?.value(value, &extension.kind())?;
        }
        let mut unknown = Vec::new();
        message.unknown_fields().for_each(|field| field.encode(&mut unknown));
        match unknown.is_empty() {
            true => Ok(()),
            false => self.key(UNKNOWN)?.text(&BASE64_STANDARD.encode(unknown)),
        }
    }

    fn any(&mut self, message: &DynamicMessage) -> Result {
        let any: Any = message.transcode_to().map_err(refusal)?;
        if any == Any::default() {
            return Ok(());
        }
        self.cost.add(3 * any.value.len(), 0)?;
        self.key(TYPE)?.text(&any.type_url)?;
        let Some(kind) = packed_type(&message.descriptor(), &any.type_url) else {
            return self.key(BYTES)?.text(&BASE64_STANDARD.encode(&any.value));
        };
        let packed = self.read(&kind, &any.value)?;
        match Form::of(&kind) {
            Form::Fields => self.fields(&packed),
            _ => self.key("value")?.message(&packed),
        }
    }

    fn value(&mut self, value: &Value, kind: &Kind) -> Result {
        let is_plain = self.style == JsonStyle::Plain;
        match value {
            Value::Bool(value) => self.put(value),
            Value::I32(number) => self.put(number),
            Value::U32(number) => self.put(number),
            Value::I64(number) if is_plain => self.put(number),
            Value::U64(number) if is_plain => self.put(number),
            Value::I64(number) => self.put(number.to_string()),
            Value::U64(number) => self.put(number.to_string()),
            Value::F32(number) if number.is_finite() => self.put(number),
            Value::F64(number) if number.is_finite() => self.put(number),
            Value::F32(number) => self.put(number.to_string().replace("inf", "Infinity")),
            Value::F64(number) => self.put(number.to_string().replace("inf", "Infinity")),
            Value::String(text) => self.text(text),
            Value::Bytes(bytes) => self.text(&BASE64_STANDARD.encode(bytes)),
            Value::EnumNumber(number) => {
                let kind = kind.as_enum().expect("a value has the type of its field");
                match lower::enum_name(kind, *number) {
                    _ if kind.full_name() == NULL_VALUE => self.put(()),
                    Some(name) => self.put(name),
                    None => self.put(number),
                }
            }
            Value::Message(message) => self.message(message),
            Value::List(elements) => self.within(*b"[]", |writer| {
                elements.iter().try_for_each(|element| {
                    writer.separate();
                    writer.value(element, kind)
                })
            }),
            Value::Map(entries) => self.within(*b"{}", |writer| writer.entries(entries, kind)),
        }
    }

    fn entries(&mut self, entries: &HashMap<MapKey, Value>, entry: &Kind) -> Result {
        let kind = entry.as_message().expect("a map has entries").map_entry_value_field().kind();
        let text = |key: &MapKey| match key {
            MapKey::Bool(key) => key.to_string(),
            MapKey::I32(key) => key.to_string(),
            MapKey::I64(key) => key.to_string(),
            MapKey::U32(key) => key.to_string(),
            MapKey::U64(key) => key.to_string(),
            MapKey::String(key) => key.clone(),
        };
        let mut sorted = Vec::from_iter(entries.iter().map(|(key, value)| (text(key), value)));
        sorted.sort_unstable_by(|one, other| one.0.cmp(&other.0));
        sorted.iter().try_for_each(|(key, value)| self.key(key)?.value(value, &kind))
    }
}

/// A field's own name would be misread if it is the JSON name of another field.
fn name_of(field: &FieldDescriptor, style: JsonStyle) -> &str {
    let is_own = style == JsonStyle::Plain
        && field.parent_message().get_field_by_json_name(field.name()).is_none();
    if is_own { field.name() } else { field.json_name() }
}
