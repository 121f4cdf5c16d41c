//! The formats of keys and values, and their media types.

use corelog_schema::Format;
use serde::{Deserialize, Serialize};

pub(crate) const JSON: &str = "application/json";
pub(crate) const V2: &str = "application/vnd.kafka.v2+json";
pub(crate) const TEXT: &str = "text/plain";
pub(crate) const EVENT_STREAM: &str = "text/event-stream";

/// How a key or a value is embedded in JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub(crate) enum Embedded {
    Binary,
    Json,
    /// Only in v3.
    String,
    Avro,
    JsonSchema,
    Protobuf,
}

/// The formats of v2, with their names and media types.
pub(crate) const V2_FORMATS: [(Embedded, &str, &str); 5] = [
    (Embedded::Binary, "binary", "application/vnd.kafka.binary.v2+json"),
    (Embedded::Json, "json", "application/vnd.kafka.json.v2+json"),
    (Embedded::Avro, "avro", "application/vnd.kafka.avro.v2+json"),
    (Embedded::JsonSchema, "jsonschema", "application/vnd.kafka.jsonschema.v2+json"),
    (Embedded::Protobuf, "protobuf", "application/vnd.kafka.protobuf.v2+json"),
];

impl Embedded {
    pub(crate) fn from_media_type(media_type: &str) -> Option<Embedded> {
        V2_FORMATS.iter().find(|row| row.2.eq_ignore_ascii_case(media_type)).map(|row| row.0)
    }

    pub(crate) fn media_type(self) -> &'static str {
        V2_FORMATS.iter().find(|row| row.0 == self).map_or(JSON, |row| row.2)
    }

    /// The language of the format's schemas.
    pub(crate) fn language(self) -> Option<Format> {
        match self {
            Embedded::Binary | Embedded::Json | Embedded::String => None,
            Embedded::Avro => Some(Format::Avro),
            Embedded::JsonSchema => Some(Format::Json),
            Embedded::Protobuf => Some(Format::Protobuf),
        }
    }
}

impl From<Format> for Embedded {
    fn from(language: Format) -> Embedded {
        match language {
            Format::Avro => Embedded::Avro,
            Format::Json => Embedded::JsonSchema,
            Format::Protobuf => Embedded::Protobuf,
        }
    }
}

/// The media types of an `Accept` or `Content-Type` header, without their parameters.
pub(crate) fn listed(header: &str) -> impl Iterator<Item = &str> {
    let types = header.split(',').filter_map(|item| item.split(';').next()).map(str::trim);
    types.filter(|media_type| !media_type.is_empty())
}
