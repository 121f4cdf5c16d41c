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
