//! A partition's earlier states, and the objects that only they need.
//!
//! The history is a list of changes. Each has the state that it has ended, and the objects that it
//! has *retired* from the manifest's log. A state may need objects that later changes have retired,
//! so changes expire only in their order.

use std::ops::Range;

use corelog_base::id::{LeaderEpoch, Offset, Timestamp};

use super::{Name, ObjectRef, PageRef, Purpose};

/// The part of a manifest that is about its past.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    /// Whether the manifest has version 1. That has no earlier states, and retires nothing but one
    /// replaced copy.
    pub is_old_format: bool,
    /// That of the manifest's log.
    pub generation: Generation,
    /// For how long the present state stays once it has ended. `None` without backups.
    pub keep_ms: Option<u64>,
    /// The states before this time are gone.
    pub from: Timestamp,
    /// The number of changes that have expired.
    pub expired: u64,
    /// The older changes.
    pub pages: Vec<HistoryPage>,
    /// The newer changes.
    pub changes: Vec<Change>,
}

/// A run of objects that only grows at its end, and shrinks at its start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Generation {
    /// Rises by one with each generation.
    pub number: u64,
    /// When its upload began.
    pub began: Timestamp,
    /// None of its objects has an earlier epoch.
    pub epoch: LeaderEpoch,
    /// The leader's log end offset when it was first listed.
    pub reach: Offset,
    /// How far compaction had removed records, and tombstones, when its upload began.
    pub cleaned: [Offset; 2],
}

/// What a manifest has listed for some time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct State {
    /// The generation's number.
    pub generation: u64,
    /// What its objects were for.
    pub purpose: Purpose,
    /// The log start offset.
    pub start: Offset,
    /// The first offset that was not uploaded.
    pub end: Offset,
    /// The time up to which it had the committed records.
    pub saved: Timestamp,
    /// Batches below this offset may have been compacted.
    pub compacted: Offset,
}

/// The end of a state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// When the next state was listed.
    pub time: Timestamp,
    /// For how long after that it stays. `None` if the state had no backups.
    pub keep_ms: Option<u64>,
    /// The state that has ended.
    pub before: State,
    /// What the next state lacks.
    pub retired: Retired,
}

/// What a change has taken from the manifest's log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Retired {
    /// The end of the dropped offsets. They begin at the start of the state.
    pub until: Offset,
    /// The bytes that its expiry frees.
    pub bytes: u64,
    /// The leader epochs of those offsets.
    pub epochs: Vec<(LeaderEpoch, Offset)>,
    /// The pages with objects of those offsets. A later state may have the last one too.
    pub pages: Vec<PageRef>,
    /// The other objects.
    pub objects: Vec<ObjectRef>,
    /// What a leader has found unlisted. A lost version of the manifest may have listed it.
    pub strays: Vec<Item>,
}

/// An immutable list of [`Change`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HistoryPage {
    /// Its key.
    pub name: Name,
    /// The number of its changes.
    pub changes: u32,
    /// So many of them have expired.
    pub skipped: u32,
    /// The times of its first change and of its last one.
    pub times: [Timestamp; 2],
    /// When its next change expires, and when all have.
    pub expiries: [Timestamp; 2],
    /// The longest keep time of its changes.
    pub keep_ms: u64,
    /// The bytes that its expiry frees.
    pub bytes: u64,
    /// See [`Change::offsets`].
    pub offsets: Range<Offset>,
}

/// An immutable object of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Item {
    /// Its name.
    pub name: Name,
    /// What it has.
    pub kind: Kind,
}

/// The kinds of [`Item`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// Batches.
    Object,
    /// A page of objects.
    Page,
    /// A page of changes.
    History,
}

/// The least range that has both. An empty one adds nothing.
#[must_use]
pub fn hull(one: Range<Offset>, other: Range<Offset>) -> Range<Offset> {
    match (one.is_empty(), other.is_empty()) {
        (_, true) => one,
        (true, false) => other,
        (false, false) => one.start.min(other.start)..one.end.max(other.end),
    }
}

pub(super) fn at_base(name: Name) -> Range<Offset> {
    name.base..Offset(name.base.0.saturating_add(1))
}

impl Change {
    /// When it may be forgotten, once all earlier ones are.
    #[must_use]
    pub fn expiry(&self) -> Timestamp {
        Timestamp(self.time.0.saturating_add_unsigned(self.keep_ms.unwrap_or(0)))
    }

    /// A range with the dropped offsets, and with the bases of all that it retires.
    #[must_use]
    pub fn offsets(&self) -> Range<Offset> {
        let Retired { until, pages, objects, strays, .. } = &self.retired;
        let names = pages.iter().map(|one| one.name).chain(objects.iter().map(|one| one.name));
        let names = names.chain(strays.iter().map(|one| one.name));
        names.map(at_base).fold(self.before.start..*until, hull)
    }
}

impl History {
    /// Whether it has no change.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.pages.is_empty() && self.changes.is_empty()
    }

    /// Whether a change is recorded, and what it drops is retired rather than deleted.
    #[must_use]
    pub fn is_recording(&self) -> bool {
        !self.is_old_format && (self.keep_ms > Some(0) || !self.is_empty())
    }

    /// The bytes in the store that only earlier states need.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        let inline = self.changes.iter().map(|one| one.retired.bytes);
        self.pages.iter().map(|one| one.bytes).chain(inline).fold(0, u64::saturating_add)
    }

    /// The time of the last change, or else that of the earliest state.
    #[must_use]
    pub fn last_change(&self) -> Timestamp {
        self.time_before(self.changes.len())
    }

    /// When the state began that the inline change with this index has ended.
    pub(super) fn time_before(&self, index: usize) -> Timestamp {
        let paged = self.pages.last().map_or(self.from, |page| page.times[1]);
        self.changes[..index].last().map_or(paged, |change| change.time)
    }
}
