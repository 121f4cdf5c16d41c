//! When the copy's log start follows the source's.
//!
//! An application may delete its input as soon as it has committed it, while the sync still holds
//! that offset back. A failover needs that input. So a deletion waits until the sync has released
//! offsets that it has read after the deletion.
//!
//! The copy of a holding topic whose target is sealed follows no further deletion: the source
//! deletes what it has sent, and that has not reached this cluster's target.

use std::collections::VecDeque;

use super::Partition;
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
    /// No further one becomes due by waiting.
    is_stopped: bool,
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
        self.due = self.due.max(start);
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
            self.hurry(start);
        }
    }
}

impl Partition {
    /// Whether the copy keeps what the source deletes, apart from what is due already.
    pub(in crate::copy) fn keep_deleted(&mut self, keeps: bool) {
        self.deletions.is_stopped = keeps;
        if keeps {
            self.deletions.waiting.clear();
        }
    }

    /// The offset before which the source has deleted records that the copy has yet to delete.
    pub(in crate::copy) fn deleted_before(&self) -> Option<i64> {
        let limit = if self.deletions.is_stopped { self.deletions.due } else { i64::MAX };
        let start = self.source_start.min(self.committed?).min(limit);
        (self.is_following() && start > self.start).then_some(start)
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
