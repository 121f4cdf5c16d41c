//! A message to and from Protobuf's JSON mapping.
//!
//! prost-reflect's own mapping knows neither the features of a lowered file nor an `Any` of an
//! unknown type, and loses a wrapped NaN and the sign of zero.

mod decode;
mod encode;
pub(super) mod scalar;

use prost_reflect::{FieldDescriptor, MessageDescriptor};

pub(super) use self::decode::decode;
pub(super) use self::encode::encode;
use super::limits::invalid;
use crate::schema::SchemaError;

const NULL_VALUE: &str = "google.protobuf.NullValue";

/// The member of an `Any` with its URL.
const TYPE: &str = "@type";

/// The member of an `Any` with the bytes of an unknown type. No field has such a name, so a schema
/// that knows the type cannot mistake the bytes for a field.
const BYTES: &str = "@value";

/// The member with the encoded fields that the schema lacks, so that a copy keeps them.
const UNKNOWN: &str = "@unknown";

/// What a message is in JSON.
enum Form {
    /// An object with its fields.
    Fields,
    /// The same, but a member `value` within an `Any`.
    Empty,
    Any,
    /// The value of its only field.
    Wrapper(FieldDescriptor),
    /// Any JSON value.
    Value,
    /// A string, which prost-reflect converts.
    Text,
}

impl Form {
    fn of(kind: &MessageDescriptor) -> Form {
        match kind.full_name().strip_prefix("google.protobuf.").unwrap_or_default() {
            "Any" => Form::Any,
            "Empty" => Form::Empty,
            "Value" => Form::Value,
            "Timestamp" | "Duration" | "FieldMask" => Form::Text,
            "DoubleValue" | "FloatValue" | "Int64Value" | "UInt64Value" | "Int32Value"
            | "UInt32Value" | "BoolValue" | "StringValue" | "BytesValue" | "Struct"
            | "ListValue" => kind.get_field(1).map_or(Form::Fields, Form::Wrapper),
            _ => Form::Fields,
        }
    }
}

/// The type that the URL of an `Any` names, if the schema has that type.
fn packed_type(any: &MessageDescriptor, url: &str) -> Option<MessageDescriptor> {
    any.parent_pool().get_message_by_name(url.rsplit_once('/')?.1)
}

fn mismatch(kind: &MessageDescriptor, error: SchemaError) -> SchemaError {
    match error {
        SchemaError::Invalid(why) => {
            invalid(format!("the record is no valid {}: {why}", kind.full_name()))
        }
        limit => limit,
    }
}

fn refusal(error: impl std::fmt::Display) -> SchemaError {
    invalid(error.to_string())
}
