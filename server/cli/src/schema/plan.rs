//! Decides what an import changes, from the export and from what the registry has.
//!
//! A plan needs no memory of an earlier run: after an interruption, the next plan has the rest.

use std::collections::{BTreeMap, BTreeSet};

use super::snapshot::{Config, GLOBAL, Snapshot};
use crate::failure::Failure;
use crate::registry::{Version, avro, context};

pub(super) const IMPORT: &str = "IMPORT";

/// The subject that holds a context's highest id for a moment.
const PLACEHOLDER: &str = "__corelog_highest_id";

/// The changes, in their order.
#[derive(Debug, Default)]
pub(super) struct Plan<'a> {
    /// The placeholders that an interrupted import has left.
    pub(super) leftovers: BTreeSet<&'a str>,
    /// Each is imported and deleted permanently, so that new schemas get higher ids.
    pub(super) placeholders: Vec<Version>,
    /// The subjects that are in IMPORT mode meanwhile, with their own modes from before.
    pub(super) opened: BTreeMap<&'a str, Option<&'a str>>,
    /// Each version after those that it refers to.
    pub(super) imports: Vec<&'a Version>,
    /// Each version before those that it refers to.
    pub(super) deletes: Vec<&'a Version>,
    pub(super) configs: Vec<(&'a str, &'a Config)>,
    /// `None` removes a scope's own mode.
    pub(super) modes: Vec<(&'a str, Option<&'a str>)>,
}

pub(super) type Places<'a> = BTreeMap<(&'a str, i32), &'a Version>;

pub(super) fn places(snapshot: &Snapshot) -> Places<'_> {
    snapshot.versions.iter().map(|it| ((it.subject.as_str(), it.version), it)).collect()
}

/// The error says why nothing may be changed.
pub(super) fn plan<'a>(wanted: &'a Snapshot, known: &'a Snapshot) -> Result<Plan<'a>, String> {
    let (new, old) = (places(wanted), places(known));
    check_ids(wanted, &new, &old)?;
    let mut plan = Plan { placeholders: placeholders(wanted, known)?, ..Plan::default() };
    plan.leftovers = known.subjects();
    plan.leftovers.retain(|subject| subject.strip_prefix(context(subject)) == Some(PLACEHOLDER));
    for version in by_references(&new, &old)? {
        let subject = version.subject.as_str();
        let present = old.get(&(subject, version.version));
        let imports = present.is_none_or(|it| it.deleted && !version.deleted);
        let deletes = version.deleted && present.is_none_or(|it| !it.deleted);
        plan.imports.extend(imports.then_some(version));
        plan.deletes.extend(deletes.then_some(version));
        if imports || deletes {
            check_writable(known, subject)?;
            plan.opened.insert(subject, own_mode(known, subject).filter(|mode| *mode != IMPORT));
        }
    }
    plan.deletes.reverse();
    let has = |scope: &str, config: &Config| {
        let old = known.configs.get(scope);
        old.is_some_and(|old| config.iter().all(|(name, value)| old.get(name) == Some(value)))
    };
    // What the registry shows as its own settings may come from the global context.
    let inherits = wanted.configs.get(GLOBAL).is_some_and(|config| !has(GLOBAL, config));
    for (scope, config) in &wanted.configs {
        if !has(scope, config) || (scope.is_empty() && inherits) {
            if !plan.opened.contains_key(scope.as_str()) {
                check_writable(known, scope)?;
            }
            plan.configs.push((scope, config));
        }
    }
    plan.modes = last_modes(wanted, known, &plan.opened);
    Ok(plan)
}

/// A version for each context whose highest id neither the file's versions nor the registry reach.
fn placeholders(wanted: &Snapshot, known: &Snapshot) -> Result<Vec<Version>, String> {
    let mut missing = wanted.highest_ids.clone();
    let versions = wanted.versions.iter().chain(&known.versions);
    let reached = known.highest_ids.iter().map(|(scope, id)| (scope.as_str(), *id));
    for (scope, id) in reached.chain(versions.map(|it| (context(&it.subject), it.id))) {
        if missing.get(scope).is_some_and(|highest| *highest <= id) {
            missing.remove(scope);
        }
    }
    let placeholder = |(scope, id): (String, i32)| {
        let subject = scope + PLACEHOLDER;
        check_writable(known, &subject)?;
        let schema = format!(r#"{{"type":"fixed","name":"HighestId{id}","size":1}}"#);
        Ok(Version { subject, version: 1, id, schema_type: avro(), schema, ..Version::default() })
    };
    missing.into_iter().map(placeholder).collect()
}

fn own_mode<'a>(snapshot: &'a Snapshot, scope: &str) -> Option<&'a str> {
    snapshot.modes.get(scope).map(String::as_str)
}

