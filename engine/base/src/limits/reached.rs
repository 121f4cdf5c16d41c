//! The limits of coordinators and producers that the log reports (`docs/reference/limits.md`).

use std::sync::Arc;

/// A limit that has refused a request, or dropped state that a client may still need.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Limit {
    /// A coordinator's transactional ids take its share of memory, so many bytes.
    TransactionalIds(u64),
    /// A coordinator has so many groups.
    Groups(usize),
    /// A member of this group has a pattern that is too long, or one too many for the group.
    Patterns(Arc<str>),
    /// A classic member of this consumer group has a subscription of more than so many bytes.
    Subscription(Arc<str>, usize),
    /// A share coordinator's states take its share of memory, so many bytes.
    ShareStates(u64),
    /// A share-partition of this group would have more than so many state batches.
    StateBatches(Arc<str>, usize),
    /// Releases of records, of so many bytes, wait for the handovers of their share-partitions.
    ShareReleases(usize),
    /// Too many requests wait for a coordinator to load.
    Backlog,
    /// Writes of so many bytes wait for the coordinators of their transactions.
    Verification(usize),
    /// A partition has so many producers, and new ones come faster than it can remember them.
    Producers(usize),
    /// So many bytes of a partition await compaction, and its producers are throttled.
    CompactionBacklog(u64),
}
