//! Decides on the steps that make a cluster match a file. It has no I/O.

use std::collections::{BTreeMap, BTreeSet};

use corelog_client::shell;
use corelog_config::group::DEAD_LETTER_TOPIC;
use corelog_config::keeping;
use corelog_core::acl::Permission;
use corelog_core::metadata::protection::PROTECTION;
use corelog_core::mirror;
use corelog_core::schedule::TARGET;
use corelog_core::share::settings::DEAD_LETTER_TOPIC_CONFIG;

use super::model::{Actual, Entry, Found, Gap, Id, Kind, Layout, Problem};
use super::parse::{END, Wanted};
use super::scope::Scope;
use super::step::{Action, Change, Phase, Step};
use super::values::{exclusion, is_internal, is_same};
use crate::config::set::unknown_names;

const UNNAMED: &str = "not in the file, and kept without --prune";
const PROTECTED: &str = "not in the file, but protected and therefore kept";
const STILL_PROTECTED: &str = "still protected, until the file sets deletion.protection to false";
const DEAD_LETTERS: &str = "not in the file, but kept while a group names it for dead letters";
const MAYBE_DEAD_LETTERS: &str = "not in the file, but kept, since it takes dead letters and only \
                                  --kind topics,groups without --prefix reads all groups";
const TARGETS: &str = "not in the file, but kept while a holding topic names it as its target";
const MIRRORED: &str = "left alone, since a mirror or a restore writes to them";
const HIDDEN: &str = "set already, and not compared, since the broker hides their values";
const LOCKOUT: &str = "removed last; without another such right, you cannot change ACLs afterwards";

/// What `--prune` may delete.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pruning<'a> {
    pub(super) scope: &'a Scope,
    /// Also all things of a kind.
    pub(super) allows_empty: bool,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Plan {
    /// In the order in which they are performed.
    pub(super) steps: Vec<Step>,
    /// If there is one, no step is performed.
    pub(super) problems: Vec<Problem>,
    /// For each remark, the things to which it applies.
    pub(super) notes: BTreeMap<&'static str, Vec<String>>,
}

pub(super) fn plan(wanted: &Wanted, actual: &Actual, pruning: Option<Pruning<'_>>) -> Plan {
    let mut plan = Plan::default();
    let mut blocked = BTreeMap::new();
    for (id, entry) in &wanted.entries {
        match actual.gaps.get(&id.kind()) {
            Some(Gap::Unsupported(why) | Gap::Unreadable(why)) => {
                let (line, _) = blocked.entry(id.kind()).or_insert((entry.line, why));
                *line = entry.line.min(*line);
            }
            _ => {
                let prunes = pruning.is_some_and(|pruning| pruning.scope.covers(id));
                plan.compare(id, entry, actual.found.get(id), prunes);
            }
        }
    }
    for (kind, (line, why)) in &blocked {
        let (words, name) = (kind.words(), kind.name());
        plan.fail(
            *line,
            format!("{words} cannot be applied: {why}; --skip {name} leaves them out"),
        );
    }
    if let Some(pruning) = pruning {
        plan.prune(wanted, actual, pruning.scope);
        plan.check_file(wanted, pruning);
        let gaps = actual.gaps.iter().filter(|(kind, _)| !blocked.contains_key(*kind));
        for (kind, gap) in gaps.filter(|(kind, _)| pruning.scope.has_kind(**kind)) {
            if let Gap::Unreadable(why) | Gap::Unlisted(why) = gap {
                let words = kind.words();
                plan.fail(None, format!("{words} cannot be pruned: {why}; narrow it with --kind"));
            }
        }
    }
    plan.steps.sort_by_key(Step::phase);
    plan.check_defaults();
    plan.check_acls(actual);
    plan
}

fn is_mirrored(found: &Found) -> bool {
    found.topic.is_some() && found.values.contains_key(mirror::NAME)
}

fn is_on(found: &Found, config: &str) -> bool {
    let value = found.values.get(config).and_then(Option::as_deref);
    value.is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
}

fn is_protected(found: &Found) -> bool {
    is_on(found, PROTECTION)
}

/// The topics that this config names, in the file and in the cluster.
fn named_by<'a>(config: &str, wanted: &'a Wanted, actual: &'a Actual) -> BTreeSet<&'a str> {
    let stated = wanted.entries.values().filter_map(|entry| entry.values.get(config));
    let found = actual.found.values().filter_map(|found| found.values.get(config)?.as_ref());
    stated.map(|stated| &stated.value).chain(found).map(|name| name.trim()).collect()
}

impl Plan {
    /// The things that may still differ from the file after all steps.
    pub(super) fn kept(&self) -> Vec<String> {
        let notes = self.notes.iter().filter(|(remark, _)| **remark != LOCKOUT);
        notes.flat_map(|(_, things)| things.iter().cloned()).collect()
    }

    fn fail(&mut self, line: impl Into<Option<usize>>, why: String) {
        self.problems.push(Problem::new(line, why));
    }

