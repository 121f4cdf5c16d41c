//! Gives available records to a member, oldest first, out of batches that the caller has read.

use std::ops;

use crate::id::Offset;
use crate::share::DeliveryState;
use crate::share::partition::ranges::{Durability, Lock, Range};
use crate::share::partition::{DiscardCause, SharePartition};
use crate::share::settings::ShareGroupConfig;

/// One batch of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Extent {
    /// Its base offset.
    pub first: Offset,
    /// The offset behind its last.
    pub end: Offset,
    /// Where the caller keeps its bytes.
    pub bytes: ops::Range<u64>,
    /// Whether the group skips the batch as part of an aborted transaction.
    pub is_aborted: bool,
}

/// A part of the log that the caller has read.
#[derive(Clone, Copy, Debug)]
pub struct Source<'a> {
    /// Its first offset.
    pub from: Offset,
    /// All batches from there up to some offset. Offsets in a hole before a batch have no record,
    /// and are archived.
    pub extents: &'a [Extent],
}

/// What a fetch still wants, over all its partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Demand {
    /// Records.
    pub records: u32,
    /// Bytes of batches.
    pub bytes: u64,
    /// Whether it has no batch yet. Its first batch may have any size.
    pub is_empty: bool,
    /// The records after which a new range starts with the next batch.
    pub batch_size: u32,
    /// Whether `records` is exact, or is rounded up to a batch's end.
    pub is_exact: bool,
}

impl Demand {
    /// Whether the fetch takes no more.
    #[must_use]
    pub fn is_met(&self) -> bool {
        self.records == 0 || (self.bytes == 0 && !self.is_empty)
    }
}

/// Consecutive offsets that a member has acquired.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AcquiredRange {
    /// The first offset.
    pub first: Offset,
    /// The last offset, inclusive.
    pub last: Offset,
    /// The number of this delivery, from 1.
    pub delivery_count: i16,
}

/// What a member has acquired.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Acquisition {
    /// The offsets, in order.
    pub ranges: Vec<AcquiredRange>,
    /// The bytes of their batches, in order, each with the index of its source.
    pub bytes: Vec<(usize, ops::Range<u64>)>,
}

/// An acquisition under way.
struct Taking<'a> {
    demand: &'a mut Demand,
    /// Records that this partition may still give.
    records: i64,
    is_exact: bool,
    is_throttled: bool,
    /// The index of the source in use.
    source: usize,
    /// The offset behind the last batch that was taken.
    batches_end: Offset,
    taken: Acquisition,
}

impl Taking<'_> {
    /// Whether a range may follow those taken. A record that crashes its consumers must not take
    /// its neighbours to the limit: late deliveries are halved, and the last goes alone.
    fn admit(&mut self, range: &Range, limit: i16) -> bool {
        let (count, is_first) = (range.delivery_count, self.taken.ranges.is_empty());
        let late = (limit / 2 + limit % 2).max(2);
        if count < late {
            return true;
        }
        if count >= limit - 1 {
            (self.records, self.is_exact) = (1, true);
            return is_first;
        }
        if is_first {
            let share = (range.span >> (count - late + 1).min(62)).max(1);
            self.records = if self.is_exact { self.records.min(share) } else { share };
            (self.is_exact, self.is_throttled) = (true, true);
        }
        self.is_throttled
    }

    /// Takes consecutive batches, from the one with `next` up to the one that reaches `wanted`.
    /// Returns where the batches end; `next` if not even one fits.
    fn take_batches(&mut self, extents: &[Extent], next: Offset, wanted: Offset) -> Offset {
        let mut until = next;
        for extent in extents {
            if until >= wanted || extent.first > until || extent.is_aborted || !self.add(extent) {
                break;
            }
            until = extent.end;
        }
        until
    }

    fn add(&mut self, extent: &Extent) -> bool {
        if extent.end <= self.batches_end {
            return true;
        }
        let len = extent.bytes.end - extent.bytes.start;
        let fits = len <= self.demand.bytes || self.demand.is_empty;
        (self.demand.bytes, self.demand.is_empty) = (self.demand.bytes.saturating_sub(len), false);
        match self.taken.bytes.last_mut() {
            _ if !fits => return false,
            Some((source, last)) if *source == self.source && last.end == extent.bytes.start => {
                last.end = extent.bytes.end;
            }
            _ => self.taken.bytes.push((self.source, extent.bytes.clone())),
        }
        self.batches_end = extent.end;
        true
    }

    fn note(&mut self, first: Offset, end: Offset, delivery_count: i16) {
        let (len, last) = (end.0 - first.0, end.plus(-1));
        self.records -= len;
        self.demand.records =
            self.demand.records.saturating_sub(len.try_into().unwrap_or(u32::MAX));
        // First deliveries of whole batches keep the ranges that the batch size has made.
        let may_merge = self.is_exact || delivery_count > 1;
        match self.taken.ranges.last_mut() {
            Some(before)
                if may_merge
                    && before.last.plus(1) == first
                    && before.delivery_count == delivery_count =>
            {
                before.last = last;
            }
            _ => self.taken.ranges.push(AcquiredRange { first, last, delivery_count }),
        }
    }
}

