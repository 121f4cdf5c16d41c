//! The state that a Kafka coordinator has left in the partition, and will load again when it leads.
//!
//! Share and streams groups are not served. Their ids stay taken, and their records and offsets are
//! kept: Kafka fails to load a partition in which one id names groups of two types.

use std::collections::{BTreeMap, BTreeSet};

use crate::group::name::GroupId;
use crate::group::record::foreign::Owner;
use crate::group::record::{Foreign, Record};
use crate::group::request::{GroupError, JoinRefused, Refused, Reply, Request};

#[derive(Debug, Default)]
pub(super) struct ForeignState {
    /// Share and streams groups, with the name of their type.
    groups: BTreeMap<GroupId, &'static str>,
    /// Consumer groups with a partition metadata record.
    with_partition_metadata: BTreeSet<GroupId>,
}

impl ForeignState {
    /// A group begins with whichever of its records comes first.
    pub(super) fn replay(&mut self, id: GroupId, record: &Foreign) {
        match (record.owner(), record.is_tombstone()) {
            (Owner::Consumer, true) => _ = self.with_partition_metadata.remove(&id),
            (Owner::Consumer, false) => _ = self.with_partition_metadata.insert(id),
            (Owner::Share, false) => _ = self.groups.insert(id, "share"),
            (Owner::Streams, false) => _ = self.groups.insert(id, "streams"),
            _ if record.ends_group() => _ = self.groups.remove(&id),
            _ => {}
        }
    }

    pub(super) fn has(&self, id: &GroupId) -> bool {
        self.groups.contains_key(id)
    }

    /// The reply to a request that would change or describe a foreign group. Its offsets may be
    /// fetched and deleted.
    pub(super) fn refusal(&self, request: &Request) -> Option<Reply> {
        let not_found = |id: &GroupId| {
            let kind = self.groups.get(id)?;
            let why = format!("Group {id} is a {kind} group, which this broker does not serve.");
            Some(Refused::new(GroupError::NotFound, why))
        };
        match request {
            Request::Join(join) if self.has(&join.group) => {
                let (error, member) = (GroupError::InconsistentProtocol, join.member.clone());
                Some(Reply::Join(Err(JoinRefused { error, member })))
            }
            Request::Commit(commit) if self.has(&commit.group) => {
                Some(Reply::Commit(Err(GroupError::NotFound)))
            }
            // Whether it has members is unknown.
            Request::Delete(id) if self.has(id) => Some(Reply::Delete(Err(GroupError::NonEmpty))),
            Request::ConsumerHeartbeat(beat) => {
                Some(Reply::ConsumerHeartbeat(Err(not_found(&beat.group)?)))
            }
            Request::Describe(id) => Some(Reply::Describe(Err(not_found(id)?))),
            Request::DescribeConsumer(id) => Some(Reply::DescribeConsumer(Err(not_found(id)?))),
            _ => None,
        }
    }

    /// Ends the partition metadata of a consumer group with the group. After a compaction that
    /// record alone would bring the group back in Kafka.
    pub(super) fn with_tombstones(&self, records: Vec<Record>) -> Vec<Record> {
        if self.with_partition_metadata.is_empty() {
            return records;
        }
        let with_tombstone = |record: Record| {
            let ends = matches!(record, Record::GroupEpoch(_, None));
            let id = ends.then(|| self.with_partition_metadata.get(record.group())).flatten();
            let tombstone =
                |id: &GroupId| Record::Foreign(id.clone(), Foreign::partition_metadata_tombstone());
            id.map(tombstone).into_iter().chain([record])
        };
        records.into_iter().flat_map(with_tombstone).collect()
    }
}
