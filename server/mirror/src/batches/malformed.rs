//! The error for a batch that cannot be copied.

/// A batch that cannot be copied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Malformed {
    /// Where the batch is.
    pub offset: i64,
    /// What is wrong.
    pub why: String,
    /// Whether the batch may be sound, and a node with more memory could take it.
    pub lacks_memory: bool,
}

impl Malformed {
    pub(crate) fn at(offset: i64, why: impl ToString) -> Malformed {
        Malformed { offset, why: why.to_string(), lacks_memory: false }
    }
}
