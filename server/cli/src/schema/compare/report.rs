//! The differences between two registries, with their remedies.

use std::collections::BTreeMap;
use std::fmt;

use serde::Serialize;

use crate::escape::Escaped;
use crate::output::counted;

/// Differences with one remedy that the text shows.
const SHOWN: usize = 20;

#[derive(Serialize)]
pub(super) struct Difference {
    /// A stable name, for programs.
    pub(super) kind: &'static str,
    /// A subject or a context. `None` for the registry.
    pub(super) subject: Option<String>,
    pub(super) version: Option<i32>,
    pub(super) problem: String,
    pub(super) remedy: String,
}

impl Difference {
    pub(super) fn new(kind: &'static str, scope: &str, problem: String, remedy: &str) -> Self {
        let subject = (!scope.is_empty()).then(|| scope.to_owned());
        Difference { kind, subject, version: None, problem, remedy: remedy.to_owned() }
    }
}

#[derive(Serialize)]
pub(super) struct Report {
    pub(super) old: String,
    pub(super) new: String,
    /// Of the old registry, like `versions`.
    pub(super) subjects: usize,
    pub(super) versions: usize,
    pub(super) is_same: bool,
    pub(super) differences: Vec<Difference>,
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut problems = BTreeMap::<&str, Vec<&str>>::new();
        for Difference { problem, remedy, .. } in &self.differences {
            problems.entry(remedy).or_default().push(problem);
        }
        for Difference { remedy, .. } in &self.differences {
            let Some(all) = problems.remove(remedy.as_str()) else { continue };
            all.iter().take(SHOWN).try_for_each(|problem| writeln!(f, "- {}", Escaped(problem)))?;
            if all.len() > SHOWN {
                writeln!(f, "- {} more, which -o json lists", all.len() - SHOWN)?;
            }
            writeln!(f, "  remedy: {}\n", Escaped(remedy))?;
        }
        let (versions, subjects) =
            (counted(self.versions, "version"), counted(self.subjects, "subject"));
        write!(f, "compared {versions} of {subjects} at {} with {}: ", self.old, self.new)?;
        match (self.differences.len(), self.subjects) {
            (0, 0) => write!(f, "no difference, but check that both users may see the subjects"),
            (0, _) => write!(f, "no difference"),
            (count, _) => write!(f, "{}", counted(count, "difference")),
        }
    }
}
