//! One share-partition at its leader: which records a group's members hold, how often each was
//! delivered, and what the share coordinator has yet to store. The caller reads the log, keeps the
//! time and sends the writes.
//!
//! ```text
//! start            horizon                       end
//!   │ finished, but  │ available, acquired,       │ never delivered
//!   │ not stored yet │ archiving or finished      │
//! ```
//!
//! 1. An acknowledgement is confirmed only after the write that has it. Until then its records are
//!    frozen: nobody acquires them, and a failed write gives them back to their holder.
//! 2. The start passes only finished records, and deleted ones.
//! 3. No written delivery count is below an earlier one, which would win at the coordinator.
//! 4. Nothing is delivered before a start offset is stored: the next leader would choose another.
//! 5. The ranges in memory are bounded, whatever the size of a batch; `window` says how.
//! 6. A record that ends with neither an acceptance nor a dead letter is reported as discarded.
//! 7. With a back-off, a record's pause lies between any two of its deliveries by this leader.

mod acknowledge;
mod acquire;
mod discards;
mod pauses;
mod ranges;
mod store;
#[cfg(test)]
mod tests;
mod window;

use std::sync::Arc;

use crate::id::{Instant, Offset};
use crate::share::DeliveryState;
use ranges::Ranges;

pub use acknowledge::{AcknowledgeError, AcknowledgeType, AcknowledgementBatch, DeadRange};
pub use acquire::{AcquiredRange, Acquisition, Demand, Extent, Source};
pub use discards::{DiscardCause, Discarded, Discards};
pub use ranges::Lock;
pub use store::{Changes, Stored};

/// The state of one share-partition.
#[derive(Clone, Debug)]
pub struct SharePartition {
    ranges: Ranges,
    /// The first unfinished offset, if all writes succeed.
    horizon: Offset,
    stored: Stored,
    /// The start offset of the write in flight, and whether that write counts finished records.
    writing: Option<(Offset, bool)>,
    /// The offset from which pauses may still have the length of earlier configs.
    unadapted: Option<Offset>,
    redeliveries: u64,
    discards: Discards,
}

/// A share-partition as its leader sees it now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueueView {
    /// The start offset: all earlier records are finished.
    pub start: Offset,
    /// The offset behind the last record that the group may read.
    pub end: Offset,
    /// Finished records at or above the start offset.
    pub finished: u64,
    /// Records that members hold.
    pub acquired: u64,
    /// Deliveries other than a record's first, since the leader loaded the share-partition.
    pub redeliveries: u64,
    /// The oldest unfinished record, unless the queue is empty.
    pub oldest: Option<OldestRecord>,
}

/// The oldest unfinished record of a share-partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OldestRecord {
    /// Its offset.
    pub offset: Offset,
    /// Its deliveries so far.
    pub delivery_count: i16,
    /// The member that holds the record, and for how many milliseconds it has.
    pub holder: Option<(Arc<str>, u64)>,
}

impl SharePartition {
    /// The start offset: no earlier record is delivered again.
    #[must_use]
    pub fn start(&self) -> Offset {
        self.ranges.start()
    }

    /// When the next lock expires.
    #[must_use]
    pub fn next_expiry(&self) -> Option<Instant> {
        self.ranges.indexes().expiries.first().map(|(expiry, _)| *expiry)
    }

    /// Whether the coordinator has everything, so that dropping the state loses nothing.
    #[must_use]
    pub fn is_at_rest(&self) -> bool {
        self.writing.is_none() && !self.has_changes() && self.next_expiry().is_none()
    }

    /// The records that were discarded since the last call.
    pub fn take_discards(&mut self) -> Vec<Discarded> {
        self.discards.take()
    }

    /// Passes the records that the log has deleted, also those that members hold.
    fn follow_log_start(&mut self, log_start: Offset) {
        if log_start > self.start() {
            let all = self.ranges.between(self.start(), log_start);
            for (first, range) in all.filter(|(_, range)| !range.is_finished()) {
                let end = range.end.min(log_start);
                self.discards.add_run(DiscardCause::Deleted, end, end.0.abs_diff(first.0));
            }
            if log_start > self.ranges.end() {
                let undelivered = log_start.0.abs_diff(self.ranges.end().0);
                self.discards.add_run(DiscardCause::Deleted, log_start, undelivered);
            }
            self.ranges.start_at(log_start);
            self.advance();
        }
    }

    /// Describes the queue, whose readable records end at `end`.
    #[must_use]
    pub fn view(&self, end: Offset, now: Instant) -> QueueView {
        let (indexes, range) = (self.ranges.indexes(), self.ranges.get(self.horizon));
        let holder = range.and_then(|range| range.holder());
        QueueView {
            start: self.start(),
            end,
            finished: indexes.finished.unsigned_abs(),
            acquired: indexes.acquired.unsigned_abs(),
            redeliveries: self.redeliveries,
            oldest: (self.horizon < end).then(|| OldestRecord {
                offset: self.horizon,
                delivery_count: range.map_or(0, |range| range.delivery_count),
                holder: holder.map(|lock| (lock.member.clone(), now.ms_since(lock.since))),
            }),
        }
    }

    /// Moves the start and the horizon past finished records.
    fn advance(&mut self) {
        let mut start = self.start();
        while let Some(range) = self.ranges.get(start).filter(|range| range.is_settled()) {
            start = range.end;
        }
        self.ranges.start_at(start);
        self.horizon = self.horizon.max(start);
        while let Some(range) = self.ranges.get(self.horizon).filter(|range| range.is_finished()) {
            self.horizon = range.end;
        }
    }

    /// Panics unless the ranges, their indexes and the horizon agree. It looks at every range.
    pub fn check(&self) {
        self.ranges.check();
        let mut all = self.ranges.between(self.start(), self.ranges.end());
        let unfinished = all.find(|(_, range)| !range.is_finished());
        assert_eq!(self.horizon, unfinished.map_or(self.ranges.end(), |(first, _)| first));
        let is_frozen =
            |range: &ranges::Range| range.lock.is_some() && range.state != DeliveryState::Acquired;
        let first = self.ranges.get(self.start());
        assert!(first.is_none_or(|range| !range.is_finished() || is_frozen(range)), "{first:?}");
    }
}
