//! A change and its author.

use std::borrow::Cow;
use std::fmt::{self, Display};
use std::sync::Arc;

use crate::id::Timestamp;
use crate::metadata::image::Kind;

/// Bytes that are kept of a name, a summary or a value.
const TEXT_BYTES: usize = 1024;

/// Ends a text that was cut.
const ELLIPSIS: &str = "...";

/// The request that has made changes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Author {
    /// The client's principal.
    pub principal: String,
    /// Its IP address.
    pub host: String,
    /// Its `client.id`; empty if it has none.
    pub client_id: String,
    /// The name of the Kafka request, or of the HTTP service.
    pub api: String,
}

/// What a controller needs to record the changes of a request.
#[derive(Clone, Debug)]
pub struct Signature {
    /// The request.
    pub author: Author,
    /// Whether to hide the value of a config of brokers, although its name suggests no secret. The
    /// metadata do not know the table of settings.
    pub may_be_secret: fn(&str) -> bool,
}

/// What has happened to the thing that a change is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// It did not exist before.
    Created,
    /// It has other values.
    Altered,
    /// It exists no more.
    Deleted,
}

impl Action {
    /// Its stable name, in the metadata and for programs.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Action::Created => "created",
            Action::Altered => "altered",
            Action::Deleted => "deleted",
        }
    }

    /// The inverse of [`name`](Self::name).
    #[must_use]
    pub fn parse(name: &str) -> Option<Action> {
        let all = [Action::Created, Action::Altered, Action::Deleted];
        all.into_iter().find(|action| action.name() == name)
    }
}

/// One value before and after a change. It is never a secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Field {
    /// Which value it is, such as the name of a config.
    pub name: String,
    /// `None` if there was none.
    pub old: Option<String>,
    /// `None` if there is none now.
    pub new: Option<String>,
}

impl Field {
    /// Long texts are cut.
    pub fn new(name: impl Display, old: Option<impl Display>, new: Option<impl Display>) -> Field {
        Field { name: text(name), old: old.map(text), new: new.map(text) }
    }
}

impl Display for Field {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [old, new] = [&self.old, &self.new].map(|value| value.as_deref().unwrap_or("(none)"));
        write!(f, "{}: {old} -> {new}", self.name)
    }
}

/// What one request has done to one thing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The kind of the thing.
    pub kind: Kind,
    /// What has happened to it.
    pub action: Action,
    /// Its name, as its [`Kind`] says.
    pub name: String,
    /// The change in words, without its values, such as `deleted topic orders`.
    pub summary: String,
    /// The values that differ.
    pub fields: Vec<Field>,
}

impl Change {
    /// One without fields. Long texts are cut.
    pub fn new(kind: Kind, action: Action, name: impl Display, summary: impl Display) -> Change {
        Change { kind, action, name: text(name), summary: text(summary), fields: Vec::new() }
    }

    /// The same with these further fields.
    #[must_use]
    pub fn with(mut self, fields: impl IntoIterator<Item = Field>) -> Change {
        self.fields.extend(fields);
        self
    }
}

/// A change in the list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// It is the same on every broker, and a later entry has a higher one.
    pub id: u64,
    /// When the change was made, by the clock of the node that made it.
    pub time: Timestamp,
    /// Who has made it.
    pub author: Arc<Author>,
    /// The change.
    pub change: Change,
}

fn text(value: impl Display) -> String {
    cut(&value.to_string()).into_owned()
}

pub(super) fn cut(text: &str) -> Cow<'_, str> {
    if text.len() <= TEXT_BYTES {
        return text.into();
    }
    [&text[..text.floor_char_boundary(TEXT_BYTES - ELLIPSIS.len())], ELLIPSIS].concat().into()
}
