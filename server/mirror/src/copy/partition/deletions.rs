//! When the copy's log start follows the source's.
//!
//! An application may delete its input as soon as it has committed it, while the sync still holds
//! that offset back. A failover needs that input. So a deletion waits until the sync has released
//! offsets that it has read after the deletion.
//!
//! The source deletes from a holding topic what it has sent, which may never reach this cluster's
//! target. So such a copy also keeps, without a limit of time, what its own progress would send.

use std::collections::VecDeque;

use corelog_schedule::Checkpoint;

use super::{GRACE, Partition};
use crate::copy::lag::Millis;

/// No deletion waits longer, since the disk would fill up and erased records would stay. This is
/// Kafka's default for the longest transaction.
const LONGEST: Millis = 900_000;
/// Deletions within this time may wait as one, which bounds their number.
const JOINED: Millis = 60_000;

/// The log starts that the source has had.
#[derive(Debug, Default)]
pub(super) struct Deletions {
    /// The highest one that need not wait.
    due: i64,
    waiting: VecDeque<Deletion>,
    /// The copy has passed over offsets before this one, so nothing keeps the records there.
    skipped: i64,
    /// Only a holding topic has one.
    cap: Option<Cap>,
}

/// What the local progress of a holding topic allows.
#[derive(Clone, Copy, Debug, Default)]
struct Cap {
    /// No scheduler of this copy would send a record before this offset.
    deletable: i64,
    /// Since when that offset has stood still below the source's start.
    since: Option<Millis>,
}

#[derive(Debug)]
struct Deletion {
    start: i64,
    /// When the first of its records was seen to be deleted, and the last.
    first: Millis,
    last: Millis,
}

impl Deletions {
    /// The records before `start` go without a wait.
    pub(super) fn hurry(&mut self, start: i64) {
        (self.due, self.skipped) = (self.due.max(start), self.skipped.max(start));
    }

    fn observe(&mut self, start: i64, now: Millis) {
        if start <= self.waiting.back().map_or(self.due, |newest| newest.start) {
            return;
        }
        // The oldest stays as it is, so that even a sync that always lags passes it.
        let may_join = self.waiting.len() > 1;
        match self.waiting.back_mut().filter(|newest| may_join && now < newest.first + JOINED) {
            Some(newest) => (newest.start, newest.last) = (start, now),
            None => self.waiting.push_back(Deletion { start, first: now, last: now }),
        }
    }

    fn release(&mut self, released: Option<Millis>, now: Millis) {
        let is_due = |it: &mut Deletion| Some(it.last) < released || now >= it.first + LONGEST;
        while let Some(Deletion { start, .. }) = self.waiting.pop_front_if(is_due) {
            self.due = self.due.max(start);
        }
    }
}

impl Partition {
    /// A holding topic's copy deletes nothing until [`Partition::cap`] allows it.
    pub(in crate::copy) fn set_holding(&mut self, is_holding: bool) {
        self.deletions.cap = is_holding.then_some(self.deletions.cap.unwrap_or_default());
    }

    /// Whether a deletion depends on the local progress.
    pub(in crate::copy) fn wants_progress(&self) -> bool {
        self.deletions.cap.is_some() && self.deleted_at_source().is_some()
    }

    /// Takes the text of the local progress. One that is missing or unreadable allows nothing.
    pub(in crate::copy) fn cap(&mut self, progress: Option<&str>, now: Millis) {
        let deleted = self.deleted_at_source();
        let Some(cap) = &mut self.deletions.cap else { return };
        let checkpoint = progress.and_then(|text| text.parse::<Checkpoint>().ok());
        let deletable = checkpoint.map_or(0, |checkpoint| checkpoint.history.deletable());
        let since = cap.since.filter(|_| deletable <= cap.deletable).unwrap_or(now);
        *cap = Cap { deletable, since: (deleted > Some(deletable)).then_some(since) };
    }

    /// Whether the progress has kept deleted records for longer than a sync usually takes.
    pub(in crate::copy) fn keeps_deleted(&self, now: Millis) -> bool {
        let since = self.deletions.cap.and_then(|cap| cap.since);
        since.is_some_and(|since| now >= since + GRACE)
            && self.deleted_at_source() > self.deleted_before()
    }

    /// The offset before which the source has deleted records that the copy still has.
    fn deleted_at_source(&self) -> Option<i64> {
        let start = self.source_start.min(self.committed?);
        (self.is_following() && start > self.start).then_some(start)
    }

    /// The offset before which the source has deleted records that the copy has yet to delete.
    pub(in crate::copy) fn deleted_before(&self) -> Option<i64> {
        let Deletions { cap, skipped, .. } = self.deletions;
        let limit = cap.map_or(i64::MAX, |cap| cap.deletable.max(skipped));
        Some(self.deleted_at_source()?.min(limit)).filter(|start| *start > self.start)
    }

    /// The offset before which local records are to be deleted. The sync holds back no offset that
    /// the source had at the time `released`.
    pub(in crate::copy) fn trim(&mut self, released: Option<Millis>, now: Millis) -> Option<i64> {
        let start = self.deleted_before()?;
        self.deletions.observe(start, now);
        self.deletions.release(released, now);
        Some(start.min(self.deletions.due)).filter(|start| *start > self.start)
    }

    pub(in crate::copy) fn trimmed(&mut self, start: i64) {
        self.start = self.start.max(start);
    }
}
