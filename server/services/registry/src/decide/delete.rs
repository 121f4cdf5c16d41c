//! Deletes versions, subjects and contexts. A soft delete hides a version from its subject; a
//! permanent delete, which must follow a soft one, removes the version.

use super::{Decision, describe, writable_mode};
use crate::error::{self, Code, Result};
use crate::record::{Key, Raw, Record};
use crate::state::{Entry, State};
use crate::subject;

/// The response is the version's number. Without a `number` the version is the latest.
pub(crate) fn version(
    state: &State,
    subject: &str,
    number: Option<i32>,
    is_permanent: bool,
) -> Result<Decision<i32>> {
    let entry = state.version(subject, number, true);
    let entry = entry.ok_or_else(|| state.miss(subject, true, error::no_version(number)))?;
    let number = entry.version.number;
    if entry.version.is_deleted && !is_permanent {
        return Code::VersionSoftDeleted.refuse(format!(
            "Version {number} of '{subject}' is already soft-deleted. Add permanent=true to remove \
             the version."
        ));
    }
    writable_mode(state, subject)?;
    check_unreferenced(state, &entry, |other| is_permanent || !other.version.is_deleted)?;
    if !is_permanent {
        let (id, definition) = (entry.version.id, entry.version.definition);
        let subject = subject.to_owned();
        let record = Record::Schema { subject, version: number, id, is_deleted: true, definition };
        return Ok(Decision::atomic(vec![record.into_raw()], number));
    }
    if !entry.version.is_deleted {
        return Code::VersionNotSoftDeleted.refuse(format!(
            "Version {number} of '{subject}' must be soft-deleted before a permanent delete."
        ));
    }
    let mut records = purge(state, &[entry]);
    if state.subject(subject).is_some_and(|known| known.versions.len() == 1) {
        records.extend(forget_settings(state, subject));
    }
    Ok(Decision::atomic(records, number))
}

/// The response is the numbers of the deleted versions.
pub(crate) fn subject(state: &State, name: &str, is_permanent: bool) -> Result<Decision<Vec<i32>>> {
    let versions = &state.subject(name).ok_or_else(|| error::no_subject(name))?.versions;
    let is_live = state.has_subject(name, false);
    if !is_live && !is_permanent {
        return Code::SubjectSoftDeleted.refuse(format!(
            "Subject '{name}' is already soft-deleted. Add permanent=true to remove the subject."
        ));
    }
    writable_mode(state, name)?;
    let doomed = versions.iter().filter(|version| is_permanent || !version.is_deleted);
    let doomed = doomed.map(|version| Entry { subject: name.into(), version: version.clone() });
    let doomed = Vec::from_iter(doomed);
    for entry in &doomed {
        check_unreferenced(state, entry, |other| {
            *other.subject != *name && (is_permanent || !other.version.is_deleted)
        })?;
    }
    let numbers = doomed.iter().map(|entry| entry.version.number).collect();
    if !is_permanent {
        // Deleted versions count too: compaction drops the record of an earlier delete.
        let last = versions.last().expect("a subject has a version").number;
        let record = Record::DeleteSubject(name.to_owned(), last);
        return Ok(Decision::atomic(vec![record.into_raw()], numbers));
    }
    if is_live {
        let why = format!("Subject '{name}' must be soft-deleted before a permanent delete.");
        return Code::SubjectNotSoftDeleted.refuse(why);
    }
    // The settings go first: once the last version is gone, the request cannot be repeated.
    let mut records = forget_settings(state, name);
    records.extend(purge(state, &doomed));
    Ok(Decision::divisible(records, numbers))
}

pub(crate) fn context(state: &State, context: &str) -> Result<Decision<()>> {
    let scope = subject::join(context, "");
    if state.subjects_from(&scope).next().is_some() {
        return Code::ContextNotEmpty.refuse(format!(
            "The context '{context}' is not empty. Delete its subjects permanently first."
        ));
    }
    let records = match state.is_declared(context) {
        true => state.tombstones(&Key::Context(context.to_owned())),
        false => Vec::new(),
    };
    Ok(Decision::atomic(records, ()))
}

/// The referrers are not named: the caller may have no right to see them.
fn check_unreferenced(state: &State, entry: &Entry, counts: impl Fn(&Entry) -> bool) -> Result<()> {
    if !state.referrers(entry).any(|other| counts(&other)) {
        return Ok(());
    }
    Code::Referenced.refuse(format!(
        "Other schemas have references to version {} of {}. Delete those first; the version's \
         route 'referencedby' lists their ids.",
        entry.version.number,
        describe(&entry.subject)
    ))
}

/// The records that remove versions for good, the last version first.
fn purge(state: &State, entries: &[Entry]) -> Vec<Raw> {
    let keys =
        entries.iter().rev().map(|at| Key::Schema(at.subject.to_string(), at.version.number));
    let highest = (!entries.is_empty()).then(|| Record::HighestIds(state.highest_ids()).into_raw());
    highest.into_iter().chain(keys.flat_map(|key| state.tombstones(&key))).collect()
}

fn forget_settings(state: &State, subject: &str) -> Vec<Raw> {
    let config = state.config(subject).map(|_| Key::Config(subject.to_owned()));
    let mode = state.modes().get(subject).map(|_| Key::Mode(subject.to_owned()));
    config.iter().chain(&mode).flat_map(|key| state.tombstones(key)).collect()
}
