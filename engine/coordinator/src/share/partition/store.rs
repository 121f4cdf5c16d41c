//! What the share coordinator stores of a share-partition: the load, and one write at a time with
//! every change since the last one.

use crate::id::Offset;
use crate::limits::HIGHEST_END;
use crate::share::partition::ranges::{Durability, Range, Ranges};
use crate::share::partition::{Discards, SharePartition};
use crate::share::settings::ShareGroupConfig;
use crate::share::state::NO_START;
use crate::share::{DeliveryState, StateBatch};

/// The content of one write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Changes {
    /// The start offset after this write, so records that are accepted in order need no batch.
    pub start: Offset,
    /// The finished records at or above `start`.
    pub delivery_complete_count: i32,
    /// The changed ranges at or above `start`, in order.
    pub batches: Vec<StateBatch>,
}

/// What a leader knows of the stored state. That tells its state from one that was initialized
/// since in the same state epoch, as happens when a group is deleted and created again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stored {
    /// The start offset that the coordinator has confirmed.
    pub(super) start: Offset,
    /// The highest start offset of any write. A failed write may have taken effect.
    highest_start: Offset,
    /// Whether the coordinator is known to count finished records above `start`.
    has_finished: bool,
}

impl Stored {
    fn at(start: Offset) -> Stored {
        Stored { start, highest_start: start, has_finished: false }
    }

    /// Whether the leader's load and writes explain a summary of the stored state.
    #[must_use]
    pub fn explains(&self, start: Offset, delivery_complete_count: i32) -> bool {
        let start = start.clamp(NO_START, HIGHEST_END);
        let has_forgotten =
            start == self.start && self.has_finished && delivery_complete_count == 0;
        (self.start.min(HIGHEST_END)..=self.highest_start).contains(&start) && !has_forgotten
    }
}

impl SharePartition {
    /// A share-partition whose start offset the leader has just chosen. The first write stores it.
    #[must_use]
    pub fn new(start: Offset) -> SharePartition {
        let start = start.clamp(Offset::ZERO, HIGHEST_END);
        SharePartition {
            ranges: Ranges::new(start),
            horizon: start,
            stored: Stored::at(NO_START),
            writing: None,
            unadapted: None,
            redeliveries: 0,
            discards: Discards::default(),
        }
    }

    /// The stored state. Offsets between its batches are available: acquisitions are not stored.
    #[must_use]
    pub fn load(start: Offset, batches: &[StateBatch]) -> SharePartition {
        let mut loaded = SharePartition::new(start);
        loaded.stored = Stored::at(loaded.start());
        let (ranges, mut batches) = (&mut loaded.ranges, batches.to_vec());
        batches.sort_by_key(|batch| batch.first);
        for batch in batches {
            let (first, end) = (batch.first.max(ranges.end()), batch.last.min(HIGHEST_END).plus(1));
            if end <= first {
                continue;
            }
            if first > ranges.end() {
                ranges.push(Range::new(ranges.end(), first, DeliveryState::Available));
            }
            let is_locked = batch.state == DeliveryState::Acquired;
            let state = if is_locked { DeliveryState::Available } else { batch.state };
            let delivery_count = batch.delivery_count.max(0);
            ranges.push(Range { delivery_count, ..Range::new(first, end, state) });
        }
        loaded.advance();
        loaded
    }

    /// Whether the next write would store anything.
    #[must_use]
    pub fn has_changes(&self) -> bool {
        !self.ranges.indexes().dirty.is_empty()
            || self.horizon > self.writing.map_or(self.stored.start, |(start, _)| start)
    }

    /// Whether the coordinator has a start offset. Nothing is delivered before that.
    #[must_use]
    pub fn has_stored_start(&self) -> bool {
        self.stored.start != NO_START
    }

    /// What the coordinator has, as far as the writes so far tell.
    #[must_use]
    pub fn stored(&self) -> Stored {
        self.stored
    }

    /// Takes in a summary that [`Stored::explains`]. A load does not tell the stored count.
    pub fn note_summary(&mut self, start: Offset, delivery_complete_count: i32) {
        self.stored.has_finished |= start == self.stored.start && delivery_complete_count > 0;
    }

    /// Whether a write is in flight.
    #[must_use]
    pub fn is_writing(&self) -> bool {
        self.writing.is_some()
    }

    /// Takes all changes for one write, if there are any. No write may be in flight.
    pub fn begin_write(&mut self) -> Option<Changes> {
        assert!(self.writing.is_none(), "two writes could overtake each other");
        if !self.has_changes() {
            return None;
        }
        while let Some(&first) = self.ranges.indexes().joined.first() {
            self.ranges.update(first, |range| range.durability = Durability::Dirty);
        }
        let (start, mut batches) = (self.horizon, Vec::new());
        while let Some(&first) = self.ranges.indexes().dirty.first() {
            self.ranges.update(first, |range| {
                range.durability = Durability::Writing;
                if first >= start {
                    append(&mut batches, first, range);
                }
            });
        }
        let complete = self.ranges.indexes().finished - (start.0 - self.start().0);
        let delivery_complete_count = i32::try_from(complete).unwrap_or(i32::MAX);
        self.writing = Some((start, complete > 0));
        self.stored.highest_start = self.stored.highest_start.max(start);
        Some(Changes { start, delivery_complete_count, batches })
    }

    /// The write in flight is durable: its frozen ranges take their new states.
    pub fn commit_write(&mut self, config: &ShareGroupConfig) {
        (self.stored.start, self.stored.has_finished) =
            self.writing.take().expect("a write is in flight");
        let mut written = Vec::new();
        while let Some(&first) = self.ranges.indexes().writing.first() {
            self.ranges.update(first, |range| {
                range.durability = Durability::Stored;
                range.lock.take_if(|_| range.state != DeliveryState::Acquired);
            });
            written.extend(config.backoff.map(|_| first));
        }
        self.advance();
        // While a record waits, the start offset does not remove the finished ranges behind it.
        for first in written {
            self.ranges.join_settled(first);
        }
    }

    /// The write in flight has failed, though it may yet take effect. Its frozen ranges return to
    /// their holders, and the next write repeats its other changes.
    pub fn roll_back_write(&mut self) {
        self.writing.take().expect("a write is in flight");
        while let Some(&first) = self.ranges.indexes().writing.first() {
            self.ranges.update(first, |range| {
                range.durability = Durability::Dirty;
                if range.lock.is_some() {
                    if !matches!(range.state, DeliveryState::Available | DeliveryState::Acquired) {
                        range.in_doubt = Some((range.delivery_count, range.state));
                    }
                    (range.state, range.pause) = (DeliveryState::Acquired, None);
                }
            });
        }
        self.horizon = self.start();
        self.advance();
    }
}

/// Adds a range to a write. One that was acquired again is stored as it was before that.
fn append(batches: &mut Vec<StateBatch>, first: Offset, range: &Range) {
    let (state, delivery_count) = match range.state {
        DeliveryState::Acquired => (DeliveryState::Available, range.delivery_count - 1),
        state => (state, range.delivery_count),
    };
    let last = range.end.plus(-1);
    match batches.last_mut() {
        Some(before)
            if before.last.plus(1) == first
                && (before.state, before.delivery_count) == (state, delivery_count) =>
        {
            before.last = last;
        }
        _ => batches.push(StateBatch { first, last, state, delivery_count }),
    }
}
