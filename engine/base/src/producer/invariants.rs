//! The invariants of a partition's producers.

use std::collections::BTreeSet;

use super::Producers;
use crate::id::{Offset, TopicPartition};
use crate::invariant;

impl Producers {
    /// Panics unless every producer has exactly one place in the eviction order.
    pub(super) fn check_counts(&self) {
        assert_eq!(self.ages.len(), self.entries.len(), "producers by age and by id");
    }

    /// Panics unless the indexes agree with the entries, and no entry points at or beyond the log
    /// end offset `end`. For tests: it visits every producer.
    pub fn check_all(&self, partition: TopicPartition, end: Offset) {
        self.check_counts();
        for (id, entry) in &self.entries {
            let latest = entry.latest().offset;
            let holds = latest < end
                && entry.open().is_none_or(|first| first < end)
                && entry.batches().is_sorted_by_key(|batch| batch.last_offset)
                && !self.parked.contains(*id)
                && self.ages.is_free(latest, *id) == Some(entry.open().is_none());
            invariant::check(partition, holds, || {
                format!("log end offset {end}, {id:?}: {entry:?}")
            });
        }
        let late = self.parked.since(end).next();
        invariant::check(partition, late.is_none(), || {
            format!("log end offset {end}, and parked: {late:?}")
        });
        let open = self.entries.iter().filter_map(|(id, entry)| Some((entry.open()?, *id)));
        let (open, indexed): (BTreeSet<_>, BTreeSet<_>) =
            (open.collect(), self.transactions.all_open().collect());
        invariant::check(partition, open == indexed, || {
            format!("the open transactions are {open:?}, but the index has {indexed:?}")
        });
    }
}