    fn note(&mut self, remark: &'static str, thing: impl ToString) {
        self.notes.entry(remark).or_default().push(thing.to_string());
    }

    fn compare(&mut self, id: &Id, entry: &Entry, found: Option<&Found>, prunes: bool) {
        let nothing = Found::default();
        if let Some(why) = found.and_then(|found| found.refusal.as_ref()) {
            return self.fail(entry.line, format!("the configs of {id} cannot be read: {why}"));
        } else if found.is_some_and(is_mirrored) {
            return self.note(MIRRORED, id);
        }
        if let Some(layout) = found.and_then(|found| found.topic) {
            self.compare_layout(id, entry, layout);
        }
        let mut changes = self.settings(id, entry, found.unwrap_or(&nothing));
        for change in unsettings(id, found.unwrap_or(&nothing)) {
            match change.name.as_str() {
                name if entry.values.contains_key(name) => {}
                PROTECTION if found.is_some_and(is_protected) => self.note(STILL_PROTECTED, id),
                _ if prunes => changes.push(change),
                name => self.note(UNNAMED, format!("`{name}` of {id}")),
            }
        }
        let is_new = found.is_none() && *id != Id::Brokers;
        let action = match is_new {
            true => Action::Create {
                partitions: entry.partitions.map(|stated| stated.value),
                replication_factor: entry.replication_factor.map(|stated| stated.value),
            },
            false => Action::Alter,
        };
        if !changes.is_empty() || is_new && matches!(id, Id::Topic(_) | Id::Acl(_)) {
            self.steps.push(Step { id: id.clone(), line: Some(entry.line), action, changes });
        }
    }

    fn compare_layout(&mut self, id: &Id, entry: &Entry, layout: Layout) {
        let (from, factor) = (layout.partitions, layout.replication_factor);
        match entry.partitions {
            Some(to) if to.value < from => {
                let why = format!("{id} has {from} partitions, and their number cannot be lowered");
                self.fail(to.line, why);
            }
            Some(to) if to.value > from => {
                let (line, action) = (Some(to.line), Action::Grow { from, to: to.value });
                self.steps.push(Step { id: id.clone(), line, action, changes: Vec::new() });
            }
            _ => {}
        }
        if let Some(other) = entry.replication_factor.filter(|stated| stated.value != factor) {
            let flag = format!("--replication-factor {}", other.value);
            let command = shell::command("topic alter", id.name(), &flag);
            let why = format!("{id} has the replication factor {factor}; first run `{command}`");
            self.fail(other.line, why);
        }
    }

    /// The values of an entry that the cluster lacks.
    fn settings(&mut self, id: &Id, entry: &Entry, found: &Found) -> Vec<Change> {
        let mut changes = Vec::new();
        for (name, stated) in &entry.values {
            let old = match found.values.get(name) {
                Some(None) => {
                    self.note(HIDDEN, format!("`{name}` of {id}"));
                    continue;
                }
                Some(Some(old)) if is_same(id.kind(), name, old, &stated.value) => continue,
                old => old.cloned().flatten(),
            };
            if *id == Id::Brokers
                && let Err(why) = unknown_names([name.as_str()].into_iter())
            {
                self.fail(stated.line, why);
            }
            let (new, line) = (Some(stated.value.clone()), Some(stated.line));
            changes.push(Change { name: name.clone(), old, new, line });
        }
        changes
    }

    /// Deletes what is in the scope, and not in the file.
    fn prune(&mut self, wanted: &Wanted, actual: &Actual, scope: &Scope) {
        let dead_letters = named_by(DEAD_LETTER_TOPIC, wanted, actual);
        let targets = named_by(TARGET, wanted, actual);
        // If a group of such a scope cannot be read, the whole plan is refused.
        let has_all_groups = scope.has_kind(Kind::Groups) && scope.prefixes.is_empty();
        for (id, found) in &actual.found {
            if wanted.entries.contains_key(id) || !scope.covers(id) || is_internal(id) {
                continue;
            }
            let layout = found.topic.unwrap_or_default();
            let changes = if found.topic.is_some() { Vec::new() } else { unsettings(id, found) };
            if let Some(why) = &found.refusal {
                self.fail(
                    None,
                    format!("{id} cannot be pruned, since its configs are unknown: {why}"),
                );
            } else if is_mirrored(found) {
                self.note(MIRRORED, id);
            } else if found.topic.is_some() && is_protected(found) {
                self.note(PROTECTED, id);
            } else if found.topic.is_some() && dead_letters.contains(id.name()) {
                self.note(DEAD_LETTERS, id);
            } else if found.topic.is_some() && targets.contains(id.name()) {
                self.note(TARGETS, id);
            } else if !has_all_groups && is_on(found, DEAD_LETTER_TOPIC_CONFIG) {
                self.note(MAYBE_DEAD_LETTERS, id);
            } else if layout.is_deletion_denied && actual.is_all_denied {
                self.fail(None, format!("{id} cannot be pruned without the right DELETE on it"));
            } else if !changes.is_empty() || matches!(id, Id::Topic(_) | Id::Acl(_)) {
                let deletion = Action::Delete { topic_id: layout.id };
                let action = if *id == Id::Brokers { Action::Alter } else { deletion };
                self.steps.push(Step { id: id.clone(), line: None, action, changes });
            }
        }
    }

