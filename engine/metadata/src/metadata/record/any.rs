//! A record of any type as named values, read and written as the table says.

use bytes::{BufMut, BytesMut};

use crate::big_endian::{
    DecodeError, Fault, Reader, put_bytes, put_list, put_string, put_tagged, put_varint,
};
use crate::metadata::record::hidden::Hidden;
use crate::metadata::record::table::{Field, Kind, RecordType, TYPES};

pub(super) const FRAME_VERSION: u32 = 1;

/// Values by the names of their fields. Tagged fields that are not set are left out.
pub type Fields = Vec<(&'static str, Value)>;

/// What a field holds.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Value {
    /// Nothing.
    Null,
    /// Yes or no.
    Bool(bool),
    /// A whole number of any width.
    Int(i64),
    /// The bits of an `f64`.
    Float(u64),
    /// An id.
    Uuid([u8; 16]),
    /// A string.
    Text(String),
    /// Bytes. Only SCRAM credentials have them.
    Bytes(Hidden),
    /// Values of one kind.
    List(Vec<Value>),
    /// Fields of its own.
    Struct(Fields),
}

/// A record with the fields of its type's newest version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AnyRecord {
    pub(in crate::metadata) of: &'static RecordType,
    pub(in crate::metadata) fields: Fields,
}

impl AnyRecord {
    /// Reads a record's value.
    ///
    /// # Errors
    ///
    /// The bytes are malformed, or of a type or version that is not known.
    pub fn decode(value: &[u8]) -> Result<AnyRecord, DecodeError> {
        let mut reader = Reader::new(value);
        let (of, version) = read_header(&mut reader)?;
        let fields = read_fields(&mut reader, of.fields, version)?;
        reader.end()?;
        Ok(AnyRecord { of, fields })
    }

    /// A record of the type with this name. `fields` are in the order of the table.
    pub(crate) fn new(name: &str, fields: Fields) -> AnyRecord {
        let of = TYPES.iter().find(|of| of.name == name).expect("a record type has the name");
        AnyRecord { of, fields }
    }

    /// The name of its type.
    #[must_use]
    pub fn name(&self) -> &'static str {
        self.of.name
    }

    /// What it says.
    #[must_use]
    pub fn fields(&self) -> &Fields {
        &self.fields
    }

    pub(in crate::metadata) fn get(&self, name: &str) -> &Value {
        get(&self.fields, name)
    }

    /// A field of the kind `Text` that is not nullable.
    pub(in crate::metadata) fn text(&self, name: &str) -> &str {
        match self.get(name) {
            Value::Text(text) => text,
            other => panic!("{name} of {} is {other:?}", self.name()),
        }
    }

    /// A field of an integer kind that is not tagged.
    pub(in crate::metadata) fn int(&self, name: &str) -> i64 {
        match self.get(name) {
            Value::Int(number) => *number,
            other => panic!("{name} of {} is {other:?}", self.name()),
        }
    }

    pub(in crate::metadata) fn set(&mut self, name: &'static str, value: Value) {
        self.fields.retain(|(other, _)| *other != name);
        self.fields.push((name, value));
        self.fields.sort_by_key(|(name, _)| self.of.fields.iter().position(|f| f.name == *name));
    }

    /// The values that say what it is about.
    pub(in crate::metadata) fn identity(&self) -> impl Iterator<Item = &Value> {
        self.of.fields.iter().filter(|field| field.is_identity).map(|field| self.get(field.name))
    }

    pub(super) fn put(&self, out: &mut BytesMut) {
        put_fields(out, self.of.fields, &self.fields);
    }
}

fn get<'a>(fields: &'a Fields, name: &str) -> &'a Value {
    fields.iter().find(|(other, _)| *other == name).map_or(&Value::Null, |(_, value)| value)
}

/// A record's type and version, if both are known.
pub(super) fn read_header(
    reader: &mut Reader<'_>,
) -> Result<(&'static RecordType, u16), DecodeError> {
    match reader.varint()? {
        FRAME_VERSION => {}
        other => return reader.fault(Fault::FrameVersion(other)),
    }
    let (key, version) = (header_number(reader)?, header_number(reader)?);
    match TYPES.iter().find(|of| of.key == key && version <= of.version) {
        Some(of) => Ok((of, version)),
        None => reader.fault(Fault::RecordVersion { key, version }),
    }
}

