//! What whoever wrote a setting should know, although it is accepted.

use std::fmt;

use super::origin::Origin;
use super::shell;

/// Something that is accepted, and that whoever wrote it should know.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notice {
    /// Where it was written.
    pub origin: Origin,
    /// The setting, as it was written.
    pub name: String,
    /// What to know.
    pub why: String,
    /// How much of it a start says.
    pub detail: Detail,
}

/// How much a start says of a notice; `corelog config check` says all of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Detail {
    /// Every word.
    Whole,
    /// Every word, and a check calls it a warning: it is probably a mistake.
    Warning,
    /// The name, in one line with all others of its file, or of the environment.
    Name,
}

impl Notice {
    /// One of which a start says every word.
    pub(super) fn new(origin: Origin, name: &str, why: String) -> Notice {
        Notice { origin, name: name.to_owned(), why, detail: Detail::Whole }
    }

    /// One of a probable mistake.
    pub(super) fn warning(origin: Origin, name: &str, why: String) -> Notice {
        Notice { detail: Detail::Warning, ..Notice::new(origin, name, why) }
    }

    /// What a start says: a line for each notice, and one for all names that are ignored.
    #[must_use]
    pub fn lines(notices: &[Notice]) -> Vec<String> {
        let (names, whole): (Vec<&Notice>, Vec<&Notice>) =
            notices.iter().partition(|notice| notice.detail == Detail::Name);
        let mut lines: Vec<String> = whole.iter().map(ToString::to_string).collect();
        let variable = |notice: &&Notice| match &notice.origin {
            Origin::Environment(variable) => Some(variable.clone()),
            _ => None,
        };
        let variables: Vec<String> = names.iter().filter_map(variable).collect();
        if !variables.is_empty() {
            lines.push(format!(
                "environment: variables that Corelog has no use for are ignored: {}; `corelog \
                 config check /dev/null` says why",
                variables.join(", ")
            ));
        }
        let names = Vec::from_iter(names.into_iter().filter(|notice| variable(notice).is_none()));
        if let Some(first) = names.first() {
            let place = first.origin.place();
            let all: Vec<&str> = names.iter().map(|notice| notice.name.as_str()).collect();
            lines.push(format!(
                "{place}: settings that Corelog has no use for are ignored, {} of them: {}; \
                 `{}` says why",
                all.len(),
                all.join(", "),
                shell::command("config check", &place, "")
            ));
        }
        lines
    }
}

impl fmt::Display for Notice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}: {}", self.origin, self.name, self.why)
    }
}
