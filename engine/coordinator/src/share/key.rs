//! The name of a share-partition.

use std::fmt;
use std::sync::Arc;

use crate::id::TopicPartition;

/// One partition, as one share group consumes it.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ShareKey {
    /// The group's id.
    pub group: Arc<str>,
    /// The partition.
    pub partition: TopicPartition,
}

impl fmt::Display for ShareKey {
    /// The key of FindCoordinator, whose hash selects the partition of `__share_group_state`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}", self.group, self.partition.topic, self.partition.index.0)
    }
}
