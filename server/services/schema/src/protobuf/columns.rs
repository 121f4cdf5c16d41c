//! A message as the columns of a table, with Flink's types.

use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};

use super::compatibility::oneof_of;
use super::limits::{self, COLUMNS, RECORD_NESTING};
use super::normal_option::Scope;
use super::option::Literal;
use super::source::Source;
use crate::column::{Column, ColumnType};
use crate::schema::SchemaError;

/// The precision and the scale of a decimal whose field states none.
const DECIMAL: (u32, u32) = (38, 9);

/// `source` is the schema's own file, whose options give decimals their precision and scale.
pub(super) fn columns(
    message: &MessageDescriptor,
    source: &Source,
) -> Result<Vec<Column>, SchemaError> {
    Table { source, open: Vec::new(), count: 0 }.row(message)
}

struct Table<'a> {
    source: &'a Source,
    /// The messages around the current field.
    open: Vec<MessageDescriptor>,
    count: usize,
}

impl Table<'_> {
    /// The fields are in the order of the stored text, where oneofs come last.
    fn row(&mut self, message: &MessageDescriptor) -> Result<Vec<Column>, SchemaError> {
        self.count += message.fields().len();
        limits::check(self.count, COLUMNS, "columns")?;
        self.open.push(message.clone());
        limits::check(self.open.len(), RECORD_NESTING, "levels of columns")?;
        let mut fields = Vec::from_iter(message.fields());
        fields
            .sort_by_cached_key(|field| (oneof_of(field).is_some(), field.path().last().copied()));
        let row = fields.iter().map(|field| self.column(field)).collect();
        self.open.pop();
        row
    }

    fn column(&mut self, field: &FieldDescriptor) -> Result<Column, SchemaError> {
        let element = |kind| Box::new(Column { name: String::new(), kind, nullable: false });
        let kind = match field.kind() {
            Kind::Message(entry) if field.is_map() => ColumnType::Map(
                element(self.kind(&entry.map_entry_key_field().kind(), field)?),
                element(self.kind(&entry.map_entry_value_field().kind(), field)?),
            ),
            kind if field.is_list() => ColumnType::Array(element(self.kind(&kind, field)?)),
            kind => self.kind(&kind, field)?,
        };
        let nullable = super::lower::has_presence(field) && !field.is_required();
        Ok(Column { name: field.name().to_owned(), kind, nullable })
    }

    fn kind(&mut self, kind: &Kind, field: &FieldDescriptor) -> Result<ColumnType, SchemaError> {
        let message = match kind {
            Kind::Message(message) => message,
            scalar => return Ok(scalar_type(scalar)),
        };
        let unsupported = |what: &str| ColumnType::Unsupported(what.to_owned());
        Ok(match message.full_name() {
            "google.protobuf.Timestamp" => ColumnType::Timestamp { precision: 9, is_utc: true },
            "google.type.Date" => ColumnType::Date,
            "google.type.TimeOfDay" => ColumnType::Time { precision: 3 },
            "confluent.type.Decimal" => {
                let scale = self.parameter(field, "scale").unwrap_or(DECIMAL.1).min(DECIMAL.0);
                let precision = self.parameter(field, "precision").unwrap_or(DECIMAL.0);
                ColumnType::Decimal { precision: precision.clamp(scale.max(1), DECIMAL.0), scale }
            }
            "google.protobuf.Struct" | "google.protobuf.Value" | "google.protobuf.ListValue" => {
                unsupported("a free-form JSON value")
            }
            _ if self.open.contains(message) => unsupported("a recursive message"),
            _ if message.fields().len() == 0 => unsupported("a message without fields"),
            name => match message.get_field(1) {
                Some(value) if name.starts_with("google.protobuf.") && is_wrapper(message) => {
                    scalar_type(&value.kind())
                }
                _ => ColumnType::Row(self.row(message)?),
            },
        })
    }

    /// A number in the `params` of a field's `(confluent.field_meta)`.
    fn parameter(&self, field: &FieldDescriptor, key: &str) -> Option<u32> {
        let options = self.source.options(field.path());
        let scope = Scope { pool: field.parent_pool(), name: field.parent_message().full_name() };
        let is_own = field.parent_file().index() == 0;
        let options = scope.normalize(if is_own { options } else { &[] });
        let meta = options.iter().find(|one| one.extension() == Some("confluent.field_meta"))?;
        let params = member(&meta.value, "params")?.clone().into_elements();
        let key = Literal::Text(key.as_bytes().to_vec());
        match member(params.iter().find(|one| member(one, "key") == Some(&key))?, "value")? {
            Literal::Text(digits) => str::from_utf8(digits).ok()?.parse().ok(),
            _ => None,
        }
    }
}

fn member<'a>(message: &'a Literal, name: &str) -> Option<&'a Literal> {
    let Literal::Message(fields) = message else { return None };
    fields.iter().find(|(key, _)| key == name).map(|(_, value)| value)
}

fn is_wrapper(message: &MessageDescriptor) -> bool {
    message.name().ends_with("Value") && message.fields().len() == 1
}

/// Flink has no unsigned types, so those get the next wider type.
fn scalar_type(kind: &Kind) -> ColumnType {
    match kind {
        Kind::Bool => ColumnType::Boolean,
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => ColumnType::Int,
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 | Kind::Uint32 | Kind::Fixed32 => {
            ColumnType::BigInt
        }
        Kind::Uint64 | Kind::Fixed64 => ColumnType::Decimal { precision: 20, scale: 0 },
        Kind::Float => ColumnType::Float,
        Kind::Double => ColumnType::Double,
        Kind::String | Kind::Enum(_) => ColumnType::String,
        Kind::Bytes => ColumnType::Bytes,
        Kind::Message(_) => ColumnType::Unsupported("a wrapper around a message".to_owned()),
    }
}
