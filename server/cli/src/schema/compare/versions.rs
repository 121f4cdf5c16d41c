//! Compares contexts, subjects and versions, and looks each version up as a producer would.

use std::collections::BTreeSet;

use super::report::Difference;
use super::{Side, ask};
use crate::failure::Failure;
use crate::progress;
use crate::registry::{Registry, Version, encoded};
use crate::schema::plan::{Places, is_same, places};

const COPY: &str = "if both registries read one topic, stop the writers and compare again as a \
    user who may describe all subjects; or else copy the schemas with `corelog schema export` and \
    `corelog schema import`";
const EXTRA: &str = "check that the old registry's user may see all subjects, and remove what is \
    unintended with `corelog schema delete`";
const CONFLICT: &str = "do not switch, since clients would get another schema: delete these \
    versions in the new registry with `corelog schema delete --permanent`, and import them again";
const LOOKUP: &str = "producers that send such a schema would fail or get another id: correct any \
    differences in its references and its config, or give those producers use.schema.id";
const CONTEXT: &str = "copy the context's subjects; if it has none, delete the context in the old \
    registry";

pub(super) fn compare(old: &mut Side, new: &mut Side) -> Result<Vec<Difference>, Failure> {
    let mut all = Vec::new();
    for context in old.contexts.difference(&new.contexts) {
        let problem = format!("only the old registry has the context `{context}`");
        all.push(Difference::new("missing_context", context, problem, CONTEXT));
    }
    all.extend(only_in(old, new, "old", ["missing_subject", "missing_version"], COPY));
    all.extend(only_in(new, old, "new", ["extra_subject", "extra_version"], EXTRA));
    let (there, here) = (places(&old.snapshot), places(&new.snapshot));
    for (index, (place, version)) in there.iter().enumerate() {
        progress::set(format_args!("looking up version {} of {}", index + 1, there.len()));
        let Some(twin) = here.get(place) else { continue };
        all.extend(match of_contents((version, &there), (twin, &here)) {
            None => of_lookup(&mut old.registry, &mut new.registry, version)?,
            difference => difference,
        });
    }
    Ok(all)
}

fn about(version: &Version, kind: &'static str, what: &str, remedy: &str) -> Difference {
    let difference = Difference::new(kind, &version.subject, format!("{version} {what}"), remedy);
    Difference { version: Some(version.version), ..difference }
}

fn only_in(
    one: &Side,
    other: &Side,
    name: &str,
    [of_subject, of_version]: [&'static str; 2],
    remedy: &str,
) -> Vec<Difference> {
    let (subjects, versions) = (other.snapshot.subjects(), places(&other.snapshot));
    let (what, mut all) = (format!("is only in the {name} registry"), Vec::new());
    for subject in one.snapshot.subjects().difference(&subjects) {
        all.push(Difference::new(of_subject, subject, format!("`{subject}` {what}"), remedy));
    }
    for (place, version) in places(&one.snapshot) {
        if subjects.contains(place.0) && !versions.contains_key(&place) {
            all.push(about(version, of_version, &what, remedy));
        }
    }
    all
}

/// The gravest difference between two versions with one subject and number.
fn of_contents(
    (old, there): (&Version, &Places<'_>),
    (new, here): (&Version, &Places<'_>),
) -> Option<Difference> {
    let references = |it: &Version| {
        BTreeSet::from_iter(it.references.iter().map(|one| one.name.clone()).zip(it.targets()))
    };
    let other = |part| format!("has {part} in the new registry");
    let (kind, what) = if old.id != new.id {
        ("id", format!("has id {} in the old registry, and {} in the new one", old.id, new.id))
    } else if references(old) != references(new) {
        ("references", other("other references"))
    } else if !is_same((old, there), (new, here)) {
        ("schema", other("another schema"))
    } else if (&old.metadata, &old.rule_set) != (&new.metadata, &new.rule_set) {
        ("metadata", other("other metadata or rules"))
    } else {
        let side = if old.deleted { "old" } else { "new" };
        let what = format!("is deleted only in the {side} registry");
        return (old.deleted != new.deleted).then(|| about(old, "deleted", &what, COPY));
    };
    Some(about(old, kind, &what, CONFLICT))
}

fn of_lookup(
    old: &mut Registry,
    new: &mut Registry,
    version: &Version,
) -> Result<Option<Difference>, Failure> {
    let path = format!("/subjects/{}?deleted={}", encoded(&version.subject), version.deleted);
    let look_up = |registry: &mut Registry| match registry.post(&path, &version.request()) {
        Err(Failure::RegistryRefused(it)) if matches!(it.status, 404 | 413 | 422) => Ok(Err(it)),
        other => other.map(|known: Version| Ok(known.id)),
    };
    let what = match ask(new, look_up)? {
        Ok(id) if id == version.id => return Ok(None),
        // A subject may have one schema twice, or in a spelling that no lookup ever found.
        here if ask(old, look_up)?.as_ref().ok() == here.as_ref().ok() => return Ok(None),
        Ok(id) => format!("has id {}, but a lookup in the new registry gives {id}", version.id),
        Err(why) => format!("is not found by its text in the new registry: {}", why.message),
    };
    Ok(Some(about(version, "lookup", &what, LOOKUP)))
}
