//! The options of a descriptor, as a text would have them.

use prost_reflect::{DescriptorPool, DynamicMessage, Kind, ReflectMessage, Value};

use super::cost::Cost;
use super::limits::{self, invalid};
use super::option::{Assignment, Literal};
use super::source::tag;
use super::{edition, lower};
use crate::limits::SCHEMA_BYTES;
use crate::schema::SchemaError;

type Result<T> = std::result::Result<T, SchemaError>;

/// The options that Confluent prints first. The others follow by number.
const FIRST_OPTIONS: [&str; 8] = [
    "java_package",
    "java_outer_classname",
    "java_multiple_files",
    "java_generate_equals_and_hash",
    "java_string_check_utf8",
    "ctype",
    "packed",
    "jstype",
];

/// Reads the options of one file.
pub(super) struct Options<'a> {
    /// Defines the custom options. Confluent's own are always known.
    custom: Option<&'a DescriptorPool>,
    cost: Cost,
    /// Of the names and the indentation that the options will have as text.
    bytes: usize,
    /// The number of the first option that nothing defines.
    pub(super) undefined: Option<u32>,
}

impl<'a> Options<'a> {
    pub(super) fn new(custom: Option<&'a DescriptorPool>) -> Options<'a> {
        Options { custom, cost: Cost::default(), bytes: 0, undefined: None }
    }

    pub(super) fn read(&mut self, options: &DynamicMessage) -> Result<Vec<Assignment>> {
        let mut all = Vec::new();
        for (field, value) in options.fields() {
            if field.number() != tag::UNINTERPRETED_OPTION as u32 {
                all.extend(self.assignments(field.name(), value, &field.kind())?);
            }
        }
        all.sort_by_key(|one| {
            FIRST_OPTIONS.iter().position(|name| *name == one.name[0]).unwrap_or(usize::MAX)
        });
        let empty = Literal::Message(Vec::new());
        all.extend(self.extensions(options)?.into_iter().filter(|one| one.value != empty));
        let custom = self.custom(options)?;
        if let Some(custom) = &custom {
            all.extend(self.extensions(custom)?);
        }
        let undefined = custom.as_ref().unwrap_or(options).unknown_fields().next();
        self.undefined = self.undefined.or(undefined.map(|field| field.number()));
        Ok(edition::flatten(all))
    }

    /// The unknown fields of a built-in message, read by the file's own definitions.
    fn custom(&mut self, message: &DynamicMessage) -> Result<Option<DynamicMessage>> {
        let standard = message.descriptor();
        let pool = self.custom.filter(|pool| *pool != standard.parent_pool());
        let Some(kind) = pool.and_then(|pool| pool.get_message_by_name(standard.full_name()))
        else {
            return Ok(None);
        };
        let mut bytes = Vec::new();
        message.unknown_fields().for_each(|field| field.encode(&mut bytes));
        self.cost.add_encoded(&kind, &bytes, 0)?;
        let custom = DynamicMessage::decode(kind, &bytes[..]);
        custom.map(Some).map_err(|error| invalid(error.to_string()))
    }

    fn extensions(&mut self, options: &DynamicMessage) -> Result<Vec<Assignment>> {
        let mut all = Vec::new();
        for (one, value) in options.extensions() {
            all.extend(self.assignments(&format!("({})", one.full_name()), value, &one.kind())?);
        }
        Ok(all)
    }

    /// A repeated option is written once for each value.
    fn assignments(&mut self, name: &str, value: &Value, kind: &Kind) -> Result<Vec<Assignment>> {
        let values = self.literal(value, kind, 0)?.into_elements();
        self.count(values.len() * name.len())?;
        Ok(values.into_iter().map(|value| Assignment::new(name, value)).collect())
    }

    fn count(&mut self, bytes: usize) -> Result<()> {
        self.bytes += bytes;
        limits::check(self.bytes, SCHEMA_BYTES, "bytes in the text of a descriptor")
    }

    fn literal(&mut self, value: &Value, kind: &Kind, depth: usize) -> Result<Literal> {
        self.count(2 * depth)?;
        let word = match value {
            Value::Bool(value) => value.to_string(),
            Value::I32(number) => number.to_string(),
            Value::I64(number) => number.to_string(),
            Value::U32(number) => number.to_string(),
            Value::U64(number) => number.to_string(),
            Value::F32(number) => format!("{number:?}").to_ascii_lowercase(),
            Value::F64(number) => format!("{number:?}").to_ascii_lowercase(),
            Value::EnumNumber(number) => {
                let name = kind.as_enum().and_then(|kind| lower::enum_name(kind, *number));
                name.unwrap_or_else(|| number.to_string())
            }
            Value::String(text) => return Ok(Literal::Text(text.clone().into_bytes())),
            Value::Bytes(bytes) => return Ok(Literal::Text(bytes.to_vec())),
            Value::Message(message) => return self.message(message, depth + 1),
            Value::List(all) => {
                let all = all.iter().map(|one| self.literal(one, kind, depth + 1));
                return all.collect::<Result<_>>().map(Literal::List);
            }
            Value::Map(entries) => {
                let kind =
                    kind.as_message().expect("a map has entries").map_entry_value_field().kind();
                let mut entries = Vec::from_iter(entries);
                entries.sort_unstable_by_key(|(key, _)| *key);
                let all = entries.into_iter().map(|(key, value)| {
                    let key = self.literal(&key.clone().into(), &kind, depth + 2)?;
                    let value = self.literal(value, &kind, depth + 2)?;
                    Ok(Literal::Message(vec![("key".into(), key), ("value".into(), value)]))
                });
                return all.collect::<Result<_>>().map(Literal::List);
            }
        };
        self.count(word.len()).map(|()| Literal::Word(word))
    }

    fn message(&mut self, message: &DynamicMessage, depth: usize) -> Result<Literal> {
        let own = message.fields().map(|(one, value)| (one.name().to_owned(), one.kind(), value));
        let custom = self.custom(message)?;
        let added = message
            .extensions()
            .chain(custom.iter().flat_map(DynamicMessage::extensions))
            .map(|(one, value)| (one.json_name().to_owned(), one.kind(), value));
        let mut fields = Vec::new();
        for (name, kind, value) in own.chain(added) {
            self.count(name.len())?;
            fields.push((name, self.literal(value, &kind, depth)?));
        }
        // Confluent prints these two parameters of a decimal with the value first.
        if let [(name, Literal::Text(key)), _] = &fields[..]
            && name == "key"
            && matches!(&key[..], b"precision" | b"scale")
        {
            fields.reverse();
        }
        Ok(Literal::Message(fields))
    }
}
