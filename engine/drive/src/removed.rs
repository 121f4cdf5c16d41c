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

/// Some of what a shard has removed.
#[derive(Clone, Debug)]
pub(crate) struct Removals(pub(crate) Arc<BTreeSet<Removed>>);

impl Removals {
    /// `None` if there are none.
    pub(crate) fn of(names: impl Iterator<Item = Removed>) -> Option<Removals> {
        let names = BTreeSet::from_iter(names);
        (!names.is_empty()).then(|| Removals(Arc::new(names)))
    }

    pub(crate) fn covers(&self, segment: SegmentId) -> bool {
        let names = [Removed::Segment(segment), Removed::Partition(segment.partition)];
        names.iter().any(|name| self.0.contains(name))
    }
}
