//! The positions of groups and queues at an earlier time, for a cluster that runs.

mod replay;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use corelog_base::id::{Offset, Timestamp, TopicId};
use corelog_coordinator::group::record::Committed;
use corelog_coordinator::share::state::record::Progress;

pub(crate) use self::replay::{Replay, Wanted};
use super::{progress, some, time};
use crate::report::Report;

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
    /// Those that went with their topic, which was deleted at about this time.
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

impl Position {
    /// Moves a scheduler's progress into its restored log.
    pub(crate) fn fit_progress(&mut self, range: &Range<Offset>) {
        self.state.move_into(range);
        if let State::Offset(committed) = &mut self.state {
            progress::truncate(committed, range.end);
        }
    }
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

/// Adds the positions that only an older copy of their log has, because compaction has removed
/// them since. Returns whether there are any, so that no still older copy is needed.
pub(crate) fn add_older(found: &mut Vec<Position>, mut older: Vec<Position>) -> bool {
    let key = |one: &Position| {
        (one.topic.clone(), one.topic_id.filter(|_| one.topic.is_none()), one.partition)
    };
    let known = BTreeSet::from_iter(found.iter().map(key));
    older.retain(|one| !known.contains(&key(one)));
    // Those that the copy has not seen removed went in a later deletion than the others.
    if older.iter().any(|one| one.removal.is_none()) {
        older.retain(|one| one.removal.is_none());
    }
    let has_any = !older.is_empty();
    found.extend(older);
    has_any
}

/// The positions that went with their topic, by group. The topic was last `saved` at one time, and
/// the keeper has `noticed` its deletion at another, which may be much later. So the last removal
/// counts as the deletion, unless the topic has outlived it. Reports what is in doubt.
pub(crate) fn select_deleted(
    all: Vec<Position>,
    (saved, noticed): (Timestamp, Timestamp),
    report: &mut Report,
) -> BTreeMap<Arc<str>, Vec<Position>> {
    let alone = |one: &Position| Some(one.removal.filter(|it| !it.with_group)?.time);
    let uses =
        all.iter().map(|one| one.removal.filter(|it| it.with_group).map_or(one.time, |it| it.time));
    let alive = uses.fold(saved, Timestamp::max);
    let last = all.iter().filter_map(alone).max().filter(|last| is_about(*last, alive));
    let deleted = last.map_or(noticed, |last| last.min(noticed));
    let (mut early, mut omitted) = (BTreeSet::new(), BTreeSet::new());
    for one in &all {
        match alone(one) {
            Some(at) if !is_about(at, deleted) => _ = omitted.insert(&*one.group),
            Some(at) if !is_about(at, noticed) => _ = early.insert(&*one.group),
            _ => {}
        }
    }
    if !early.is_empty() {
        report.changed.insert(format!(
            "positions that were removed by {} count as deleted with the topic, although the store \
             has its deletion only at {}: {}",
            time(deleted),
            time(noticed),
            some(&Vec::from_iter(early))
        ));
    }
    if !omitted.is_empty() {
        report.lost.insert(format!(
            "the positions of groups that had lost them before the topic's deletion: {}; to get \
             them, run `corelog group restore GROUP --topic TOPIC`",
            some(&Vec::from_iter(omitted))
        ));
    }
    select(all, Undo::TopicDeletion(deleted))
}

/// Whether a removal is not clearly before a time.
fn is_about(removal: Timestamp, time: Timestamp) -> bool {
    removal.0.saturating_add(DELETION_MS) >= time.0
}

/// The positions to restore, by group. A name that was both a group and a queue gets the later.
pub(crate) fn select(mut all: Vec<Position>, undo: Undo) -> BTreeMap<Arc<str>, Vec<Position>> {
    let last = all.iter().filter_map(|one| Some(one.removal?.time)).max();
    all.retain(|one| match (one.removal, undo) {
        (None, _) => true,
        (Some(_), Undo::Nothing) => false,
        (Some(removal), Undo::LastDeletion) => {
            last.is_some_and(|last| is_about(removal.time, last))
        }
        (Some(removal), Undo::TopicDeletion(at)) => {
            !removal.with_group && is_about(removal.time, at)
        }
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
