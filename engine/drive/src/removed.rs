//! What was removed, for those who have its files open.

use std::collections::BTreeSet;
use std::sync::Arc;

use corelog_core::file::SegmentId;
use corelog_core::id::{Instant, TopicPartition};

/// Milliseconds between two messages about a shard's removed segments. The other shards only close
/// their descriptors, since no later segment has such a name.
const TELL_MS: u64 = 1_000;

/// From so many names on they are sent at once, which keeps the step of their receiver short.
const MOST_UNTOLD: usize = 1_000;

/// A removed segment, or all segments of a removed partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Removed {
    Segment(SegmentId),
    Partition(TopicPartition),
}

impl Removed {
    pub(crate) fn covers(self, segment: SegmentId) -> bool {
        match self {
            Removed::Segment(removed) => removed == segment,
            Removed::Partition(removed) => removed == segment.partition,
        }
    }
}

/// Some of what a shard has removed.
#[derive(Clone, Debug)]
pub(crate) struct Removals(pub(crate) Arc<BTreeSet<Removed>>);

impl Removals {
    pub(crate) fn covers(&self, segment: SegmentId) -> bool {
        let names = [Removed::Segment(segment), Removed::Partition(segment.partition)];
        names.iter().any(|name| self.0.contains(name))
    }
}

/// The removals of which the other shards have yet to hear.
#[derive(Debug, Default)]
pub(crate) struct Untold {
    names: BTreeSet<Removed>,
    not_before: Instant,
}

impl Untold {
    pub(crate) fn add(&mut self, removals: &Removals) {
        self.names.extend(removals.0.iter());
        // A partition may return, and its segments with the same names.
        let has_partition = removals.0.iter().any(|one| matches!(one, Removed::Partition(_)));
        if has_partition || self.names.len() >= MOST_UNTOLD {
            self.not_before = Instant(0);
        }
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        (!self.names.is_empty()).then_some(self.not_before)
    }

    /// The next message, if it is due.
    pub(crate) fn take_due(&mut self, now: Instant) -> Option<Removals> {
        self.next_deadline().filter(|due| *due <= now)?;
        self.not_before = now.plus_ms(TELL_MS);
        Some(Removals(Arc::new(std::mem::take(&mut self.names))))
    }
}

#[cfg(test)]
mod tests {
    use corelog_core::id::Offset;

    use super::*;

    #[test]
    fn removed_segments_cost_one_message_a_second_and_partitions_do_not_wait() {
        let partition = TopicPartition::METADATA;
        // The removals in 3 s, whether they are of a partition, and the messages.
        for row @ (count, is_partition, expected) in
            [(1, false, 1), (30, false, 4), (2_000, false, 4), (6_000, false, 7), (30, true, 30)]
        {
            let (mut untold, mut messages) = (Untold::default(), Vec::new());
            for number in 0..count {
                let segment = Removed::Segment(SegmentId::new(partition, Offset(number)));
                let removed = if is_partition { Removed::Partition(partition) } else { segment };
                untold.add(&Removals(Arc::new([removed].into())));
                messages.extend(untold.take_due(Instant((number * 3_000_000 / count) as u64)));
            }
            messages.extend(untold.next_deadline().and_then(|due| untold.take_due(due)));
            let names = messages.iter().map(|message| message.0.len() as i64).sum::<i64>();
            assert_eq!((messages.len(), names), (expected, count), "{row:?}");
            assert_eq!(untold.next_deadline(), None, "{row:?}");
        }
    }
}
