//! Short ways to parse, compare and encode.

use std::sync::Arc;

use crate::json_schema::parse;
use crate::schema::{Reference, Schema, SchemaError};

/// JSON from a text with single quotes, in which `@4`, `@2019` and `@2020` declare a draft.
pub(super) fn json(text: &str) -> String {
    text.replace("@4", "'$schema':'http://json-schema.org/draft-04/schema#'")
        .replace("@2019", "'$schema':'https://json-schema.org/draft/2019-09/schema'")
        .replace("@2020", "'$schema':'https://json-schema.org/draft/2020-12/schema'")
        .replace('\'', "\"")
}

pub(super) fn parse_with(
    text: &str,
    references: &[(&str, &str)],
) -> Result<Arc<dyn Schema>, SchemaError> {
    let texts = Vec::from_iter(references.iter().map(|(name, text)| (*name, json(text))));
    let references = Vec::from_iter(texts.iter().map(|(name, text)| Reference { name, text }));
    parse(&json(text), &references)
}

pub(super) fn schema(text: &str) -> Arc<dyn Schema> {
    parse_with(text, &[]).unwrap_or_else(|error| panic!("{text}: {error}"))
}

pub(super) fn encode(schema: &dyn Schema, record: &str) -> Result<String, SchemaError> {
    let mut out = Vec::new();
    schema.encode(&json(record), None, &mut out)?;
    Ok(String::from_utf8(out).expect("UTF-8"))
}

/// Each incompatibility's type and path.
pub(super) fn faults(writer: &dyn Schema, reader: &dyn Schema) -> Vec<String> {
    let found = reader.check_reads(writer).expect("a verdict");
    found.iter().map(|one| format!("{} {}", one.kind, one.path)).collect()
}

/// The rows of a table: blank lines and comments are left out, an indented line continues the row
/// before it, and ` | ` separates cells.
pub(super) fn rows(table: &str) -> Vec<Vec<String>> {
    let joined = table.replace("\n  ", " ");
    let lines = joined.lines().filter(|line| !line.is_empty() && !line.starts_with("//"));
    lines.map(|line| line.split(" | ").map(|cell| cell.trim().to_owned()).collect()).collect()
}
