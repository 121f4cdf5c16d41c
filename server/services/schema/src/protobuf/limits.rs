//! Protobuf's own limits (docs/reference/service-limits.md). They bound what prost-reflect
//! allocates and computes, since that crate does not count.

use crate::schema::SchemaError;

/// Names, numbers and strings in one file.
pub(super) const WORDS: usize = 150_000;

/// Messages, fields, enums, values, methods and visible imports of a schema with its imports.
pub(super) const DEFINITIONS: usize = 100_000;

/// Bytes of a name with its package and its enclosing messages, and of an import's path.
pub(super) const NAME_BYTES: usize = 512;

/// Parts of a package's name.
pub(super) const PACKAGE_PARTS: usize = 32;

/// Levels of messages in a file, as in protoc, and of an option's value.
pub(super) const NESTING: usize = 31;

/// Reserved ranges and extension ranges of one message or enum.
pub(super) const RANGES: usize = 1000;

/// Up to so many source locations, an error has a line. prost-reflect searches all of them for
/// each error.
pub(super) const LOCATIONS: usize = 10_000;

/// Levels of messages in a record, as in Protobuf's own libraries.
pub(super) const RECORD_NESTING: usize = 100;

/// Estimated bytes of a record as a tree of values.
pub(super) const RECORD_MEMORY: usize = 128 << 20;

/// Fields that the conversion of one record visits, whether they are set or not.
pub(super) const RECORD_STEPS: usize = 100_000_000;

/// Columns of a table, with the nested ones.
pub(super) const COLUMNS: usize = 100_000;

/// Refuses a `size` above `limit`. `what` is the plural that the size counts.
pub(super) fn check(size: usize, limit: usize, what: &str) -> Result<(), SchemaError> {
    match size > limit {
        true => Err(SchemaError::Limit(format!("the limit of {limit} {what} is exceeded"))),
        false => Ok(()),
    }
}

/// An error whose text may quote the input: short, and without control characters.
pub(super) fn invalid(why: impl AsRef<str>) -> SchemaError {
    const CHARACTERS: usize = 1000;
    let mut text = String::new();
    for character in why.as_ref().chars().take(CHARACTERS) {
        match character.is_control() {
            true => text.extend(character.escape_default()),
            false => text.push(character),
        }
    }
    SchemaError::Invalid(text)
}
