//! The records that a share-partition has given up without an acceptance and without a dead letter.

use crate::id::Offset;

/// Why a record was discarded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiscardCause {
    /// A member has rejected it, and the group has no dead-letter topic.
    Rejected,
    /// It has reached the delivery limit, and the group has no dead-letter topic.
    Exhausted,
    /// The log has deleted it before the group had finished it.
    Deleted,
}

impl DiscardCause {
    /// All causes, in the order of their numbers.
    pub const ALL: [DiscardCause; 3] =
        [DiscardCause::Rejected, DiscardCause::Exhausted, DiscardCause::Deleted];

    /// Its name in the metrics.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            DiscardCause::Rejected => "rejected",
            DiscardCause::Exhausted => "exhausted",
            DiscardCause::Deleted => "deleted",
        }
    }

    pub(super) fn of_last_delivery(is_rejected: bool) -> DiscardCause {
        if is_rejected { DiscardCause::Rejected } else { DiscardCause::Exhausted }
    }
}

/// Records that were discarded for one cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Discarded {
    /// The cause.
    pub cause: DiscardCause,
    /// Their number. Deleted offsets count even if they had no record.
    pub count: u64,
    /// The lowest offset.
    pub first: Offset,
    /// The highest offset.
    pub last: Offset,
}

/// Discarded records, summed by cause.
#[derive(Clone, Debug, Default)]
pub struct Discards(Vec<Discarded>);

impl Discards {
    /// Adds records to the sum of their cause.
    pub fn add(&mut self, more: Discarded) {
        match self.0.iter_mut().find(|sum| sum.cause == more.cause) {
            Some(sum) => {
                sum.count = sum.count.saturating_add(more.count);
                (sum.first, sum.last) = (sum.first.min(more.first), sum.last.max(more.last));
            }
            None => self.0.push(more),
        }
    }

    /// Adds the `count` offsets before `end`.
    pub(super) fn add_run(&mut self, cause: DiscardCause, end: Offset, count: u64) {
        let first = Offset(end.0.saturating_sub_unsigned(count));
        self.add(Discarded { cause, count, first, last: end.plus(-1) });
    }

    /// Whether there are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Removes the sums.
    pub fn take(&mut self) -> Vec<Discarded> {
        std::mem::take(&mut self.0)
    }
}
