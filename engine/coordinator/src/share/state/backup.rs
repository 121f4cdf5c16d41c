//! The states in a backup of `__share_group_state`, for the restore of a cluster.

use crate::id::{Offset, TopicPartition};
use crate::share::key::ShareKey;
use crate::share::state::record::{Progress, Record};
use crate::share::state::table::Table;

/// The replayed records of one partition.
#[derive(Debug, Default)]
pub struct Backup(Table);

impl Backup {
    /// Takes the next record.
    pub fn apply(&mut self, record: &Record) {
        self.0.apply(record, Offset::ZERO);
    }

    /// About the memory of the states.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.0.bytes()
    }

    /// The states, each truncated to the end of its log. A partition without an end is left out.
    pub fn lowered(
        &self,
        end_of: impl Fn(TopicPartition) -> Option<Offset>,
    ) -> Vec<(ShareKey, Progress)> {
        let states = self.0.oldest_first().filter_map(|(key, state)| {
            let mut progress = state.current.progress.clone();
            progress.truncate(end_of(key.partition)?);
            Some((key.clone(), progress))
        });
        states.collect()
    }
}
