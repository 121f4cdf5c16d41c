//! `corelog schema restore`: a broker finds subjects in the backup, and this imports them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use clap::{ArgGroup, Args};
use corelog_restore::order::{Order, Task};
use corelog_restore::undo::SubjectsFound;
use serde::Serialize;

use super::arguments::subject;
use super::import::apply;
use super::plan::{IMPORT, is_same, places, plan};
use super::snapshot::Snapshot;
use crate::client::{ClientArguments, connect};
use crate::escape::Escaped;
use crate::failure::Failure;
use crate::orders::follow;
use crate::output::{Table, counted, print};
use crate::registry::{Registry, RegistryFlag, context};

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("which").required(true))]
pub(crate) struct RestoreArguments {
    /// The subjects; the versions that they refer to come back too
    #[arg(value_name = "SUBJECT", value_parser = subject, group = "which")]
    subjects: Vec<String>,
    /// All subjects of that time
    #[arg(long, group = "which", requires = "as_of")]
    all: bool,
    /// Give back the versions of this time: @MILLISECONDS, @-1h or 2026-01-31T12:00:00Z [default:
    /// those before each subject's deletion]
    #[arg(long, value_name = "TIME", value_parser = crate::place::as_of)]
    as_of: Option<i64>,
    /// Give up the schemas in damaged and missing objects
    #[arg(long)]
    skip_damaged: bool,
    /// Look for conflicts and list the changes, but make none
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    registry: RegistryFlag,
    #[command(flatten)]
    client: ClientArguments,
}

#[derive(Serialize)]
struct Restored {
    dry_run: bool,
    as_of_ms: Option<i64>,
    versions: Vec<RestoredVersion>,
    /// The versions that the registry had already.
    present: usize,
    /// The subjects that get their config back.
    configs: Vec<String>,
    changed: BTreeSet<String>,
    lost: BTreeSet<String>,
}

#[derive(Serialize)]
struct RestoredVersion {
    subject: String,
    version: i32,
    id: i32,
    /// It was soft-deleted then, and is so again.
    deleted: bool,
}

pub(super) fn run(arguments: &RestoreArguments) -> Result<(), Failure> {
    let &RestoreArguments { as_of: as_of_ms, skip_damaged, dry_run, ref client, .. } = arguments;
    let mut registry = Registry::new(&arguments.registry, Some(&client.bootstrap))?;
    let task = Task::Subjects(arguments.subjects.clone());
    let order = Order { dry_run, skip_damaged, as_of_ms, task, ..Order::default() };
    let SubjectsFound { export, lost } = follow(&mut connect(&client.bootstrap)?, order)?;
    let mut wanted: Snapshot = serde_json::from_value(export).map_err(|why| {
        Failure::Declined(format!("the schemas cannot be read: {why}; use the brokers' `corelog`"))
    })?;
    let known = Snapshot::read(&mut registry, wanted.scopes())?;
    let refuse = |why: String| Failure::Declined(format!("nothing was restored: {why}"));
    check_free(&wanted, &known).map_err(refuse)?;
    let mut changed = keep_present(&mut wanted, &known);
    let plan = plan(&wanted, &known).map_err(refuse)?;
    if !dry_run {
        apply(&mut registry, &plan, "command")?;
    }
    if plan.imports.is_empty() && as_of_ms.is_none() {
        changed.insert("no subject is deleted; for a deleted version, pass --as-of".to_owned());
    }
    let versions = plan.imports.iter().map(|it| RestoredVersion {
        subject: it.subject.clone(),
        version: it.version,
        id: it.id,
        deleted: it.deleted,
    });
    let restored = Restored {
        dry_run,
        as_of_ms,
        versions: versions.collect(),
        present: wanted.versions.len() - plan.imports.len(),
        configs: plan.configs.iter().map(|(subject, _)| (*subject).to_owned()).collect(),
        changed,
        lost,
    };
    print(client.output, &restored)
}

/// No version may have got another schema since, and no id.
fn check_free(wanted: &Snapshot, known: &Snapshot) -> Result<(), String> {
    let (old, now) = (places(wanted), places(known));
    let holders = BTreeMap::from_iter(now.values().map(|it| ((context(&it.subject), it.id), *it)));
    for (place, version) in &old {
        let id = version.id;
        if let Some(other) = now.get(place).filter(|it| it.id != id) {
            return Err(format!(
                "{version} had the id {id}, and is now another schema, with the id {}; delete that \
                 version permanently first",
                other.id
            ));
        }
        let holder = holders.get(&(context(&version.subject), id));
        if let Some(holder) = holder.filter(|it| !is_same((*version, &old), (**it, &now))) {
            return Err(format!(
                "the id {id} of {version} now belongs to another schema, {holder}; delete that \
                 version permanently first, unless records use it"
            ));
        }
    }
    Ok(())
}

