//! A setting as a source has it, before it is looked up in the table.

use super::origin::Origin;
use super::value::Raw;

/// A name and its value, not yet parsed.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Entry {
    /// The name, with dots.
    pub(super) name: String,
    /// The value.
    pub(super) raw: Raw,
    /// Where it was written.
    pub(super) origin: Origin,
}

impl Entry {
    /// The setting `name`, from an environment variable.
    pub(super) fn of_variable(variable: &str, name: &str, text: &str) -> Entry {
        let origin = Origin::Environment(variable.to_owned());
        Entry { name: name.to_owned(), raw: Raw::Plain(text.to_owned()), origin }
    }
}
