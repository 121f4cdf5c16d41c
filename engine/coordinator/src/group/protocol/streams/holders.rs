//! Counts the members that hold each task, so that a reconciliation need not visit the group.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::group::record::streams::CurrentTasks;
use crate::group::tasks::{Role, Task, by_subtopology, roles};

/// No topic has this many partitions, so a damaged record cannot size the table.
const PARTITIONS: usize = 1 << 20;

/// For each subtopology, the number of holders by partition.
#[derive(Clone, Debug, Default)]
pub(super) struct Holders(BTreeMap<Arc<str>, Vec<u32>>);

impl Holders {
    pub(super) fn of(&self, task: &Task) -> u32 {
        let counts = self.0.get(&task.subtopology);
        counts.and_then(|counts| counts.get(index(task.partition)?)).copied().unwrap_or(0)
    }

    pub(super) fn total(&self) -> usize {
        self.0.values().flatten().map(|count| *count as usize).sum()
    }

    pub(super) fn add<'a>(&mut self, tasks: impl Iterator<Item = &'a Task>) {
        self.update(tasks, |count| *count += 1);
    }

    /// Takes back an [`add`](Self::add).
    pub(super) fn remove<'a>(&mut self, tasks: impl Iterator<Item = &'a Task>) {
        self.update(tasks, |count| *count = count.checked_sub(1).expect("a counted task"));
    }

    fn update<'a>(&mut self, tasks: impl Iterator<Item = &'a Task>, change: impl Fn(&mut u32)) {
        for (subtopology, partitions) in by_subtopology(tasks) {
            let counts = self.0.entry(subtopology).or_default();
            for at in partitions.into_iter().filter_map(index) {
                counts.resize(counts.len().max(at + 1), 0);
                change(&mut counts[at]);
            }
        }
    }
}

fn index(partition: i32) -> Option<usize> {
    usize::try_from(partition).ok().filter(|at| *at < PARTITIONS)
}

/// The tasks that a member may still run, in any role.
pub(super) fn held(current: &CurrentTasks) -> impl Iterator<Item = (&Task, Role)> {
    roles(&current.assigned).chain(roles(&current.revoking))
}

/// The tasks that a member may still process.
pub(super) fn active(current: &CurrentTasks) -> impl Iterator<Item = &Task> {
    held(current).filter(|(_, role)| *role == Role::Active).map(|(task, _)| task)
}
