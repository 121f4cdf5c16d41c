//! JSON as a record: fields in the order of their numbers, and a map in the order of the JSON.

use std::collections::{BTreeMap, HashSet};

use prost::Message;
use prost::encoding::{WireType, encode_key, encode_varint};
use prost_reflect::prost_types::Any;
use prost_reflect::{
    DynamicMessage, ExtensionDescriptor, FieldDescriptor, Kind, MessageDescriptor,
};
use serde::de::value::{Error, StrDeserializer};

use super::{BYTES, Form, NULL_VALUE, TYPE, UNKNOWN, mismatch, packed_type, refusal, scalar};
use crate::json::Json;
use crate::protobuf::cost::Cost;
use crate::protobuf::limits::{self, RECORD_NESTING, invalid};
use crate::protobuf::lower;
use crate::schema::SchemaError;

type Result<T = ()> = std::result::Result<T, SchemaError>;

/// Appends the encoding of a record in JSON, or after an error a part of it.
pub(crate) fn encode(kind: &MessageDescriptor, json: &str, out: &mut Vec<u8>) -> Result {
    let start = out.len();
    let mut encoder = Encoder { out, cost: Cost::default(), path: Vec::new(), depth: 0 };
    encoder.cost.add_json(json)?;
    let json = Json::parse(json).map_err(|error| mismatch(kind, error))?;
    encoder.message(kind, &json).map_err(|error| match error {
        SchemaError::Invalid(why) if !encoder.path.is_empty() => {
            mismatch(kind, invalid(format!("{why}, at {}", encoder.path.join("."))))
        }
        other => mismatch(kind, other),
    })?;
    // What is written must be readable.
    Cost::default().add_encoded(kind, &out[start..], 0)
}

/// A field or an extension.
struct Slot {
    number: u32,
    kind: Kind,
    is_group: bool,
    is_map: bool,
    is_list: bool,
    is_packed: bool,
    omits_zero: bool,
}

impl Slot {
    fn of(field: &FieldDescriptor) -> Slot {
        let kind = field.kind();
        let has_default = field.field_descriptor_proto().default_value.is_some()
            || kind.as_enum().is_some_and(|kind| kind.default_value().number() != 0);
        Slot {
            number: field.number(),
            is_group: field.is_group(),
            is_map: field.is_map(),
            is_list: field.is_list(),
            is_packed: field.is_packed(),
            omits_zero: lower::is_implicit(field) && !has_default,
            kind,
        }
    }

    fn of_extension(field: &ExtensionDescriptor) -> Slot {
        Slot {
            number: field.number(),
            kind: field.kind(),
            is_group: field.is_group(),
            is_map: false,
            is_list: field.is_list(),
            is_packed: field.is_packed(),
            omits_zero: false,
        }
    }

    /// Whether `null` is a value, and does not mean that the field is absent.
    fn takes_null(&self) -> bool {
        match &self.kind {
            _ if self.is_list => false,
            Kind::Message(kind) => matches!(Form::of(kind), Form::Value),
            kind => kind.as_enum().is_some_and(|kind| kind.full_name() == NULL_VALUE),
        }
    }
}

struct Encoder<'a, 'json> {
    out: &'a mut Vec<u8>,
    cost: Cost,
    /// The members that lead to the current value. An error leaves them here.
    path: Vec<&'json str>,
    /// The messages that are open.
    depth: usize,
}

