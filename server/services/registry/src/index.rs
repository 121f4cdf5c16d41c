//! Which ids and GUIDs belong to which subjects, for the broker's validation of records.

pub use corelog_schema::framing::SchemaId;

use crate::definition::UNKNOWN_NAME;
use crate::state::{Entry, State};
use crate::subject::{self, DEFAULT_CONTEXT};

/// The registry's state without the schemas' texts. Soft-deleted versions count.
#[derive(Debug)]
pub struct Index(State);

impl Default for Index {
    fn default() -> Index {
        Index(State::index())
    }
}

impl Index {
    /// The index of an empty topic.
    #[must_use]
    pub fn new() -> Index {
        Index::default()
    }

    /// Applies the next record of `_schemas`. A record that the registry skips changes nothing.
    pub fn apply(&mut self, offset: i64, key: Option<&[u8]>, value: Option<&[u8]>) {
        // The registry logs what it skips.
        self.0.apply(offset, 0, "", key, value).ok();
    }

    /// Whether no subject has a version.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.has_no_subject()
    }

    /// Whether a version of the subject, or of the subject that it is an alias of, has this schema.
    #[must_use]
    pub fn contains(&self, subject: &str, id: SchemaId) -> bool {
        let alias = self.0.alias(subject);
        let subject = alias.as_deref().unwrap_or(subject);
        let has = |id| self.0.uses_in(subject, id).next().is_some();
        match id {
            SchemaId::Id(id) => has(id),
            SchemaId::Guid(guid) => self.0.ids(subject::context(subject), guid).any(has),
        }
    }

    /// Whether the schema is in the subject that `prefix` and its record name make. If the text
    /// states no name, `may_fit` judges the schema's subjects.
    pub fn contains_by_name(
        &self,
        prefix: &str,
        id: SchemaId,
        may_fit: impl Fn(&str) -> bool,
    ) -> bool {
        let has = |name: &str| {
            self.contains(&subject::join(DEFAULT_CONTEXT, &[prefix, name].concat()), id)
        };
        let is_found = self.uses(id).any(|entry| match entry.version.definition.names().next() {
            None | Some(UNKNOWN_NAME) => may_fit(&entry.subject),
            Some(name) => has(name),
        });
        // An alias may have the name of any other message.
        is_found
            || self.uses(id).take(1).any(|entry| entry.version.definition.names().skip(1).any(has))
    }

    /// The subject of each version with this schema in the default context.
    pub fn subjects(&self, id: SchemaId) -> impl Iterator<Item = String> {
        self.uses(id).map(|entry| entry.subject.to_string())
    }

    /// The versions with this schema in the default context.
    fn uses(&self, id: SchemaId) -> impl Iterator<Item = Entry> {
        let (id, guid) = match id {
            SchemaId::Id(id) => (Some(id), None),
            SchemaId::Guid(guid) => (None, Some(guid)),
        };
        let of_guid = guid.into_iter().flat_map(|guid| self.0.ids(DEFAULT_CONTEXT, guid));
        id.into_iter().chain(of_guid).flat_map(|id| self.0.uses(DEFAULT_CONTEXT, id))
    }
}
