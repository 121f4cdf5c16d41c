//! The partition metadata that Kafka 4.0 wrote for each consumer group. Nothing reads the record,
//! but it must end with its group: after a compaction it would bring the group back in Kafka.

use std::collections::BTreeSet;

use crate::group::name::GroupId;
use crate::group::record::Record;

/// The consumer groups that have such a record.
#[derive(Debug, Default)]
pub(super) struct PartitionMetadata(BTreeSet<GroupId>);

impl PartitionMetadata {
    pub(super) fn replay(&mut self, id: GroupId, exists: bool) {
        match exists {
            true => self.0.insert(id),
            false => self.0.remove(&id),
        };
    }

    /// Puts the record's tombstone before that of its group.
    pub(super) fn with_tombstones(&self, records: Vec<Record>) -> Vec<Record> {
        if self.0.is_empty() {
            return records;
        }
        let with_tombstone = |record: Record| {
            let ends = matches!(record, Record::GroupEpoch(_, None));
            let id = ends.then(|| self.0.get(record.group())).flatten();
            id.map(|id| Record::PartitionMetadata(id.clone(), None)).into_iter().chain([record])
        };
        records.into_iter().flat_map(with_tombstone).collect()
    }
}