/// A subject that the export gives no mode keeps its own, unless that is IMPORT.
fn last_modes<'a>(
    wanted: &'a Snapshot,
    known: &'a Snapshot,
    opened: &BTreeMap<&str, Option<&str>>,
) -> Vec<(&'a str, Option<&'a str>)> {
    let mut scopes = wanted.subjects();
    scopes.extend(wanted.modes.keys().map(String::as_str));
    let inherits = own_mode(wanted, GLOBAL).is_some_and(|it| Some(it) != own_mode(known, GLOBAL));
    let change = |scope: &'a str| {
        let old = own_mode(known, scope);
        let last = own_mode(wanted, scope).or(old.filter(|mode| *mode != IMPORT));
        let is_due = last != old || opened.contains_key(scope) || (scope.is_empty() && inherits);
        is_due.then_some((scope, last))
    };
    let mut modes = Vec::from_iter(scopes.into_iter().filter_map(change));
    // The registry's own mode is the last change.
    modes.reverse();
    modes
}

fn check_writable(known: &Snapshot, scope: &str) -> Result<(), String> {
    let overriding = ["", GLOBAL].into_iter().filter_map(|scope| own_mode(known, scope));
    let overriding = overriding.filter(|mode| *mode == "READONLY_OVERRIDE");
    let inherited = [scope, context(scope), GLOBAL].into_iter();
    let mode = overriding.chain(inherited.filter_map(|scope| own_mode(known, scope))).next();
    match mode {
        None | Some("READWRITE" | IMPORT) => Ok(()),
        Some(mode) => Err(format!(
            "{} is in the mode {mode}; change that with `corelog schema mode`",
            if scope.is_empty() { "the registry".to_owned() } else { format!("`{scope}`") }
        )),
    }
}

/// No version may get another id, and no id another schema.
fn check_ids(wanted: &Snapshot, new: &Places<'_>, old: &Places<'_>) -> Result<(), String> {
    let holders = old.values().map(|it| ((context(&it.subject), it.id), *it));
    let holders = BTreeMap::from_iter(holders);
    let mut conflicts = Vec::new();
    for version in &wanted.versions {
        let (subject, id) = (version.subject.as_str(), version.id);
        if subject.is_empty() || version.version <= 0 || id < 0 {
            return Err(format!("in the file, {version} has no subject, version or id"));
        }
        if new[&(subject, version.version)] != version {
            return Err(format!("the file has {version} twice"));
        }
        if let Some(present) = old.get(&(subject, version.version)).filter(|it| it.id != id) {
            conflicts.push(format!("{version} has id {} there, and {id} in the file", present.id));
        } else if let Some(holder) = holders.get(&(context(subject), id))
            && !is_same((version, new), (holder, old))
        {
            conflicts.push(format!("id {id}, of {version}, is another schema there: {holder}"));
        }
    }
    match conflicts.first() {
        None => Ok(()),
        Some(first) => Err(format!(
            "the registry conflicts with {} of the file's versions: {first}; import into an empty \
             registry, or delete those versions permanently",
            conflicts.len()
        )),
    }
}

/// A registry may store an imported schema in its own spelling.
pub(super) fn is_same(one: (&Version, &Places<'_>), other: (&Version, &Places<'_>)) -> bool {
    let identity = |(version, places): (&Version, &Places<'_>)| {
        let find = |subject: &str, number| {
            let found = places.get(&(subject, number)).map(|it| Version::clone(it));
            found.ok_or_else(|| Failure::BadSchema(subject.to_owned()))
        };
        version.parse(find).ok().map(|schema| schema.identity())
    };
    one.0.schema_type == other.0.schema_type
        && BTreeSet::from_iter(one.0.targets()) == BTreeSet::from_iter(other.0.targets())
        && (one.0.schema == other.0.schema
            || identity(one).is_some_and(|text| identity(other) == Some(text)))
}

