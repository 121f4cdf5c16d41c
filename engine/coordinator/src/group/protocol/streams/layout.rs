//! Derives the partition counts of a topology's internal topics, and its number of tasks, from the
//! topics that exist.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::group::protocol::consumer::subscription::hash_of;
use crate::group::protocol::streams::checks::{MAX_TASKS, invalid};
use crate::group::request::Refused;
use crate::group::request::streams::{Obstacle, Status};
use crate::group::tasks::{Copartition, InternalTopic, Subtopology, Topology};
use crate::metadata::Image;

/// Topics that a status names.
const NAMED: usize = 3;

type Counts = BTreeMap<Arc<str>, i32>;

/// A topology, applied to the topics that exist.
#[derive(Debug, Default)]
pub(super) struct Layout {
    /// Identifies the existing topics of the topology, and their partition counts.
    pub(super) hash: u64,
    /// Why no task can run.
    pub(super) obstacle: Option<Status>,
    /// The number of tasks of each subtopology; empty if there is an obstacle.
    pub(super) tasks: Counts,
    /// The partition count of each internal topic; empty if there is an obstacle.
    pub(super) partitions: Arc<Counts>,
    /// The missing internal topics.
    pub(super) to_create: Arc<[InternalTopic]>,
}

/// Why a topology has no layout.
enum Fault {
    /// Other topics would solve it.
    Obstacle(Status),
    /// Only another topology would.
    Invalid(Refused),
}

fn mismatch(why: String) -> Fault {
    Fault::Obstacle((Obstacle::WrongPartitioning, why))
}

impl Layout {
    pub(super) fn of(topology: &Topology, image: &Image) -> Result<Layout, Refused> {
        let layout = match (Planner { topology, image, decided: Counts::new() }).plan() {
            Ok(layout) => layout,
            Err(Fault::Obstacle(status)) => Layout { obstacle: Some(status), ..Layout::default() },
            Err(Fault::Invalid(refused)) => return Err(refused),
        };
        Ok(Layout { hash: hash(topology, image), ..layout })
    }

    /// Whether the topology's topics are as they were when the layout was derived.
    pub(super) fn holds_for(&self, topology: &Topology, image: &Image) -> bool {
        self.hash == hash(topology, image)
    }
}

fn hash(topology: &Topology, image: &Image) -> u64 {
    hash_of(topology.topics().filter_map(|name| image.topic(name)))
}

struct Planner<'a> {
    topology: &'a Topology,
    image: &'a Image,
    /// The partition counts that internal topics must have.
    decided: Counts,
}

