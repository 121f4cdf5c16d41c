//! What has become, or would become, of each file.

use std::fmt;

use serde::Serialize;

use crate::escape::Escaped;
use crate::output::Table;
use crate::registry::Version;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum State {
    /// The subject has this schema.
    Unchanged,
    /// The schema would be the subject's first version.
    New,
    /// The schema would be the subject's next version.
    Changed,
    Registered,
    Refused,
    /// The schema was not tested, since an import is refused.
    Blocked,
}

impl State {
    pub(super) fn is_due(self) -> bool {
        matches!(self, State::New | State::Changed)
    }
}

#[derive(Serialize)]
pub(super) struct Entry {
    pub(super) subject: String,
    pub(super) file: String,
    pub(super) state: State,
    pub(super) version: Option<i32>,
    pub(super) id: Option<i32>,
    pub(super) reasons: Vec<String>,
    #[serde(skip)]
    pub(super) draft: Version,
}

#[derive(Serialize)]
pub(in crate::schema) struct Report {
    pub(in crate::schema) is_compatible: bool,
    /// Each schema after its imports.
    pub(super) schemas: Vec<Entry>,
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let number = |it: Option<i32>| it.map_or("-".to_owned(), |it| it.to_string());
        let mut rows = vec![["SUBJECT", "STATE", "VERSION", "ID", "FILE"].map(String::from).into()];
        for Entry { subject, file, state, version, id, .. } in &self.schemas {
            let state = format!("{state:?}").to_lowercase();
            rows.push(vec![subject.clone(), state, number(*version), number(*id), file.clone()]);
        }
        write!(f, "{}", Table(rows))?;
        for entry in self.schemas.iter().filter(|entry| entry.state == State::Refused) {
            write!(f, "\n\n`{}` would refuse {}", Escaped(&entry.subject), Escaped(&entry.file))?;
            entry.reasons.iter().try_for_each(|reason| write!(f, "\n- {}", Escaped(reason)))?;
        }
        Ok(())
    }
}
