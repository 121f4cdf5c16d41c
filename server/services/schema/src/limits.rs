//! The limits that all formats share (docs/reference/service-limits.md).

use crate::schema::{Reference, SchemaError};

/// Bytes of one schema's text.
pub const SCHEMA_BYTES: usize = 1 << 20;

/// Schemas that one schema refers to, directly or not.
pub const REFERENCES: usize = 1000;

/// Links of a chain of references.
pub const REFERENCE_DEPTH: usize = 100;

/// Bytes of a schema together with those schemas.
pub const CLOSURE_BYTES: usize = 8 << 20;

/// Levels of arrays and objects in a JSON text, and of nested values in a record.
pub const DEPTH: usize = 127;

/// Bytes of a decoded record's JSON.
pub const DECODED_BYTES: usize = 32 << 20;

/// Pairs of subschemas that one compatibility check compares.
pub const CHECK_STEPS: usize = 1_000_000;

/// Incompatibilities that one check reports.
pub const INCOMPATIBILITIES: usize = 100;

pub(crate) fn check_sizes(text: &str, references: &[Reference<'_>]) -> Result<(), SchemaError> {
    let closure = text.len() + references.iter().map(|one| one.text.len()).sum::<usize>();
    for (size, limit, what) in [
        (text.len(), SCHEMA_BYTES, "bytes"),
        (references.len(), REFERENCES, "direct and indirect references"),
        (closure, CLOSURE_BYTES, "bytes with its references"),
    ] {
        if size > limit {
            let why = format!("the schema has {size} {what}, and the limit is {limit}");
            return Err(SchemaError::Limit(why));
        }
    }
    Ok(())
}
