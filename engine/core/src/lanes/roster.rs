//! The partitions of a lane, and how they differ from those in the leader's session.
//!
//! A partition gets a new turn, at the end, whenever a request must name it again. So an
//! incremental request is the part behind a cursor, and a full request lists last the partitions
//! that have had records last, which shares the response limit fairly.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::id::TopicPartition;

/// A place in the order of a roster.
pub(super) type Turn = u64;

/// The partitions that a lane fetches.
#[derive(Debug, Default)]
pub(super) struct Roster {
    order: BTreeMap<Turn, TopicPartition>,
    next_turn: Turn,
    /// The turns that the current request has yet to name. Later ones wait for the next request, so
    /// that no request names a partition twice.
    unsent: Range<Turn>,
    /// Partitions that have left, and may still be in the session.
    forgotten: BTreeSet<TopicPartition>,
    /// Partitions of which a response was ignored. The leader does not repeat a high watermark
    /// within a session, so they must leave it before they are named again.
    outdated: BTreeSet<TopicPartition>,
}

impl Roster {
    pub(super) fn is_empty(&self) -> bool {
        self.order.is_empty()
    }

    pub(super) fn first(&self) -> Option<TopicPartition> {
        self.order.values().next().copied()
    }

    pub(super) fn insert(&mut self, partition: TopicPartition) -> Turn {
        self.forgotten.remove(&partition);
        self.order.insert(self.next_turn, partition);
        self.next_turn += 1;
        self.next_turn - 1
    }

    pub(super) fn remove(&mut self, turn: Turn) {
        let partition = self.order.remove(&turn).expect("a member's turn is in its roster");
        self.forgotten.insert(partition);
    }

    /// Has the next request name a partition again.
    pub(super) fn renew(&mut self, turn: Turn) -> Turn {
        let partition = self.order.remove(&turn).expect("a member's turn is in its roster");
        self.insert(partition)
    }

    /// A response for a partition was ignored. `is_member` tells whether it is in this roster.
    pub(super) fn note_ignored(&mut self, partition: TopicPartition, is_member: bool) {
        if is_member || self.forgotten.contains(&partition) {
            self.outdated.insert(partition);
        }
    }

    /// Starts a request.
    pub(super) fn begin(&mut self, is_full: bool) {
        self.unsent.end = self.next_turn;
        if is_full {
            self.unsent.start = 0;
            self.forgotten.clear();
            self.outdated.clear();
        }
    }

    /// The next partition that the request removes from the session.
    pub(super) fn next_forgotten(&mut self) -> Option<TopicPartition> {
        self.forgotten.pop_first().inspect(|partition| _ = self.outdated.remove(partition))
    }

    /// The next partition that the request names, and whether it must be forgotten instead.
    pub(super) fn next_unsent(&mut self) -> Option<(TopicPartition, bool)> {
        let next = self.order.range(self.unsent.clone()).next();
        self.unsent.start = next.map_or(self.unsent.end, |(turn, _)| turn + 1);
        next.map(|(_, partition)| (*partition, self.outdated.remove(partition)))
    }

    /// Whether a partition waits for the request after the current one.
    pub(super) fn has_later(&self) -> bool {
        self.order.range(self.unsent.end..).next().is_some()
    }
}