impl Planner<'_> {
    fn plan(mut self) -> Result<Layout, Fault> {
        let parts = self.topology.subtopologies();
        let sources = parts.iter().flat_map(|one| &one.sources);
        let missing: BTreeSet<_> = sources.filter(|name| self.existing(name).is_none()).collect();
        if !missing.is_empty() {
            let why = format!("Source topics {} are missing.", some_of(missing.into_iter()));
            return Err(Fault::Obstacle((Obstacle::MissingSources, why)));
        }
        self.size_repartition_topics()?;
        for one in parts {
            one.copartitions.iter().try_for_each(|group| self.copartition(one, group))?;
        }
        let mut tasks = Counts::new();
        for one in parts {
            let count =
                one.inputs().filter_map(|name| self.count(name)).max().ok_or_else(|| {
                    Fault::Invalid(invalid(format!("Subtopology {} has no source topic.", one.id)))
                })?;
            tasks.insert(one.id.clone(), count);
            self.decided.extend(one.changelogs.iter().map(|topic| (topic.name.clone(), count)));
        }
        let total: i64 = tasks.values().map(|count| i64::from(*count)).sum();
        if total > MAX_TASKS as i64 {
            let why = format!(
                "The topology has {total} tasks, and a streams group may have {MAX_TASKS}; use \
                 fewer partitions or subtopologies."
            );
            return Err(Fault::Obstacle((Obstacle::TooManyTasks, why)));
        }
        let missing = self.missing_topics()?;
        if missing.is_empty() {
            return Ok(Layout { tasks, partitions: Arc::new(self.decided), ..Layout::default() });
        }
        let why = format!("Internal topics are missing: {}", some_of(missing.keys()));
        let obstacle = Some((Obstacle::MissingInternalTopics, why));
        Ok(Layout { obstacle, to_create: missing.into_values().collect(), ..Layout::default() })
    }

    fn existing(&self, topic: &str) -> Option<i32> {
        self.image.topic(topic).map(|topic| topic.partitions.cast_signed())
    }

    fn count(&self, topic: &str) -> Option<i32> {
        self.existing(topic).or_else(|| self.decided.get(topic).copied())
    }

    /// Gives a repartition topic without a fixed count that of its writer's largest input.
    fn size_repartition_topics(&mut self) -> Result<(), Fault> {
        let parts = self.topology.subtopologies();
        let read = || parts.iter().flat_map(|one| &one.repartition_sources);
        let fixed = read().filter(|topic| topic.partitions != 0);
        self.decided.extend(fixed.map(|topic| (topic.name.clone(), topic.partitions)));
        // A writer without a sized input waits for the first of its inputs to get a size.
        let mut ready: BTreeSet<usize> = (0..parts.len()).collect();
        let mut waiting: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
        let mut done = BTreeSet::new();
        while let Some(index) = ready.pop_first() {
            let one = &parts[index];
            let names = || one.repartition_sources.iter().map(|topic| &*topic.name);
            let external = one.sources.iter().filter_map(|name| self.existing(name));
            let internal = names().filter_map(|name| self.decided.get(name).copied());
            let Some(count) = external.chain(internal).max() else {
                names().for_each(|name| waiting.entry(name).or_default().push(index));
                continue;
            };
            done.insert(index);
            for sink in &one.repartition_sinks {
                self.decided.entry(sink.clone()).or_insert(count);
                let readers = waiting.remove(&**sink).unwrap_or_default();
                ready.extend(readers.into_iter().filter(|reader| !done.contains(reader)));
            }
        }
        match read().find(|topic| !self.decided.contains_key(&topic.name)) {
            Some(topic) => Err(Fault::Invalid(invalid(format!(
                "Repartition topic {} has no partition count: no subtopology writes it, or its \
                 writers form a loop.",
                topic.name
            )))),
            None => Ok(()),
        }
    }

    /// Gives joined topics one count: that of the input topics and the fixed repartition topics,
    /// which must agree, or else the largest.
    fn copartition(&mut self, one: &Subtopology, group: &Copartition) -> Result<(), Fault> {
        let internal = || pick(&one.repartition_sources, &group.repartition_sources);
        let fixed = internal().filter(|topic| topic.partitions != 0).map(|topic| &topic.name);
        let given = pick(&one.sources, &group.sources).chain(fixed);
        let given: Vec<(&Arc<str>, i32)> =
            given.filter_map(|name| Some((name, self.count(name)?))).collect();
        if let Some([(a, of_a), (b, of_b)]) = given.windows(2).find(|two| two[0].1 != two[1].1) {
            return Err(mismatch(format!(
                "Joined topics need the same number of partitions, but {a} has {of_a} and {b} \
                 has {of_b}."
            )));
        }
        let largest = internal().filter_map(|topic| self.count(&topic.name)).max();
        if let Some(count) = given.first().map(|(_, count)| *count).or(largest) {
            let flexible = internal().filter(|topic| topic.partitions == 0);
            self.decided.extend(flexible.map(|topic| (topic.name.clone(), count)));
        }
        Ok(())
    }

    fn missing_topics(&self) -> Result<BTreeMap<Arc<str>, InternalTopic>, Fault> {
        let parts = self.topology.subtopologies().iter();
        let mut missing = BTreeMap::new();
        for topic in parts.flat_map(|one| one.repartition_sources.iter().chain(&one.changelogs)) {
            let (name, partitions) = (&topic.name, self.decided[&topic.name]);
            match self.existing(name) {
                None => {
                    missing.insert(name.clone(), InternalTopic { partitions, ..topic.clone() });
                }
                Some(found) if found == partitions => {}
                Some(found) => {
                    return Err(mismatch(format!(
                        "Internal topic {name} has {found} partitions and needs {partitions}; \
                         reset the application."
                    )));
                }
            }
        }
        Ok(missing)
    }
}

fn pick<'a, T>(items: &'a [T], indexes: &'a [i16]) -> impl Iterator<Item = &'a T> {
    indexes.iter().filter_map(move |index| items.get(usize::try_from(*index).ok()?))
}

fn some_of<'a>(names: impl ExactSizeIterator<Item = &'a Arc<str>>) -> String {
    let more = names.len().saturating_sub(NAMED);
    let named = names.take(NAMED).map(|name| &**name).collect::<Vec<_>>().join(", ");
    if more == 0 { named } else { format!("{named} and {more} more") }
}
