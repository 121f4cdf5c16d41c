//! The two parts of a record that can have a schema.

use std::fmt;

use clap::ValueEnum;
use corelog_schema::framing::{KEY_HEADER, VALUE_HEADER};

/// `Display` is the end of the part's subject.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, ValueEnum)]
pub(crate) enum Part {
    Key,
    Value,
}

impl Part {
    /// The header that may name the part's schema.
    pub(crate) fn header(self) -> &'static str {
        if self == Part::Key { KEY_HEADER } else { VALUE_HEADER }
    }
}

impl fmt::Display for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if *self == Part::Key { "key" } else { "value" })
    }
}