fn header_number(reader: &mut Reader<'_>) -> Result<u16, DecodeError> {
    match reader.varint()? {
        number @ 0..=0x7fff => Ok(number as u16),
        number => reader.fault(Fault::HeaderNumber(number)),
    }
}

fn read_fields(
    reader: &mut Reader<'_>,
    all: &[Field],
    version: u16,
) -> Result<Fields, DecodeError> {
    let mut values = vec![Value::Null; all.len()];
    for (field, value) in all.iter().zip(&mut values).filter(|(field, _)| field.tag.is_none()) {
        *value = match field.kind {
            Kind::Bool if version < field.since => Value::Bool(false),
            Kind::List(_) if version < field.since => Value::List(Vec::new()),
            kind => read(reader, kind, version)?,
        };
        if *value == Value::Null && !field.is_nullable {
            return reader.fault(Fault::Null);
        }
    }
    reader.tagged(|tag, reader| {
        match all.iter().position(|field| field.tag == Some(tag)) {
            Some(at) if version < all[at].since => return reader.fault(Fault::Tag(tag)),
            Some(at) => values[at] = read(reader, all[at].kind, version)?,
            None => _ = reader.rest(),
        }
        Ok(())
    })?;
    let is_set = |(field, value): &(&Field, Value)| field.tag.is_none() || *value != Value::Null;
    Ok(all.iter().zip(values).filter(is_set).map(|(field, value)| (field.name, value)).collect())
}

fn read(reader: &mut Reader<'_>, kind: Kind, version: u16) -> Result<Value, DecodeError> {
    Ok(match kind {
        Kind::Bool => Value::Bool(reader.i8()? != 0),
        Kind::Int8 => Value::Int(reader.i8()?.into()),
        Kind::Int16 => Value::Int(reader.i16()?.into()),
        Kind::Uint16 => Value::Int(u16::from_be_bytes(reader.array()?).into()),
        Kind::Int32 => Value::Int(reader.i32()?.into()),
        Kind::Int64 => Value::Int(reader.i64()?),
        Kind::Float => Value::Float(u64::from_be_bytes(reader.array()?)),
        Kind::Uuid => Value::Uuid(reader.array()?),
        Kind::Text => reader.nullable_string()?.map(str::to_owned).map_or(Value::Null, Value::Text),
        Kind::Bytes => Value::Bytes(Hidden(reader.bytes()?.to_vec())),
        Kind::List(item) => {
            let items = reader.nullable_list(|reader| read(reader, *item, version))?;
            items.map_or(Value::Null, Value::List)
        }
        Kind::Struct(fields) => Value::Struct(read_fields(reader, fields, version)?),
    })
}

fn put_fields(out: &mut BytesMut, all: &[Field], values: &Fields) {
    let mut tagged = Vec::new();
    for field in all {
        match (field.tag, get(values, field.name)) {
            (None, value) => put(out, field.kind, value),
            (Some(_), Value::Null) => {}
            (Some(tag), value) => {
                let mut bytes = BytesMut::new();
                put(&mut bytes, field.kind, value);
                tagged.push((tag, bytes));
            }
        }
    }
    put_tagged(out, &tagged);
}

fn put(out: &mut BytesMut, kind: Kind, value: &Value) {
    match (kind, value) {
        (Kind::Bool, Value::Bool(value)) => out.put_u8(u8::from(*value)),
        (Kind::Int8, Value::Int(number)) => out.put_int(*number, 1),
        (Kind::Int16 | Kind::Uint16, Value::Int(number)) => out.put_int(*number, 2),
        (Kind::Int32, Value::Int(number)) => out.put_int(*number, 4),
        (Kind::Int64, Value::Int(number)) => out.put_i64(*number),
        (Kind::Float, Value::Float(bits)) => out.put_u64(*bits),
        (Kind::Uuid, Value::Uuid(id)) => out.put_slice(id),
        (Kind::Text, Value::Null) => put_varint(out, 0),
        (Kind::Text, Value::Text(text)) => put_string(out, text),
        (Kind::Bytes, Value::Bytes(bytes)) => put_bytes(out, &bytes.0),
        (Kind::List(kind), Value::List(all)) => put_list(out, all, |out, one| put(out, *kind, one)),
        (Kind::Struct(fields), Value::Struct(values)) => put_fields(out, fields, values),
        _ => panic!("a field of the kind {kind:?} holds {value:?}"),
    }
}
