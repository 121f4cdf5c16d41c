//! Transactions of producers on one partition: which are open, and how producers were before what
//! has changed last, so that a snapshot can say what was so at an earlier end of the log.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use crate::id::{Offset, ProducerEpoch, ProducerId};
use crate::position::{Boundary, Position};

/// What is known of a partition's transactions besides each producer's own.
#[derive(Clone, Debug, Default)]
pub(super) struct Transactions {
    /// By their first offsets.
    open: BTreeMap<Offset, OpenTransaction>,
    /// How many of those have a mirrored producer.
    mirrored: usize,
    /// In order of offsets.
    changes: VecDeque<Change>,
}

/// A transaction that is neither committed nor aborted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OpenTransaction {
    /// Whose.
    pub producer: ProducerId,
    /// Where its first batch is, or the start of that segment if a repair has rewritten it.
    pub position: Position,
}

/// An aborted transaction of one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AbortedTransaction {
    /// Whose it was.
    pub producer: ProducerId,
    /// Its first record.
    pub first: Offset,
    /// Its marker.
    pub last: Offset,
    /// Before this offset no transaction was open once it had ended.
    pub stable: Offset,
}

/// A producer began or ended a transaction, or went on in another epoch.
#[derive(Clone, Copy, Debug)]
struct Change {
    at: Offset,
    producer: ProducerId,
    before: Before,
}

/// What a producer was before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Before {
    pub(super) epoch: ProducerEpoch,
    /// Where its open transaction began.
    pub(super) open: Option<Boundary>,
}

impl Transactions {
    pub(super) fn begin(&mut self, first: Boundary, producer: ProducerId) {
        let position = first.position;
        self.end(first.offset);
        self.mirrored += usize::from(producer.is_mirrored());
        self.open.insert(first.offset, OpenTransaction { producer, position });
    }

    pub(super) fn end(&mut self, first: Offset) {
        let ended = self.open.remove(&first);
        self.mirrored -= usize::from(ended.is_some_and(|one| one.producer.is_mirrored()));
    }

    pub(super) fn has_mirrored(&self) -> bool {
        self.mirrored > 0
    }

    /// Where one begins that is open.
    pub(super) fn first_of(&self, first: Offset) -> Boundary {
        let position = self.open.get(&first).map(|open| open.position);
        Boundary { offset: first, position: position.unwrap_or_default() }
    }

    /// The first offset and the producer of each open transaction.
    pub(super) fn all_open(&self) -> impl Iterator<Item = (Offset, ProducerId)> {
        self.open.iter().map(|(first, open)| (*first, open.producer))
    }

    pub(super) fn oldest(&self) -> Option<(Offset, OpenTransaction)> {
        self.open.first_key_value().map(|(first, open)| (*first, *open))
    }

    /// The first offset of a transaction that is open, or whose marker is at `high` or behind.
    pub(super) fn first_unstable(&self, high: Offset) -> Option<Boundary> {
        let open = self.oldest().map(|(offset, open)| Boundary { offset, position: open.position });
        let recent = self.changes.iter().rev().take_while(|change| change.at >= high);
        let ended = recent.filter_map(|change| change.before.open);
        open.into_iter().chain(ended).min_by_key(|first| first.offset)
    }

    /// Moves every position in these segments to the start of the first one.
    pub(super) fn forget_positions(&mut self, segments: Range<Offset>) {
        let open = self.open.values_mut().map(|open| &mut open.position);
        let earlier = self.changes.iter_mut().filter_map(|change| change.before.open.as_mut());
        for position in open.chain(earlier.map(|first| &mut first.position)) {
            if segments.contains(&position.segment) {
                *position = Position::start_of(segments.start);
            }
        }
    }

    /// A producer was this before the batch at `at`.
    pub(super) fn changed(&mut self, at: Offset, producer: ProducerId, before: Before) {
        self.changes.push_back(Change { at, producer, before });
    }

    /// What producers were when the log ended at `end`, of those that have changed since.
    pub(super) fn before(&self, end: Offset) -> BTreeMap<ProducerId, Before> {
        let later = self.changes.iter().rev().take_while(|change| change.at >= end);
        later.map(|change| (change.producer, change.before)).collect()
    }

    /// Nobody will ask what was so when the log ended before `end`.
    pub(super) fn forget_before(&mut self, end: Offset) {
        while self.changes.pop_front_if(|change| change.at < end).is_some() {}
    }
}
