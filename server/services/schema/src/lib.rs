//! Avro, Protobuf and JSON Schema behind one interface: parsing, canonical text, compatibility,
//! and records to and from JSON. Nothing here reads a file, a socket or a clock.

pub mod column;
pub mod framing;
pub mod json;
pub mod limits;
pub mod number;
pub mod outline;
pub mod references;
pub mod sample;
mod schema;
pub mod skim;

mod avro;

mod json_schema;

mod protobuf;

use std::sync::Arc;

pub use schema::{Format, Incompatibility, JsonStyle, Likeness, Reference, Schema, SchemaError};

/// Parses a schema. `references` holds each direct or indirect reference once, dependencies first.
pub fn parse(
    format: Format,
    text: &str,
    references: &[Reference<'_>],
) -> Result<Arc<dyn Schema>, SchemaError> {
    limits::check_sizes(text, references)?;
    match format {
        Format::Avro => avro::parse(text, references),
        Format::Protobuf => protobuf::parse(text, references),
        Format::Json => json_schema::parse(text, references),
    }
}
