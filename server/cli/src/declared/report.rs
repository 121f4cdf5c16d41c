//! The difference between a file and a cluster, and the records that it would cost.

use std::fmt;

use corelog_client::blocking::Setting;
use serde::Serialize;

use super::model::{Id, Kind};
use super::plan::Plan;
use super::step::{Action, Step};
use super::values::readable;
use crate::client::{Changes, Cluster, Resource};
use crate::escape::Escaped;
use crate::failure::Failure;
use crate::holding::{self, Targets};
use crate::output::counted;
use crate::stakes::{self, Stakes};

/// The most steps whose records are counted, which takes several requests for each.
const COUNTED: usize = 50;
/// The most things that a note names.
const NAMED: usize = 5;

#[derive(Debug, Serialize)]
pub(super) struct Report {
    pub(super) dry_run: bool,
    changes: Vec<Row>,
    notes: Vec<String>,
    /// What may differ from the file, and stays all the same.
    kept: Vec<String>,
    /// Only in a dry run, and before a question.
    losses: Vec<Stakes>,
    /// Further changes that may delete records.
    uncounted: usize,
}

#[derive(Debug, Serialize)]
struct Row {
    action: &'static str,
    kind: Kind,
    /// Of a topic or a group.
    name: Option<String>,
    /// In words.
    resource: String,
    line: Option<usize>,
    values: Vec<Difference>,
}

/// Null is not set.
#[derive(Debug, Serialize)]
struct Difference {
    name: String,
    old: Option<String>,
    new: Option<String>,
}

impl Row {
    fn new(step: &Step) -> Row {
        let number = |name: &str, old: Option<i32>, new: Option<i32>| {
            let (old, new) = (old.map(|it| it.to_string()), Some(new?.to_string()));
            Some(Difference { name: name.to_owned(), old, new })
        };
        let (action, layout) = match step.action {
            Action::Create { partitions, replication_factor } => {
                let factor = number("replication_factor", None, replication_factor.map(i32::from));
                ("create", [number("partitions", None, partitions), factor])
            }
            Action::Grow { from, to } => {
                ("alter", [number("partitions", Some(from), Some(to)), None])
            }
            Action::Alter => ("alter", [None, None]),
            Action::Delete { .. } => ("delete", [None, None]),
        };
        let kind = step.id.kind();
        let values = step.changes.iter().map(|change| {
            let [old, new] = [&change.old, &change.new]
                .map(|value| value.as_ref().map(|text| readable(kind, &change.name, text)));
            Difference { name: change.name.clone(), old, new }
        });
        Row {
            action,
            kind,
            name: Some(step.id.name().to_owned()).filter(|name| !name.is_empty()),
            resource: step.id.to_string(),
            line: step.line,
            values: layout.into_iter().flatten().chain(values).collect(),
        }
    }
}

/// `a, b and 3 more`
pub(super) fn some_of(things: &[String]) -> String {
    match things.split_at_checked(NAMED) {
        Some((first, more @ [_, ..])) => format!("{} and {} more", first.join(", "), more.len()),
        _ => things.join(", "),
    }
}

fn may_lose_records(step: &Step) -> bool {
    step.changes_retention()
        || matches!((&step.id, step.action), (Id::Topic(_), Action::Delete { .. }))
}

fn stakes_of(
    cluster: &mut Cluster,
    step: &Step,
    targets: &Targets,
) -> Result<Option<Stakes>, Failure> {
    let name = step.id.name();
    let resource =
        if step.id == Id::Brokers { Resource::all_brokers() } else { Resource::topic(name) };
    if matches!(step.action, Action::Delete { .. }) {
        let (topic, configs) = (cluster.topic(name)?, cluster.configs(&resource)?);
        return Ok(Some(Stakes::of_deletion(cluster, &topic, &configs, targets)));
    }
    let mut changes = Changes { set: Vec::new(), unset: Vec::new() };
    for change in &step.changes {
        match change.new.clone() {
            Some(value) => changes.set.push(Setting { name: change.name.clone(), value }),
            None => changes.unset.push(change.name.clone()),
        }
    }
    stakes::of_change(cluster, &resource, &changes)
}

impl Report {
    pub(super) fn new(plan: &Plan, dry_run: bool) -> Report {
        let notes =
            plan.notes.iter().map(|(remark, things)| format!("{remark}: {}", some_of(things)));
        let changes = plan.steps.iter().map(Row::new).collect();
        let (notes, kept) = (notes.collect(), plan.kept());
        Report { dry_run, changes, notes, kept, losses: Vec::new(), uncounted: 0 }
    }

    /// Adds the records that these steps would delete. Deletions of topics are counted first.
    pub(super) fn count_losses(
        &mut self,
        cluster: &mut Cluster,
        steps: &[Step],
    ) -> Result<(), Failure> {
        let mut risky = Vec::from_iter(steps.iter().filter(|step| may_lose_records(step)));
        risky.sort_by_key(|step| step.action == Action::Alter);
        self.uncounted = risky.len().saturating_sub(COUNTED);
        let deletes = risky.iter().any(|step| step.action != Action::Alter);
        let targets = if deletes { holding::known_targets(cluster) } else { Targets::new() };
        for step in risky.into_iter().take(COUNTED) {
            self.losses.extend(stakes_of(cluster, step, &targets)?);
        }
        Ok(())
    }

    pub(super) fn has_losses(&self) -> bool {
        !self.losses.is_empty() || self.uncounted > 0
    }

    /// Whether records may be deleted, and not only sent or held back.
    pub(super) fn deletes_records(&self) -> bool {
        self.losses.iter().any(Stakes::deletes) || self.uncounted > 0
    }

    /// The changes, the notes and the losses, each followed by an empty line.
    pub(super) fn details(&self) -> String {
        let mut parts = vec![Vec::from_iter(self.changes.iter().map(Row::to_string)).join("\n")];
        let notes = self.notes.iter().map(|note| format!("note: {}", Escaped(note)));
        parts.push(Vec::from_iter(notes).join("\n"));
        parts.extend(self.losses.iter().map(Stakes::to_string));
        parts.extend((self.uncounted > 0).then(|| {
            let changes = counted(self.uncounted, "further change");
            format!("{changes} may delete records too, which were not counted.")
        }));
        parts.into_iter().filter(|part| !part.is_empty()).map(|part| part + "\n\n").collect()
    }

    pub(super) fn summary(&self) -> String {
        let count = |action| self.changes.iter().filter(|row| row.action == action).count();
        let [create, alter, delete] = ["create", "alter", "delete"].map(count);
        match self.dry_run {
            _ if self.changes.is_empty() && !self.kept.is_empty() => {
                format!(
                    "nothing to change; kept despite the file: {}",
                    Escaped(some_of(&self.kept))
                )
            }
            _ if self.changes.is_empty() => "the cluster matches the file".to_owned(),
            true => format!("{create} to create, {alter} to alter, {delete} to delete (--dry-run)"),
            false => format!("{create} created, {alter} altered, {delete} deleted"),
        }
    }
}

impl fmt::Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sign = match self.action {
            "create" => '+',
            "delete" => '-',
            _ => '~',
        };
        write!(f, "{sign} {}", self.resource)?;
        self.values.iter().try_for_each(|Difference { name, old, new }| {
            let line = match (old, new) {
                (Some(old), Some(new)) => format!("~ {name} = {old} -> {new}"),
                (Some(old), None) => format!("- {name} = {old}"),
                (None, new) => format!("+ {name} = {}", new.as_deref().unwrap_or_default()),
            };
            write!(f, "\n    {}", Escaped(line))
        })
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.details(), self.summary())
    }
}
