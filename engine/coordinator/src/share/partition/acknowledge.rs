//! The ends of a delivery: an acknowledgement, the lock's expiry, the end of the holder's session,
//! and the dead letter that follows a rejection or the last attempt.

use crate::id::{Instant, Offset};
use crate::share::DeliveryState;
use crate::share::partition::ranges::{Durability, Range};
use crate::share::partition::{DiscardCause, SharePartition};
use crate::share::settings::ShareGroupConfig;

/// What a member did with a record. The numbers are Kafka's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AcknowledgeType {
    /// The offset has no record.
    Gap = 0,
    /// The record was processed.
    Accept = 1,
    /// The record is to be delivered again.
    Release = 2,
    /// The record cannot be processed.
    Reject = 3,
    /// The record's lock is to restart.
    Renew = 4,
}

/// The acknowledgements of consecutive offsets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AcknowledgementBatch {
    /// The first offset.
    pub first: Offset,
    /// The last offset, inclusive.
    pub last: Offset,
    /// One type for all offsets, or one for each.
    pub types: Vec<AcknowledgeType>,
}

impl AcknowledgementBatch {
    /// Its runs of one type, as `first..end`. The batch must be well formed and within the log.
    pub fn runs(&self) -> impl Iterator<Item = (Offset, Offset, AcknowledgeType)> {
        let mut first = self.first;
        self.types.chunk_by(PartialEq::eq).map(move |run| {
            let is_all = run.len() == self.types.len();
            let end = if is_all { self.last.plus(1) } else { first.plus(run.len() as i64) };
            (std::mem::replace(&mut first, end), end, run[0])
        })
    }

    fn is_well_formed(&self) -> bool {
        let types = self.types.len() as u64;
        self.first <= self.last
            && (types == 1 || types.checked_sub(1) == Some(self.last.0.abs_diff(self.first.0)))
    }
}

/// Why acknowledgements were refused, with the reason for the client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AcknowledgeError {
    /// The member does not hold a record, or may not renew its lock.
    InvalidRecordState(&'static str),
    /// The batches are malformed, or reach past the records in flight.
    InvalidRequest(&'static str),
}

/// Consecutive records that are due for the dead-letter topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DeadRange {
    /// The first offset.
    pub first: Offset,
    /// The last offset, inclusive.
    pub last: Offset,
    /// The deliveries of each record.
    pub delivery_count: i16,
    /// Whether a member has rejected the records. Kafka's state has no field for the cause, so
    /// after a load the delivery count decides.
    pub is_rejected: bool,
}

fn rejected(config: &ShareGroupConfig) -> DeliveryState {
    if config.dead_letters.is_some() { DeliveryState::Archiving } else { DeliveryState::Archived }
}

fn released(range: &Range, config: &ShareGroupConfig) -> DeliveryState {
    match range.delivery_count < config.delivery_limit {
        true => DeliveryState::Available,
        false => rejected(config),
    }
}

/// The state that an acknowledgement gives a range. A renewal gives none.
fn outcome(
    kind: AcknowledgeType,
    range: &Range,
    config: &ShareGroupConfig,
) -> Option<DeliveryState> {
    match kind {
        AcknowledgeType::Gap => Some(DeliveryState::Archived),
        AcknowledgeType::Accept => Some(DeliveryState::Acknowledged),
        AcknowledgeType::Release => Some(released(range, config)),
        AcknowledgeType::Reject => Some(rejected(config)),
        AcknowledgeType::Renew => None,
    }
}

/// Whether a failed write of the same delivery could overrule an acknowledgement.
fn is_contested(kind: AcknowledgeType, range: &Range, config: &ShareGroupConfig) -> bool {
    let states = range.in_doubt.zip(outcome(kind, range, config));
    states.is_some_and(|((count, failed), state)| count == range.delivery_count && failed != state)
}

impl SharePartition {
    /// Applies a member's acknowledgements, all or none. A pause begins `now`, and a renewed lock
    /// lasts until `renewed`.
    ///
    /// Returns whether their confirmation must wait for the next
    /// [`begin_write`](Self::begin_write), and for that write's success.
    pub fn acknowledge(
        &mut self,
        member: &str,
        batches: &[AcknowledgementBatch],
        (now, renewed): (Instant, Instant),
        config: &ShareGroupConfig,
    ) -> Result<bool, AcknowledgeError> {
        let is_ordered = batches.windows(2).all(|pair| pair[0].last < pair[1].first);
        if !is_ordered || !batches.iter().all(AcknowledgementBatch::is_well_formed) {
            return Err(AcknowledgeError::InvalidRequest("The batches are not in offset order."));
        }
        batches.iter().try_for_each(|batch| self.admit(member, batch, config))?;
        // An offset below the start is ignored. Its confirmation still promises no redelivery.
        let is_below = batches.first().is_some_and(|batch| batch.first < self.start());
        let mut must_wait = is_below && self.stored.start < self.start();
        for (first, end, kind) in batches.iter().flat_map(AcknowledgementBatch::runs) {
            self.ranges.update_between(first, end, |range, len| {
                let Some(state) = outcome(kind, range, config) else {
                    return range.lock.iter_mut().for_each(|lock| lock.until = renewed);
                };
                // A failed write may take effect, so a discard is reported now, and only once.
                let is_repeated = range.in_doubt == Some((range.delivery_count, state));
                if state == DeliveryState::Archived && kind != AcknowledgeType::Gap && !is_repeated
                {
                    let cause = DiscardCause::of_last_delivery(kind == AcknowledgeType::Reject);
                    self.discards.add_run(cause, range.end, len);
                }
                (range.state, range.is_rejected) = (state, Some(kind == AcknowledgeType::Reject));
                (range.durability, must_wait) = (Durability::Dirty, true);
                range.pause_from(now, config);
            });
        }
        self.advance();
        Ok(must_wait)
    }

