//! Errors that a fault explains.

use std::collections::BTreeSet;

use corelog_core::id::TopicPartition;

use crate::sim::excuse::Excuse;

/// Which errors the faults of a run excuse.
#[derive(Clone, Debug, Default)]
pub struct Excuses {
    /// Offline partitions.
    pub offline: bool,
    /// A full disk.
    pub full: bool,
    /// Files that have lost what a failed barrier was to cover, which the broker may not know yet.
    pub lost: bool,
    /// Partitions that are offline in this life, since a segment took no more.
    pub rescued: BTreeSet<TopicPartition>,
    /// Groups that could not be read.
    pub groups: bool,
    /// Partitions that have depended on a disk with faults in this life.
    pub exposed: BTreeSet<TopicPartition>,
    /// Partitions whose directory this life goes without.
    pub absent: BTreeSet<TopicPartition>,
}

impl Excuses {
    /// Whether this partition may be offline.
    #[must_use]
    pub fn offline(&self, partition: TopicPartition) -> bool {
        let may_fail = self.offline && self.exposed.contains(&partition);
        let is_away = self.rescued.contains(&partition) || self.absent.contains(&partition);
        Excuse::OfflinePartition.covers(may_fail || is_away)
    }

    /// Whether this partition may find its disk full.
    #[must_use]
    pub fn full(&self, partition: TopicPartition) -> bool {
        Excuse::FullDisk.covers(self.full && self.exposed.contains(&partition))
    }
}