    /// Refuses to prune by a file that may lack something by accident.
    fn check_file(&mut self, wanted: &Wanted, pruning: Pruning<'_>) {
        if wanted.entries.is_empty() {
            return self.fail(None, "the file has no entry, so --prune is refused".to_owned());
        }
        if !wanted.has_end {
            let why = "the file may be cut short, so --prune is refused";
            self.fail(None, format!("{why}; if it is whole, make `{END}` its last line"));
        }
        if let Some(line) = wanted.incomplete {
            let why = "the file is an incomplete export, so --prune is refused";
            self.fail(line, format!("{why}; add what is missing, and remove this entry"));
        }
        let unnamed = Vec::from_iter(self.steps.iter().filter(|step| step.line.is_none()));
        let is_exported = |id: &Id| wanted.scopes.iter().any(|scope| scope.value.covers(id));
        let mut problems = Vec::new();
        if let Some(scope) = wanted.scopes.first()
            && let Some(Step { id, .. }) = unnamed.iter().find(|step| !is_exported(&step.id))
        {
            let why = format!("--prune would delete {id}, which is outside the file's own scope");
            problems.push(Problem::new(scope.line, why + "; narrow --kind or --prefix"));
        }
        // Each prefix by itself, so that a wrong one is noticed beside a right one.
        let prefix_of = |id: &Id| {
            let alone =
                |prefix: &String| Scope { kinds: Vec::new(), prefixes: vec![prefix.clone()] };
            pruning.scope.prefixes.iter().find(|prefix| alone(prefix).covers(id))
        };
        let in_scope = wanted.entries.keys().filter(|id| pruning.scope.covers(id));
        let mut seen: BTreeSet<(Kind, _)> = in_scope.map(|id| (id.kind(), prefix_of(id))).collect();
        for Step { id, .. } in unnamed.iter().filter(|_| !pruning.allows_empty) {
            if seen.insert((id.kind(), prefix_of(id))) {
                let place = prefix_of(id).map(|it| format!(" with the prefix `{it}`"));
                let things = id.kind().words().to_owned() + &place.unwrap_or_default();
                let why = format!("the file has no {things}, so --prune would delete all of them");
                problems.push(Problem::new(None, why + "; narrow the scope, or add --allow-empty"));
            }
        }
        self.problems.extend(problems);
    }

    /// A topic's configs and the brokers' defaults cannot change at the same moment, and the state
    /// between them may keep less than both ends. So a run changes only one of the two. Each topic
    /// then reaches its final retention in one request, whose losses the present cluster shows.
    fn check_defaults(&mut self) {
        let changing = self.steps.iter().filter(|step| step.changes_retention());
        let (defaults, topics): (Vec<&Step>, Vec<&Step>) =
            changing.partition(|step| step.id == Id::Brokers);
        if defaults.is_empty() {
            return;
        }
        let all = keeping::INHERITED.join(", ");
        for Step { id, line, .. } in topics {
            let why = format!(
                "{id} could lose records, since both its own retention and the brokers' default \
                 change; state the final values of all of {all} in its entry, apply that with \
                 --skip brokers and then without, and only then remove those that it is to inherit"
            );
            self.problems.push(Problem::new(*line, why));
        }
    }

    /// No request only validates a change of ACLs.
    fn check_acls(&mut self, actual: &Actual) {
        let first = self.steps.iter().find(|step| step.id.kind() == Kind::Acls);
        if let Some(line) = first.map(|step| step.line).filter(|_| actual.is_alter_denied) {
            self.fail(line, "ACLs cannot be changed without the right ALTER on the cluster".into());
        }
        let is_removal = |step: &&Step| step.phase() == Phase::RemoveOnCluster;
        let denies = |step: &&Step| !step.removes() && step.decides_alter(Permission::Deny);
        if let Some(denial) = self.steps.iter().find(denies)
            && let Some(Step { id, .. }) = self.steps.iter().find(is_removal)
        {
            let why = format!(
                "this ACL may deny you the right to remove {id}; make these changes in two runs"
            );
            self.problems.push(Problem::new(denial.line, why));
        }
        let last = self.steps.iter().filter(is_removal);
        let last = last.filter(|step| step.decides_alter(Permission::Allow));
        for id in Vec::from_iter(last.map(|step| step.id.to_string())) {
            self.note(LOCKOUT, id);
        }
    }
}

/// The removal of each value that an export would have.
fn unsettings(id: &Id, found: &Found) -> Vec<Change> {
    let own = found.values.iter().filter(|(name, _)| exclusion(id.kind(), name).is_none());
    let unset = |(name, old): (&String, &Option<String>)| {
        Some(Change { name: name.clone(), old: Some(old.clone()?), new: None, line: None })
    };
    own.filter_map(unset).collect()
}