/// The versions of `new`, each after those that it refers to.
fn by_references<'a>(new: &Places<'a>, old: &Places<'_>) -> Result<Vec<&'a Version>, String> {
    let place = |version: &'a Version| (version.subject.as_str(), version.version);
    let (mut ordered, mut is_done) = (Vec::new(), BTreeMap::new());
    let mut open = Vec::from_iter(new.values().rev().map(|version| (*version, false)));
    while let Some((version, is_leaving)) = open.pop() {
        match (is_leaving, is_done.get(&place(version))) {
            (true, _) => ordered.push(version),
            (false, Some(true)) => continue,
            (false, Some(false)) => return Err(format!("{version} refers to itself")),
            (false, None) => {
                open.push((version, true));
                for (subject, number) in version.targets() {
                    let key = (subject.as_str(), number);
                    open.extend(new.get(&key).map(|target| (*target, false)));
                    if !new.contains_key(&key) && !old.contains_key(&key) {
                        return Err(format!(
                            "{version} refers to version {number} of `{subject}`, which neither \
                             the file nor the registry has; export as a user who sees all subjects"
                        ));
                    }
                }
            }
        }
        is_done.insert(place(version), is_leaving);
    }
    Ok(ordered)
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::registry::Reference;

    /// Words like `a:7`, `a:7>b` with a reference, `a:7!` if deleted, `a=MODE`, and `^9` for the
    /// highest id.
    pub(in crate::schema) fn snapshot(words: &str) -> Snapshot {
        let mut snapshot = Snapshot::default();
        for word in words.split_whitespace() {
            if let Some(id) = word.strip_prefix('^') {
                snapshot.highest_ids.insert(String::new(), id.parse().expect(word));
                continue;
            }
            if let Some((scope, mode)) = word.split_once('=') {
                snapshot.modes.insert(scope.to_owned(), mode.to_owned());
                continue;
            }
            let mut parts = word.trim_end_matches('!').split([':', '>']).map(str::to_owned);
            let (subject, id) = (parts.next().expect(word), parts.next().expect(word));
            let reference = |subject| Reference { name: String::new(), subject, version: 1 };
            snapshot.versions.push(Version {
                schema: subject.clone(),
                subject,
                version: 1,
                id: id.parse().expect(word),
                references: parts.map(reference).collect(),
                deleted: word.ends_with('!'),
                ..Version::default()
            });
        }
        snapshot
    }

    fn outline(wanted: &str, known: &str) -> String {
        let (wanted, known) = (snapshot(wanted), snapshot(known));
        let words = |plan: Plan<'_>| {
            let imports = plan.imports.iter().map(|it| format!("+{}", it.subject));
            let deletes = plan.deletes.iter().map(|it| format!("-{}", it.subject));
            let modes = plan.modes.iter().map(|(at, it)| format!("{at}={}", it.unwrap_or("")));
            let leftovers = plan.leftovers.iter().map(|subject| format!("-{subject}"));
            let first = leftovers.chain(plan.placeholders.iter().map(|it| format!("^{}", it.id)));
            Vec::from_iter(first.chain(imports).chain(deletes).chain(modes)).join(" ")
        };
        plan(&wanted, &known).map_or_else(|why| why, words)
    }

    #[test]
    fn a_plan_has_only_what_is_missing() {
        for (wanted, known, expected) in [
            ("a:2>b! b:1! =READONLY", "=READWRITE", "+b +a -a -b b= a= =READONLY"),
            ("a:1>b>c b:2>c c:3", "", "+c +b +a c= b= a="),
            ("a:1 b:2", "a:1 a=IMPORT b=IMPORT", "+b b= a="),
            ("a:1 =READONLY", "a:1 =READONLY", ""),
            ("a:1", "a=READWRITE =READONLY", "+a a=READWRITE"),
            ("a:1 b:2!", "a:1! b:2", "+a -b b= a="),
            ("a:2>b", "b:1", "+a a="),
            ("a:1 ^3", "^2", "^3 +a a="),
            ("a:3 ^3", "", "+a a="),
            ("^3", "^3", ""),
            ("^3", "__corelog_highest_id:3", "-__corelog_highest_id"),
        ] {
            assert_eq!(outline(wanted, known), expected, "{wanted} into {known}");
        }
    }

    #[test]
    fn a_conflict_is_found_before_any_change() {
        for (wanted, known, expected) in [
            ("a:1", "a:2", "has id 2 there, and 1 in the file"),
            ("a:1", "b:1!", "is another schema there: version 1 of `b`"),
            ("a:1", "=READONLY", "`a` is in the mode READONLY"),
            ("a:1", "a=READWRITE =READONLY_OVERRIDE", "in the mode READONLY_OVERRIDE"),
            ("^3", "=READONLY", "is in the mode READONLY"),
            ("a:1>b", "", "neither the file nor the registry has"),
            ("a:1>b b:2>a", "", "refers to itself"),
            ("a:1 a:2", "", "twice"),
        ] {
            let outline = outline(wanted, known);
            assert!(outline.contains(expected), "{wanted} into {known}: {outline}");
        }
    }
}
