//! Which offsets may be delivered next, and how many.
//!
//! Without a back-off, the window is Kafka's: a span of offsets from the oldest unfinished record.
//! With one, a waiting record must not stop those behind it. The span is then unbounded, and the
//! limits are on the records that members hold, and on the ranges that the state can come to have.

use crate::id::Offset;
use crate::share::partition::SharePartition;
use crate::share::settings::ShareGroupConfig;
use crate::share::state::MAX_BATCHES;

/// Offsets by which the rest of a batch may exceed the group's limit of records in flight. A batch
/// may have millions, and a member that acknowledges every second one needs a range for each.
pub(super) const OVERRUN: i64 = 4_096;

/// The weight of the ranges at which a group with a back-off gets no further first delivery.
pub(super) const MAX_WEIGHT: i64 = 16_000;

// A share coordinator refuses a state with more batches, also that of an earlier release.
const _: () = assert!(MAX_WEIGHT + 100 < MAX_BATCHES as i64);

/// How many offsets may be acquired from some offset on.
#[derive(Clone, Copy, Debug)]
pub(super) struct Room {
    /// No further batch is begun after so many.
    pub(super) wanted: i64,
    /// Not even the rest of a batch goes beyond so many.
    pub(super) most: i64,
}

impl SharePartition {
    /// The room from an available range on, or from the end of all. Accepted records make room
    /// while their write is in flight, but only for one more window.
    pub(super) fn room(&self, next: Offset, config: &ShareGroupConfig) -> Room {
        let (locks, indexes) = (i64::from(config.max_record_locks), self.ranges.indexes());
        if config.backoff.is_none() {
            let left = self.horizon.plus(locks).min(self.start().plus(2 * locks)).0 - next.0;
            let most = left + OVERRUN;
            return Room { wanted: if next == self.ranges.end() { left } else { i64::MAX }, most };
        }
        let wanted = (locks - indexes.acquired).min(2 * locks - indexes.locked);
        if indexes.due.contains(&next) {
            return Room { wanted, most: wanted + OVERRUN };
        }
        // A loaded state may be full of finished ranges, which only its oldest record can free.
        let free = (MAX_WEIGHT - indexes.weight).max(i64::from(next == self.horizon));
        Room { wanted, most: free.min(wanted + OVERRUN) }
    }

    fn has_room(&self, next: Offset, config: &ShareGroupConfig) -> bool {
        let Room { wanted, most } = self.room(next, config);
        wanted > 0 && most > 0 && self.has_stored_start()
    }

    /// The next offset to deliver, which the log may not have yet; `None` while the window is full.
    #[must_use]
    pub fn next_offset(&self, config: &ShareGroupConfig) -> Option<Offset> {
        self.next_from(Offset::ZERO, config)
    }

    /// The same, among the ranges that start at `from` or later.
    pub(super) fn next_from(&self, from: Offset, config: &ShareGroupConfig) -> Option<Offset> {
        self.next_retry(from, config).into_iter().chain(self.next_fresh(from, config)).min()
    }

    /// The same, for a further delivery of a record.
    #[must_use]
    pub fn next_retry(&self, from: Offset, config: &ShareGroupConfig) -> Option<Offset> {
        let first = self.ranges.indexes().due.range(from..).next().copied();
        first.filter(|first| self.has_room(*first, config))
    }

    /// The same, for a first delivery.
    #[must_use]
    pub fn next_fresh(&self, from: Offset, config: &ShareGroupConfig) -> Option<Offset> {
        let first = self.ranges.indexes().fresh.range(from..).next().copied();
        let first = first.unwrap_or(self.ranges.end());
        (first >= from && self.has_room(first, config)).then_some(first)
    }

    /// The next offset that may be passed without a delivery. With a back-off, that needs no room.
    pub(super) fn next_to_pass(&self, config: &ShareGroupConfig) -> Option<Offset> {
        if config.backoff.is_none() || !self.has_stored_start() {
            return self.next_offset(config);
        }
        let (indexes, end) = (self.ranges.indexes(), self.ranges.end());
        [indexes.due.first(), indexes.fresh.first(), Some(&end)]
            .into_iter()
            .flatten()
            .min()
            .copied()
    }
}