    fn admit(
        &self,
        member: &str,
        batch: &AcknowledgementBatch,
        config: &ShareGroupConfig,
    ) -> Result<(), AcknowledgeError> {
        use AcknowledgeError::{InvalidRecordState, InvalidRequest};
        let (start, end) = (self.start(), self.ranges.end());
        if batch.last < start {
            return Ok(());
        }
        if start == end {
            return Err(InvalidRecordState("No record of the partition is in flight."));
        }
        if batch.last >= end {
            return Err(InvalidRequest("The offsets reach past the acquired records."));
        }
        for (_, range) in self.ranges.between(batch.first.max(start), batch.last.plus(1)) {
            if range.holder().is_none() {
                return Err(InvalidRecordState(
                    "A record is not acquired; its lock may have expired.",
                ));
            } else if !range.is_held_by(member) {
                return Err(InvalidRecordState("Another member holds a record."));
            }
        }
        for (first, end, kind) in batch.runs() {
            let mut ranges = self.ranges.between(first.max(start), end);
            if ranges.any(|(_, range)| is_contested(kind, range, config)) {
                return Err(InvalidRecordState(
                    "An earlier acknowledgement of another type may have taken effect.",
                ));
            }
        }
        match !config.allows_renew && batch.types.contains(&AcknowledgeType::Renew) {
            true => Err(InvalidRecordState("The group does not allow the renewal of locks.")),
            false => Ok(()),
        }
    }

    /// Releases the records whose locks have expired, and returns their number.
    pub fn expire(&mut self, now: Instant, config: &ShareGroupConfig) -> u64 {
        let held = self.ranges.indexes().acquired;
        while let Some(&(expiry, first)) = self.ranges.indexes().expiries.first()
            && expiry <= now
        {
            self.unlock(first, now, config);
        }
        self.advance();
        held.abs_diff(self.ranges.indexes().acquired)
    }

    /// Releases all records of a member whose session has ended.
    pub fn release_all(&mut self, member: &str, now: Instant, config: &ShareGroupConfig) {
        let locked = self.ranges.indexes().expiries.iter().map(|(_, first)| *first);
        let is_held =
            |first: &Offset| self.ranges.get(*first).is_some_and(|r| r.is_held_by(member));
        for first in locked.filter(is_held).collect::<Vec<_>>() {
            self.unlock(first, now, config);
        }
        self.advance();
    }

    /// Nobody waits for this change, so the range is not frozen.
    fn unlock(&mut self, first: Offset, now: Instant, config: &ShareGroupConfig) {
        self.ranges.update(first, |range| {
            (range.state, range.is_rejected) = (released(range, config), Some(false));
            (range.lock, range.durability) = (None, Durability::Dirty);
            range.pause_from(now, config);
            let is_repeated = range.in_doubt == Some((range.delivery_count, range.state));
            if range.state == DeliveryState::Archived && !is_repeated {
                let len = range.end.0.abs_diff(first.0);
                self.discards.add_run(DiscardCause::Exhausted, range.end, len);
            }
        });
    }

    /// The first offset that is due for the dead-letter topic.
    #[must_use]
    pub fn next_dead(&self) -> Option<Offset> {
        self.ranges.indexes().dead.first().copied()
    }

    /// The first `most` offsets below `until` that are due for the dead-letter topic.
    #[must_use]
    pub fn dead(&self, until: Offset, most: u32, config: &ShareGroupConfig) -> Vec<DeadRange> {
        let (mut left, mut dead) = (i64::from(most), Vec::new());
        for &first in self.ranges.indexes().dead.range(..until) {
            let Some(range) = self.ranges.get(first).filter(|_| left > 0) else { break };
            let (end, delivery_count) =
                (range.end.min(until).min(first.plus(left)), range.delivery_count);
            let is_rejected = range.is_rejected.unwrap_or(delivery_count < config.delivery_limit);
            dead.push(DeadRange { first, last: end.plus(-1), delivery_count, is_rejected });
            left -= end.0 - first.0;
        }
        dead
    }

    /// Archives the records that are due for a dead-letter topic which the group no longer has.
    pub fn discard_dead(&mut self, config: &ShareGroupConfig) {
        let ranges = self.dead(Offset(i64::MAX), u32::MAX, config);
        for DeadRange { first, last, is_rejected, .. } in &ranges {
            let cause = DiscardCause::of_last_delivery(*is_rejected);
            self.discards.add_run(cause, last.plus(1), last.0.abs_diff(first.0) + 1);
        }
        self.archive(&ranges);
    }

    /// Counts records that the log has deleted before their dead letters could get a copy.
    pub fn count_deleted(&mut self, ranges: &[DeadRange]) {
        for DeadRange { first, last, .. } in ranges {
            let count = last.0.abs_diff(first.0) + 1;
            self.discards.add_run(DiscardCause::Deleted, last.plus(1), count);
        }
    }

    /// Archives records whose dead letters are written.
    pub fn archive(&mut self, ranges: &[DeadRange]) {
        for dead in ranges {
            self.ranges.update_between(dead.first, dead.last.plus(1), |range, _| {
                assert_eq!(range.state, DeliveryState::Archiving, "{dead:?}");
                (range.state, range.durability) = (DeliveryState::Archived, Durability::Dirty);
            });
        }
        self.advance();
    }
}
