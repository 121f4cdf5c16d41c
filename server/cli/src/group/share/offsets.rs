//! Reads and sets the start offsets of a share group.

use std::collections::BTreeMap;

use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::alter_share_group_offsets::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse, AlterSharePartition,
    AlterShareTopic,
};
use corelog_wire::messages::describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsResponse, DescribedShareOffsets,
    ShareOffsetsGroup,
};

use crate::bulk::for_each_name;
use crate::client::{Cluster, Connection, Topic};
use crate::failure::{Failure, check};
use crate::group::committed::Committed;

/// A share-partition as its coordinators have stored it.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::group) struct Stored {
    /// `None` until the group has fetched from the partition.
    pub(in crate::group) start: Option<i64>,
    /// The unfinished records, which Kafka calls the lag, and reports from 4.2 on.
    pub(in crate::group) depth: Option<i64>,
    /// Those of which a delivery has failed. Only Corelog's coordinators report them.
    pub(in crate::group) waiting: Option<i64>,
}

/// By topic and partition.
pub(in crate::group) type Queues = BTreeMap<(String, i32), Stored>;

/// All share-partitions of a group.
pub(in crate::group) fn find(cluster: &mut Cluster, group: &str) -> Result<Queues, Failure> {
    let take = |response: DescribeShareGroupOffsetsResponse| {
        queues(group, response.groups.into_iter().next())
    };
    cluster.ask_coordinator(group, |_| request(&[group]), take)
}

/// The same for each of these groups, from their coordinator, in one request.
pub(in crate::group) fn find_all(
    broker: &mut Connection,
    groups: &[&str],
) -> Result<Vec<Result<Queues, Failure>>, Failure> {
    let name_of = |entry: &DescribedShareOffsets| entry.group_id.to_string();
    Ok(for_each_name(groups, broker.call(&request(groups))?.groups, name_of, queues))
}

/// The start offsets, which take the place of committed ones.
pub(in crate::group) fn starts(queues: &Queues) -> Committed {
    queues.iter().filter_map(|(place, queue)| Some((place.clone(), queue.start?))).collect()
}

fn request(groups: &[&str]) -> DescribeShareGroupOffsetsRequest {
    let group = |name: &&str| ShareOffsetsGroup { group_id: (*name).into(), topics: None };
    DescribeShareGroupOffsetsRequest { groups: groups.iter().map(group).collect() }
}

/// A partition with an error, such as one without a leader, keeps the figures that it has.
fn queues(group: &str, entry: Option<DescribedShareOffsets>) -> Result<Queues, Failure> {
    let what = || format!("offsets of group `{group}`");
    let entry = entry.ok_or_else(|| Failure::NoAnswer { what: what() })?;
    check(entry.error_code, entry.error_message, what)?;
    let known = |number: i64| (number >= 0).then_some(number);
    let mut found = Queues::new();
    for topic in entry.topics {
        for one in topic.partitions {
            let start = known(one.start_offset);
            let waiting = known(one.waiting_records);
            let stored = match one.error_code {
                ErrorCode::None => Stored { start, depth: known(one.lag), waiting },
                // The field's default is 0.
                _ => Stored { start: start.filter(|start| *start > 0), depth: None, waiting },
            };
            found.insert((topic.topic_name.to_string(), one.partition_index), stored);
        }
    }
    Ok(found)
}

/// Sets the start offsets of these partitions. The broker forgets which later records are finished.
pub(in crate::group) fn alter(
    cluster: &mut Cluster,
    group: &str,
    topic: &Topic,
    starts: &[(i32, i64)],
) -> Result<(), Failure> {
    let partition = |&(partition_index, start_offset): &(i32, i64)| AlterSharePartition {
        partition_index,
        start_offset,
    };
    let request = |_| AlterShareGroupOffsetsRequest {
        group_id: group.into(),
        topics: vec![AlterShareTopic {
            topic_name: topic.wire_name(),
            partitions: starts.iter().map(partition).collect(),
        }],
    };
    cluster.ask_coordinator(group, request, |response| altered(group, response))
}

fn altered(group: &str, response: AlterShareGroupOffsetsResponse) -> Result<(), Failure> {
    let what = || format!("group `{group}` cannot be reset");
    if response.error_code == ErrorCode::NonEmptyGroup {
        return Err(Failure::GroupInUse { what: what(), group: group.to_owned() });
    }
    check(response.error_code, response.error_message, what)?;
    response.responses.into_iter().flat_map(|topic| topic.partitions).try_for_each(|one| {
        let index = one.partition_index;
        check(one.error_code, one.error_message, || format!("{} in partition {index}", what()))
    })
}
