//! What was removed, for those who have its files open.

use std::collections::BTreeSet;
use std::sync::Arc;

use corelog_core::file::SegmentId;
use corelog_core::id::TopicPartition;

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

/// All that one turn of a shard removes.
#[derive(Clone, Debug)]
pub(crate) struct Removals(pub(crate) Arc<BTreeSet<Removed>>);

impl Removals {
    pub(crate) fn covers(&self, segment: SegmentId) -> bool {
        let names = [Removed::Segment(segment), Removed::Partition(segment.partition)];
        names.iter().any(|name| self.0.contains(name))
    }
}
