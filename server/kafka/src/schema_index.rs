//! The broker's index of `_schemas`, for the validation of schema ids and for that topic's
//! protection. The daemon has the index, so that this crate need not know the registry's records.

use std::fmt;
use std::pin::Pin;

use corelog_config::topic::SubjectNameStrategy;
use corelog_core::record::schema_ids::{Part, SchemaId};

/// The subjects of each schema. All shards share one index, and no method may block.
pub trait SchemaIndex: Send + Sync {
    /// Looks for a schema among the versions of these subjects, soft-deleted ones included.
    fn find(&self, id: SchemaId, subjects: &Subjects) -> SchemaLookup;

    /// Whether the index is known to have no schema, not even a soft-deleted one.
    fn is_empty(&self) -> bool;

    /// Has the index read all records that are committed by now.
    fn catch_up(&self) -> CatchUp;
}

/// The result of [`SchemaIndex::find`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SchemaLookup {
    /// One of the subjects has the schema.
    Found,
    /// None has, as far as the index has read.
    Missing,
    /// A record is being applied; try again in a moment.
    Updating,
    /// The index has not read its topic to the end yet.
    Unloaded,
}

/// A wait for the index.
pub struct CatchUp {
    /// Resolves when the index has caught up, which may be never.
    pub done: Pin<Box<dyn Future<Output = ()>>>,
    /// How long to wait at most. It is 0 if others have already waited in vain.
    pub patience_ms: u64,
}

/// The subjects whose schemas a topic accepts for its keys, or for its values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Subjects {
    /// This subject.
    Exactly(String),
    /// This prefix, which may be empty, followed by the schema's record name.
    RecordNames(String),
}

impl Subjects {
    pub(crate) fn new(strategy: SubjectNameStrategy, topic: &str, part: Part) -> Subjects {
        match strategy {
            SubjectNameStrategy::Topic => Subjects::Exactly(format!("{topic}-{part}")),
            SubjectNameStrategy::Record => Subjects::RecordNames(String::new()),
            SubjectNameStrategy::TopicRecord => Subjects::RecordNames(format!("{topic}-")),
        }
    }

    /// Whether a subject may be one of these, for a schema whose record name is unknown. A subject
    /// outside the default context never is.
    #[must_use]
    pub fn contains(&self, subject: &str) -> bool {
        match self {
            Subjects::Exactly(name) => subject == name,
            Subjects::RecordNames(prefix) => {
                let is_of_topic = subject.ends_with("-key") || subject.ends_with("-value");
                let has_name = subject.strip_prefix(prefix).is_some_and(|name| !name.is_empty());
                has_name && !is_of_topic && !subject.starts_with(":.")
            }
        }
    }
}

impl fmt::Display for Subjects {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Subjects::Exactly(name) => write!(f, "the subject {name}"),
            Subjects::RecordNames(prefix) => write!(f, "a subject {prefix}RECORD_NAME"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_strategy_has_its_subjects() {
        use SubjectNameStrategy::{Record, Topic, TopicRecord};
        for (subject, expected) in [
            ("t-value", &[Topic][..]),
            ("t-key", &[]),
            ("t-eu-value", &[]),
            ("shop.Order", &[Record]),
            ("t-shop.Order", &[Record, TopicRecord]),
            ("t2-shop.Order", &[Record]),
            (":.staging:shop.Order", &[]),
            (":.staging:t-value", &[]),
        ] {
            let mut accepting = vec![Topic, Record, TopicRecord];
            accepting.retain(|one| Subjects::new(*one, "t", Part::Value).contains(subject));
            assert_eq!(accepting, expected, "{subject}");
        }
    }
}