impl<'json> Encoder<'_, 'json> {
    fn message(&mut self, kind: &MessageDescriptor, json: &'json Json) -> Result {
        self.depth += 1;
        limits::check(self.depth, RECORD_NESTING, "levels of messages in a record")?;
        match (Form::of(kind), json) {
            (Form::Fields | Form::Empty, Json::Object(all)) => self.fields(kind, all.iter())?,
            (Form::Any, Json::Object(members)) => self.any(kind, members)?,
            (Form::Wrapper(field), _) => self.field(&Slot::of(&field), json)?,
            (Form::Value, _) => {
                let field = kind.get_field_by_name(match json {
                    Json::Null => "null_value",
                    Json::Number(_) => "number_value",
                    Json::String(_) => "string_value",
                    Json::Bool(_) => "bool_value",
                    Json::Object(_) => "struct_value",
                    Json::Array(_) => "list_value",
                });
                let field = field.ok_or_else(|| expected(kind.full_name(), json))?;
                self.field(&Slot::of(&field), json)?;
            }
            (Form::Text, Json::String(text)) => {
                // Each path of a field mask becomes a value.
                self.cost.add_json(text)?;
                let text = StrDeserializer::<Error>::new(text);
                let message = DynamicMessage::deserialize(kind.clone(), text).map_err(refusal)?;
                self.out.extend(message.encode_to_vec());
            }
            (Form::Text, _) => return Err(expected("a string", json)),
            _ => return Err(expected("an object", json)),
        }
        self.depth -= 1;
        Ok(())
    }

    fn fields(
        &mut self,
        kind: &MessageDescriptor,
        members: impl Iterator<Item = &'json (String, Json)>,
    ) -> Result {
        self.cost.add(0, kind.fields().len())?;
        let (mut set, mut oneofs, mut unknown) = (BTreeMap::new(), HashSet::new(), None);
        for (name, json) in members {
            let field = kind.get_field_by_json_name(name).or_else(|| kind.get_field_by_name(name));
            let slot = if let Some(field) = &field {
                Slot::of(field)
            } else if name == UNKNOWN {
                unknown = Some(json);
                continue;
            } else {
                self.cost.add(0, kind.extensions().len())?;
                let unknown = || invalid(format!("unrecognized field name '{name}'"));
                Slot::of_extension(&kind.get_extension_by_json_name(name).ok_or_else(unknown)?)
            };
            if *json == Json::Null && !slot.takes_null() {
                continue;
            }
            if let Some(oneof) = field.and_then(|field| field.containing_oneof())
                && !oneofs.insert(oneof.path().last().copied())
            {
                let name = lower::written(oneof.name());
                return Err(invalid(format!("multiple fields provided for oneof '{name}'")));
            }
            set.insert(slot.number, (slot, name, json));
        }
        let is_lacking =
            |one: &FieldDescriptor| one.is_required() && !set.contains_key(&one.number());
        if let Some(field) = kind.fields().find(is_lacking) {
            return Err(invalid(format!("it lacks the required field {}", field.full_name())));
        }
        for (slot, name, json) in set.into_values() {
            self.path.push(name);
            self.field(&slot, json)?;
            self.path.pop();
        }
        unknown.map_or(Ok(()), |json| self.unknown(kind, json))
    }

    /// Appends encoded fields. A later version of the schema may know them.
    fn unknown(&mut self, kind: &MessageDescriptor, json: &Json) -> Result {
        let start = self.out.len();
        self.path.push(UNKNOWN);
        self.scalar(&Kind::Bytes, json)?;
        self.cost.add_encoded(kind, &self.out[start..], self.depth - 1)?;
        DynamicMessage::decode(kind.clone(), &self.out[start..]).map_err(refusal)?;
        self.path.pop();
        Ok(())
    }

    fn any(&mut self, any: &MessageDescriptor, members: &'json [(String, Json)]) -> Result {
        if members.is_empty() {
            return Ok(());
        }
        let url = members.iter().find(|one| one.0 == TYPE).and_then(|one| one.1.as_str());
        let url = url.ok_or_else(|| invalid(format!("an Any needs a URL in '{TYPE}'")))?;
        let others = Vec::from_iter(members.iter().filter(|one| one.0 != TYPE));
        let start = self.out.len();
        match (packed_type(any, url), &others[..]) {
            (kind, [(name, json)]) if name == BYTES => {
                self.scalar(&Kind::Bytes, json)?;
                if let Some(kind) = kind {
                    self.cost.add_encoded(&kind, &self.out[start..], self.depth)?;
                }
            }
            (Some(kind), _) => match (Form::of(&kind), &others[..]) {
                (Form::Fields, _) | (Form::Empty, []) => {
                    self.fields(&kind, others.iter().copied())?
                }
                (_, [(name, json)]) if name == "value" => self.message(&kind, json)?,
                _ => return Err(invalid(format!("an Any of '{url}' needs just a 'value'"))),
            },
            (None, _) => {
                return Err(invalid(format!(
                    "an Any holds '{url}', which the schema neither defines nor imports: give its \
                     bytes as base64 in '{BYTES}'"
                )));
            }
        }
        let any = Any { type_url: url.to_owned(), value: self.out.split_off(start) };
        any.encode(self.out).map_err(refusal)
    }

    fn field(&mut self, slot: &Slot, json: &'json Json) -> Result {
        match (&slot.kind, json) {
            (Kind::Message(entry), Json::Object(entries)) if slot.is_map => {
                self.entries(slot.number, entry, entries)
            }
            (_, Json::Array(all)) if slot.is_packed && !all.is_empty() => self
                .delimited(slot.number, |encoder| {
                    all.iter().try_for_each(|one| encoder.scalar(&slot.kind, one))
                }),
            (_, Json::Array(all)) if slot.is_list => {
                all.iter().try_for_each(|one| self.single(slot, one))
            }
            _ if slot.is_map => Err(expected("an object", json)),
            _ if slot.is_list => Err(expected("an array", json)),
            _ => self.single(slot, json),
        }
    }

    /// An entry always has both its fields, as in Protobuf's own libraries.
    fn entries(
        &mut self,
        number: u32,
        entry: &MessageDescriptor,
        entries: &'json [(String, Json)],
    ) -> Result {
        let [keys, values] = [entry.map_entry_key_field(), entry.map_entry_value_field()]
            .map(|field| Slot { omits_zero: false, ..Slot::of(&field) });
        for (name, json) in entries {
            let flag = name.parse().ok().filter(|_| keys.kind == Kind::Bool);
            let key = flag.map_or_else(|| Json::String(name.clone()), Json::Bool);
            self.path.push(name);
            self.delimited(number, |encoder| {
                encoder.keyed_scalar(&keys, &key)?;
                encoder.single(&values, json)
            })?;
            self.path.pop();
        }
        Ok(())
    }

    fn single(&mut self, slot: &Slot, json: &'json Json) -> Result {
        let Kind::Message(kind) = &slot.kind else { return self.keyed_scalar(slot, json) };
        if !slot.is_group {
            return self.delimited(slot.number, |encoder| encoder.message(kind, json));
        }
        encode_key(slot.number, WireType::StartGroup, self.out);
        self.message(kind, json)?;
        encode_key(slot.number, WireType::EndGroup, self.out);
        Ok(())
    }

    fn keyed_scalar(&mut self, slot: &Slot, json: &Json) -> Result {
        let start = self.out.len();
        encode_key(slot.number, slot.kind.wire_type(), self.out);
        let value = self.out.len();
        self.scalar(&slot.kind, json)?;
        if slot.kind.wire_type() == WireType::LengthDelimited {
            self.insert_length(value);
        }
        if slot.omits_zero && self.out[value..].iter().all(|byte| *byte == 0) {
            self.out.truncate(start);
        }
        Ok(())
    }

    fn scalar(&mut self, kind: &Kind, json: &Json) -> Result {
        scalar::write(json, kind, self.out).ok_or_else(|| match kind {
            Kind::Enum(kind) => expected(&format!("a value of {}", kind.full_name()), json),
            Kind::Bytes => expected("a string in base64", json),
            _ => expected(&format!("a value of type {kind:?}"), json),
        })
    }

    fn delimited(&mut self, number: u32, write: impl FnOnce(&mut Self) -> Result) -> Result {
        encode_key(number, WireType::LengthDelimited, self.out);
        let start = self.out.len();
        write(self)?;
        self.insert_length(start);
        Ok(())
    }

    /// Puts the length of the bytes from `start` on before them.
    fn insert_length(&mut self, start: usize) {
        let length = self.out.len() - start;
        encode_varint(length as u64, self.out);
        self.out[start..].rotate_left(length);
    }
}

fn expected(what: &str, json: &Json) -> SchemaError {
    let found = match json {
        Json::Array(_) => "an array".to_owned(),
        Json::Object(_) => "an object".to_owned(),
        scalar => scalar.to_string().chars().take(100).collect(),
    };
    invalid(format!("expected {what}, but found {found}"))
}
