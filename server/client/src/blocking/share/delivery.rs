//! The records that a share fetch has acquired, and the acknowledgements that wait to be sent.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use bytes::Bytes;
use corelog_wire::uuid::Uuid;

/// A topic's id and a partition's index.
pub(super) type PartitionId = (Uuid, i32);

/// What a worker says of a record. The number is the one on the wire.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Acknowledgement {
    /// The offset has no record for consumers: it is compacted, or a transaction's marker.
    Gap = 0,
    /// The record is processed.
    Accept = 1,
    /// The record is to be delivered again.
    Release = 2,
    /// The record cannot be processed.
    Reject = 3,
}

/// Offsets that are locked for this member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Acquired {
    /// The first offset.
    pub first: i64,
    /// The last offset, inclusive.
    pub last: i64,
    /// 1 at the first delivery.
    pub delivery_count: i16,
}

/// What one fetch has acquired in one partition.
#[derive(Clone, Debug)]
pub struct Delivery {
    /// The id of the topic.
    pub topic: Uuid,
    /// The index of the partition.
    pub partition: i32,
    /// Whole batches, which may also have records of other members.
    pub batches: Bytes,
    /// In order.
    pub ranges: Vec<Acquired>,
    /// The broker whose session holds the locks.
    pub(super) leader: i32,
}

impl Delivery {
    /// How many offsets are acquired.
    pub fn count(&self) -> u64 {
        self.ranges.iter().map(|range| length(range.first, range.last)).sum()
    }

    /// `None` unless the offset is acquired.
    pub fn delivery_count(&self, offset: i64) -> Option<i16> {
        let range = self.ranges.get(self.ranges.partition_point(|range| range.last < offset))?;
        (range.first <= offset).then_some(range.delivery_count)
    }
}

fn length(first: i64, last: i64) -> u64 {
    last.abs_diff(first).saturating_add(1)
}

/// Adjacent offsets with one type of acknowledgement, as its number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Run {
    pub(super) first: i64,
    pub(super) last: i64,
    pub(super) kind: i8,
}

/// The acknowledgements of one request.
#[derive(Debug, Default)]
pub(super) struct Unsent(BTreeMap<PartitionId, Vec<Run>>);

impl Unsent {
    /// Adds the acquired ones among `offsets`, and keeps the runs in the order that brokers demand.
    pub(super) fn add(&mut self, delivery: &Delivery, offsets: RangeInclusive<i64>, kind: i8) {
        let (from, to) = offsets.into_inner();
        let skipped = delivery.ranges.partition_point(|range| range.last < from);
        let ranges = delivery.ranges[skipped..].iter();
        for range in ranges.take_while(|range| from <= to && range.first <= to) {
            let (first, last) = (range.first.max(from), range.last.min(to));
            let runs = self.0.entry((delivery.topic, delivery.partition)).or_default();
            let at = runs.partition_point(|run| run.first < first);
            match runs[..at].last_mut() {
                Some(run) if run.kind == kind && run.last == first - 1 => run.last = last,
                _ => runs.insert(at, Run { first, last, kind }),
            }
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn partitions(&self) -> impl Iterator<Item = PartitionId> {
        self.0.keys().copied()
    }

    pub(super) fn runs(&self, partition: PartitionId) -> &[Run] {
        self.0.get(&partition).map_or(&[], Vec::as_slice)
    }

    /// How many offsets of this partition are acknowledged.
    pub(super) fn count(&self, partition: PartitionId) -> u64 {
        self.runs(partition).iter().map(|run| length(run.first, run.last)).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn delivery() -> Delivery {
        let range = |(first, last, delivery_count)| Acquired { first, last, delivery_count };
        let ranges = [(2, 4, 1), (5, 5, 3), (8, 9, 1)].map(range).to_vec();
        Delivery { topic: Uuid::ZERO, partition: 0, batches: Bytes::new(), ranges, leader: 1 }
    }

    #[test]
    fn only_acquired_offsets_have_a_delivery_count() {
        let counts = [1, 2, 5, 6, 9, 10].map(|offset| delivery().delivery_count(offset));
        assert_eq!(counts, [None, Some(1), Some(3), None, Some(1), None]);
        assert_eq!(delivery().count(), 6);
    }

    #[test]
    fn runs_are_acquired_merged_and_in_order() {
        type Runs = &'static [(i64, i64, i8)];
        let rows: [(Runs, Runs); 5] = [
            (&[(0, 20, 1)], &[(2, 5, 1), (8, 9, 1)]),
            (&[(2, 2, 1), (3, 3, 1), (4, 4, 2)], &[(2, 3, 1), (4, 4, 2)]),
            (&[(8, 8, 1), (3, 3, 3)], &[(3, 3, 3), (8, 8, 1)]),
            (&[(6, 7, 0)], &[]),
            (&[(4, 3, 0)], &[]),
        ];
        for (added, expected) in rows {
            let mut unsent = Unsent::default();
            for &(first, last, kind) in added {
                unsent.add(&delivery(), first..=last, kind);
            }
            let runs = unsent.runs((Uuid::ZERO, 0)).iter();
            assert_eq!(Vec::from_iter(runs.map(|run| (run.first, run.last, run.kind))), expected);
            assert_eq!(unsent.is_empty(), expected.is_empty());
        }
    }
}