/// A restore deletes no version, and replaces no config. Returns the notes about that.
fn keep_present(wanted: &mut Snapshot, known: &Snapshot) -> BTreeSet<String> {
    let (now, mut notes) = (places(known), BTreeSet::new());
    for version in &mut wanted.versions {
        let present = now.get(&(version.subject.as_str(), version.version));
        // Nothing tells whether a user has brought it back, or an interrupted restore.
        if version.deleted && present.is_some_and(|it| !it.deleted) {
            version.deleted = false;
            notes.insert(format!(
                "{version} was soft-deleted then, and stays live; if an interrupted restore has \
                 left it so, use `corelog schema delete`"
            ));
        }
        if known.modes.get(&version.subject).is_some_and(|mode| mode == IMPORT) {
            notes.insert(format!("`{}` leaves the mode {IMPORT}", version.subject));
        }
    }
    wanted.configs.retain(|subject, config| {
        let Some(own) = known.configs.get(subject) else { return true };
        if config.iter().any(|(name, value)| own.get(name) != Some(value)) {
            notes.insert(format!("`{subject}` keeps its present config, which differs"));
        }
        false
    });
    notes
}

impl fmt::Display for Restored {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.versions.is_empty() {
            let mut rows = vec![["subject", "version", "id", "state"].map(str::to_owned).to_vec()];
            rows.extend(self.versions.iter().map(|one| {
                let state = if one.deleted { "soft-deleted" } else { "live" }.to_owned();
                vec![one.subject.clone(), one.version.to_string(), one.id.to_string(), state]
            }));
            write!(f, "{}\n\n", Table(rows))?;
        }
        write!(
            f,
            "{} {} ({} present already) and {}",
            if self.dry_run { "would restore" } else { "restored" },
            counted(self.versions.len(), "version"),
            self.present,
            counted(self.configs.len(), "config"),
        )?;
        self.changed.iter().try_for_each(|line| write!(f, "\nnote: {}", Escaped(line)))?;
        self.lost.iter().try_for_each(|line| write!(f, "\nlost: {}", Escaped(line)))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::schema::plan::tests::snapshot;

    #[test]
    fn a_version_or_an_id_in_other_use_is_refused() {
        for (wanted, known, expected) in [
            ("a:1", "", ""),
            ("a:1", "a:1! b:2", ""),
            ("a:1", "a:2", "had the id 1, and is now another schema, with the id 2"),
            ("a:1", "b:1!", "now belongs to another schema, version 1 of `b`"),
        ] {
            let why = check_free(&snapshot(wanted), &snapshot(known)).err().unwrap_or_default();
            assert!(why.contains(expected) && why.is_empty() == expected.is_empty(), "{why}");
        }
    }

    #[test]
    fn what_is_live_now_stays() {
        for (known, is_deleted, notes) in [
            ("", true, &[][..]),
            ("a:1!", true, &[]),
            ("a:1", false, &["stays live"]),
            ("a:1 a=IMPORT", false, &["leaves the mode IMPORT", "stays live"]),
        ] {
            let mut wanted = snapshot("a:1!");
            let found = keep_present(&mut wanted, &snapshot(known));
            assert_eq!((wanted.versions[0].deleted, found.len()), (is_deleted, notes.len()));
            assert!(found.iter().zip(notes).all(|(note, words)| note.contains(words)), "{found:?}");
        }
    }

    #[test]
    fn a_present_config_stays() {
        let (mut wanted, mut known) = (snapshot("a:1 b:2"), snapshot("a:1"));
        let level = |name| json!({"compatibilityLevel": name}).as_object().cloned().expect("a map");
        wanted.configs.extend(["a", "b"].map(|subject| (subject.to_owned(), level("FULL"))));
        known.configs.insert("a".to_owned(), level("NONE"));
        assert_eq!(keep_present(&mut wanted, &known).len(), 1);
        assert_eq!(Vec::from_iter(wanted.configs.keys()), ["b"]);
    }
}
