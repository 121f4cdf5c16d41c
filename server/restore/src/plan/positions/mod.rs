//! The positions of groups and queues at an earlier time, for a cluster that runs.

mod replay;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use corelog_base::id::{Offset, Timestamp, TopicId};
use corelog_coordinator::group::record::Committed;
use corelog_coordinator::share::state::record::Progress;

pub(crate) use self::replay::{Replay, Wanted};

/// One deletion removes positions within this time, on any coordinator.
const DELETION_MS: i64 = 60_000;

/// Where a group stood in one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Position {
    pub(crate) group: Arc<str>,
    /// A queue names only its topic's id, and an old commit only the name.
    pub(crate) topic: Option<Arc<str>>,
    pub(crate) topic_id: Option<TopicId>,
    pub(crate) partition: i32,
    pub(crate) state: State,
    /// When its coordinator stored it.
    pub(crate) time: Timestamp,
    pub(crate) removal: Option<Removal>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum State {
    Offset(Committed),
    Queue(Progress),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Removal {
    pub(crate) time: Timestamp,
    /// Its group was deleted in the same step.
    pub(crate) with_group: bool,
}

/// Which removed positions come back too.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Undo {
    Nothing,
    /// Those of the latest deletion.
    LastDeletion,
    /// Those that went with their topic, whose deletion was noticed at this time.
    TopicDeletion(Timestamp),
}

/// A topic of the running cluster.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Present<'a> {
    pub(crate) name: &'a str,
    pub(crate) id: TopicId,
    /// The topic from which it was restored.
    pub(crate) source: Option<TopicId>,
}

impl State {
    pub(crate) fn offset(&self) -> Offset {
        match self {
            State::Offset(committed) => committed.offset,
            State::Queue(progress) => progress.start,
        }
    }

    pub(crate) fn is_queue(&self) -> bool {
        matches!(self, State::Queue(_))
    }

    /// Beyond its log's end a position would skip new records, and below the start it would leave
    /// the choice to `auto.offset.reset`.
    pub(crate) fn move_into(&mut self, Range { start, end }: &Range<Offset>) {
        match self {
            State::Offset(committed) => committed.offset = committed.offset.min(*end).max(*start),
            State::Queue(progress) => {
                progress.start = progress.start.max(*start);
                progress.batches.retain(|batch| batch.last >= *start);
                progress.batches.iter_mut().for_each(|batch| batch.first = batch.first.max(*start));
                progress.truncate(*end);
            }
        }
    }
}

/// The positions to restore, by group. A name that was both a group and a queue gets the later.
pub(crate) fn select(mut all: Vec<Position>, undo: Undo) -> BTreeMap<Arc<str>, Vec<Position>> {
    let last = all.iter().filter_map(|one| Some(one.removal?.time)).max();
    let is_about = |removal: Removal, time| removal.time.0.saturating_add(DELETION_MS) >= time;
    all.retain(|one| match (one.removal, undo) {
        (None, _) => true,
        (Some(_), Undo::Nothing) => false,
        (Some(removal), Undo::LastDeletion) => last.is_some_and(|last| is_about(removal, last.0)),
        (Some(removal), Undo::TopicDeletion(at)) => !removal.with_group && is_about(removal, at.0),
    });
    let mut groups = BTreeMap::<_, Vec<Position>>::new();
    all.into_iter().for_each(|one| groups.entry(one.group.clone()).or_default().push(one));
    for own in groups.values_mut() {
        let is_queue = own.iter().max_by_key(|one| one.time).map(|one| one.state.is_queue());
        own.retain(|one| Some(one.state.is_queue()) == is_queue);
    }
    groups
}

/// The topic that has the records of a position: its own, or else one that was restored from that.
/// A topic that only has the same name has other records.
pub(crate) fn topic_of<'a>(one: &Position, topics: &[Present<'a>]) -> Option<Present<'a>> {
    let has_name = |topic: &&Present<'a>| one.topic.as_deref() == Some(topic.name);
    let Some(id) = one.topic_id else { return topics.iter().find(has_name).copied() };
    let copies = || topics.iter().filter(|topic| topic.source == Some(id));
    let only = || copies().next().filter(|_| copies().count() == 1);
    let own = topics.iter().find(|topic| topic.id == id);
    own.or_else(|| copies().find(has_name)).or_else(only).copied()
}