impl SharePartition {
    /// Acquires records under `lock`, and lowers the demand by them. The sources are in the order
    /// of their first offsets, and may overlap.
    pub fn acquire(
        &mut self,
        sources: &[Source<'_>],
        demand: &mut Demand,
        lock: &Lock,
        config: &ShareGroupConfig,
    ) -> Acquisition {
        let mut taking = Taking {
            records: i64::from(demand.records),
            is_exact: demand.is_exact,
            demand,
            is_throttled: false,
            source: 0,
            batches_end: Offset::ZERO,
            taken: Acquisition::default(),
        };
        while taking.records > 0
            && let Some(&Source { from, extents }) = sources.get(taking.source)
        {
            let behind = taking.taken.ranges.last().map_or(from, |range| range.last.plus(1));
            let Some(next) = self.next_from(from.max(behind), config) else { break };
            let extents = &extents[extents.partition_point(|extent| extent.end <= next)..];
            let Some(extent) = extents.first() else {
                taking.source += 1;
                continue;
            };
            if next < extent.first || extent.is_aborted {
                let readable = extents.iter().find(|extent| !extent.is_aborted);
                let last = &extents[extents.len() - 1];
                self.skip(next, readable.map_or(last.end, |extent| extent.first));
            } else if !self.take_range(next, extents, &mut taking, lock, config) {
                break;
            }
        }
        taking.taken
    }

    /// Passes the records that the log has deleted. With a dead-letter topic, a record stays while
    /// its letter is due, or while a member holds the record and may yet reject it.
    pub fn pass_deleted(&mut self, log_start: Offset, config: &ShareGroupConfig) {
        if config.dead_letters.is_none() || self.start() == self.ranges.end() {
            return self.follow_log_start(log_start);
        }
        self.resume_below(log_start);
        while let Some(next) = self.next_to_pass(config).filter(|next| *next < log_start) {
            let end = self.skip(next, log_start);
            self.discards.add_run(DiscardCause::Deleted, end, end.0.abs_diff(next.0));
        }
    }

    /// Archives the available offsets from `next` on, at most up to `until`. Returns their end.
    fn skip(&mut self, next: Offset, until: Offset) -> Offset {
        if next == self.ranges.end() {
            self.ranges.push(Range::new(next, until, DeliveryState::Available));
        }
        let until = self.ranges.get(next).map_or(until, |range| range.end.min(until));
        self.ranges.update_between(next, until, |range, _| {
            (range.state, range.durability) = (DeliveryState::Archived, Durability::Dirty);
        });
        self.advance();
        until
    }

    /// Acquires one range at `next`, whose batch is the first extent. Returns whether it could.
    fn take_range(
        &mut self,
        next: Offset,
        extents: &[Extent],
        taking: &mut Taking<'_>,
        lock: &Lock,
        config: &ShareGroupConfig,
    ) -> bool {
        let room = self.room(next, config);
        let mut bound = next.plus(room.most);
        let mut most = i64::MAX;
        match self.ranges.get(next) {
            Some(range) if !taking.admit(range, config.delivery_limit) => return false,
            Some(range) => bound = bound.min(range.end),
            None if taking.is_exact => {}
            None => most = i64::from(taking.demand.batch_size.max(1)),
        }
        taking.records = taking.records.min(room.wanted);
        let wanted = next.plus(taking.records.min(most)).min(bound);
        let batches_end = taking.take_batches(extents, next, wanted);
        if batches_end == next {
            return false;
        }
        if next == self.ranges.end() {
            self.ranges.push(Range::new(next, batches_end, DeliveryState::Available));
        }
        let (end, mut count) = (batches_end.min(if taking.is_exact { wanted } else { bound }), 0);
        self.ranges.update_between(next, end, |range, _| {
            count = range.delivery_count.saturating_add(1);
            (range.state, range.delivery_count) = (DeliveryState::Acquired, count);
            range.lock = Some(lock.clone());
        });
        if count > 1 {
            self.redeliveries += end.0.abs_diff(next.0);
        }
        taking.note(next, end, count);
        true
    }

    /// Takes back an acquisition that its member has never seen, so that it counts as no delivery.
    pub fn undo(&mut self, member: &str, ranges: &[AcquiredRange]) {
        for acquired in ranges {
            self.ranges.update_between(acquired.first, acquired.last.plus(1), |range, len| {
                if range.is_held_by(member) && range.delivery_count == acquired.delivery_count {
                    (range.state, range.lock) = (DeliveryState::Available, None);
                    range.delivery_count -= 1;
                    if range.delivery_count > 0 {
                        self.redeliveries = self.redeliveries.saturating_sub(len);
                    }
                }
            });
        }
    }
}
