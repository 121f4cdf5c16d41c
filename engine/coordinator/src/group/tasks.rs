//! The tasks of streams groups (KIP-1071), and the topology that they come from.

use std::collections::{BTreeMap, btree_map};
use std::iter::Peekable;
use std::sync::Arc;

use crate::group::name::Epoch;

/// One partition of each source topic of a subtopology.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Task {
    /// The subtopology's id.
    pub subtopology: Arc<str>,
    /// The partition's number.
    pub partition: i32,
}

/// What a member does with a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Processes the task's records.
    Active,
    /// Keeps a replica of the task's state.
    Standby,
    /// Builds a replica of the state, to take the task over.
    Warmup,
}

impl Role {
    /// All roles, in the order of messages and records.
    pub const ALL: [Role; 3] = [Role::Active, Role::Standby, Role::Warmup];
}

/// A member's tasks, each in one role.
pub type Tasks = BTreeMap<Task, Role>;

/// A member's tasks, each with its role and the epoch of its assignment. Only active tasks have an
/// epoch other than 0.
pub type HeldTasks = BTreeMap<Task, (Role, Epoch)>;

/// For each task, a sum over the offsets of its changelog partitions.
pub type TaskOffsets = BTreeMap<Task, i64>;

/// Topic configs, client tags or assignment configs.
pub type Pairs = BTreeMap<Arc<str>, Arc<str>>;

/// The tasks without their epochs.
pub fn roles(held: &HeldTasks) -> impl Iterator<Item = (&Task, Role)> {
    held.iter().map(|(task, (role, _))| (task, *role))
}

/// Groups sorted tasks by subtopology.
pub fn by_subtopology<'a>(tasks: impl Iterator<Item = &'a Task>) -> Vec<(Arc<str>, Vec<i32>)> {
    let mut grouped: Vec<(Arc<str>, Vec<i32>)> = Vec::new();
    for task in tasks {
        match grouped.last_mut() {
            Some((id, partitions)) if *id == task.subtopology => partitions.push(task.partition),
            _ => grouped.push((task.subtopology.clone(), vec![task.partition])),
        }
    }
    grouped
}

/// Looks up tasks in ascending order, in one pass over a map.
pub(crate) struct Cursor<'a, V>(Peekable<btree_map::Iter<'a, Task, V>>);

impl<'a, V> Cursor<'a, V> {
    pub(crate) fn new(map: &'a BTreeMap<Task, V>) -> Cursor<'a, V> {
        Cursor(map.iter().peekable())
    }

    /// The value of a task that is not below the one of the previous call.
    pub(crate) fn get(&mut self, task: &Task) -> Option<&'a V> {
        while self.0.next_if(|(key, _)| *key < task).is_some() {}
        self.0.peek().filter(|(key, _)| *key == task).map(|(_, value)| *value)
    }
}

/// The topics of an application.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Topology {
    /// The version that the application gives its topology.
    pub epoch: i32,
    subtopologies: Vec<Subtopology>,
}

/// A part of a topology that has one task for each partition of its sources.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Subtopology {
    /// Its id.
    pub id: Arc<str>,
    /// The application's input topics.
    pub sources: Vec<Arc<str>>,
    /// Patterns of input topics, which Kafka 4.4 refuses too.
    pub source_patterns: Vec<Arc<str>>,
    /// The changelogs of its state stores.
    pub changelogs: Vec<InternalTopic>,
    /// The repartition topics that it writes.
    pub repartition_sinks: Vec<Arc<str>>,
    /// The repartition topics that it reads.
    pub repartition_sources: Vec<InternalTopic>,
    /// Sets of its topics that need equal partition counts.
    pub copartitions: Vec<Copartition>,
}

/// A changelog or repartition topic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InternalTopic {
    /// Its name.
    pub name: Arc<str>,
    /// Its partition count; 0 if the coordinator derives the count.
    pub partitions: i32,
    /// Its replication factor; 0 for the broker's default.
    pub replication_factor: i16,
    /// Its topic configs.
    pub configs: Pairs,
}

/// Topics that are joined, as indexes into the lists of their subtopology.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Copartition {
    /// Into [`Subtopology::sources`].
    pub sources: Vec<i16>,
    /// Into [`Subtopology::source_patterns`].
    pub source_patterns: Vec<i16>,
    /// Into [`Subtopology::repartition_sources`].
    pub repartition_sources: Vec<i16>,
}

/// Orders ids that are numbers by value, which puts a writer before its readers.
fn order(id: &str) -> (usize, &str) {
    (id.len(), id)
}

impl Topology {
    /// A topology, whatever the order of its parts.
    #[must_use]
    pub fn new(epoch: i32, mut subtopologies: Vec<Subtopology>) -> Topology {
        subtopologies.sort_by(|a, b| order(&a.id).cmp(&order(&b.id)));
        Topology { epoch, subtopologies }
    }

    /// Its parts, by the length of their ids and then by id.
    #[must_use]
    pub fn subtopologies(&self) -> &[Subtopology] {
        &self.subtopologies
    }

    /// The part with this id.
    #[must_use]
    pub fn subtopology(&self, id: &str) -> Option<&Subtopology> {
        let found = self.subtopologies.binary_search_by(|one| order(&one.id).cmp(&order(id)));
        found.ok().map(|index| &self.subtopologies[index])
    }

    /// Every topic that it names, some repeatedly.
    pub fn topics(&self) -> impl Iterator<Item = &Arc<str>> {
        self.subtopologies.iter().flat_map(|one| {
            let changelogs = one.changelogs.iter().map(|topic| &topic.name);
            one.inputs().chain(&one.repartition_sinks).chain(changelogs)
        })
    }
}

impl Subtopology {
    /// The topics that its active tasks consume.
    pub fn inputs(&self) -> impl Iterator<Item = &Arc<str>> {
        self.sources.iter().chain(self.repartition_sources.iter().map(|topic| &topic.name))
    }
}
