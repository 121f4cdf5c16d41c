//! Looks up offsets by time, and the first and last ones of partitions.

use std::collections::BTreeMap;

use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsResponse, ListOffsetsTopic,
};

use super::cluster::Cluster;
use crate::connection::Connection;
use crate::failure::{Failure, Fault, check};
use crate::fetch::{EARLIEST, EARLIEST_LOCAL, LATEST};
use crate::isolation::Isolation::{self, ReadCommitted, ReadUncommitted};
use crate::topic::Topic;

/// How long a broker may search.
const TIMEOUT_MS: i32 = 30_000;

const CONSUMER: i32 = -1;
/// The replica id to which any replica reports its log end offset.
const DEBUGGING: i32 = -2;

/// The first version with an isolation level: brokers with older ones have no transactions.
const ISOLATION_FROM: i16 = 2;

/// The offset found in each partition; none where no record is so late, or the end is unknown.
pub type Found = BTreeMap<i32, Option<i64>>;

/// What to do about OFFSET_NOT_AVAILABLE: a new leader reports no end until its high watermark has
/// reached the start of its epoch (KIP-207). Under `min.insync.replicas` that can take any time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Unavailable {
    Retry,
    Skip,
}

impl<E: Fault> Cluster<E> {
    /// The offsets of the first records that are not before `timestamp` (milliseconds, or
    /// [`EARLIEST`](crate::fetch::EARLIEST) or [`LATEST`]) in these partitions.
    pub fn offsets(
        &mut self,
        topic: &Topic,
        partitions: &[i32],
        timestamp: i64,
    ) -> Result<Found, E> {
        self.isolated_offsets(topic, partitions, timestamp, self.isolation, Unavailable::Retry)
    }

    /// The log start offsets, without waiting for those that a leader has to read from its store.
    pub fn known_starts(&mut self, topic: &Topic, partitions: &[i32]) -> Result<Found, E> {
        self.isolated_offsets(topic, partitions, EARLIEST, ReadUncommitted, Unavailable::Skip)
    }

    /// The first offsets on the leaders' disks. Brokers without tiered storage may refuse.
    pub fn local_starts(&mut self, topic: &Topic, partitions: &[i32]) -> Result<Found, E> {
        self.isolated_offsets(topic, partitions, EARLIEST_LOCAL, ReadUncommitted, Unavailable::Skip)
    }

    /// The offsets of the next records, without waiting for those that a new leader withholds.
    pub fn known_ends(&mut self, topic: &Topic, partitions: &[i32]) -> Result<Found, E> {
        self.isolated_offsets(topic, partitions, LATEST, ReadUncommitted, Unavailable::Skip)
    }

    /// Where those have to stop who read only what is committed: at the first record of an open
    /// transaction, or at the end. None where a new leader withholds it.
    pub fn stable_offsets(&mut self, topic: &Topic, partitions: &[i32]) -> Result<Found, E> {
        self.isolated_offsets(topic, partitions, LATEST, ReadCommitted, Unavailable::Skip)
    }

    fn isolated_offsets(
        &mut self,
        topic: &Topic,
        partitions: &[i32],
        timestamp: i64,
        isolation: Isolation,
        unavailable: Unavailable,
    ) -> Result<Found, E> {
        let mut found = Found::new();
        self.ask_leaders(topic, partitions, |broker, partitions| {
            let mut request = request(topic, partitions, timestamp);
            if broker.version::<ListOffsetsRequest>()? >= ISOLATION_FROM {
                request.isolation_level = isolation as i8;
            }
            let response = broker.call(&request)?;
            Ok(take(topic, response, unavailable, &mut found)?)
        })?;
        match partitions.iter().find(|index| !found.contains_key(index)) {
            None => Ok(found),
            Some(index) => Err(Failure::NoAnswer { what: name(topic, *index) }.into()),
        }
    }
}

/// The log end offsets of a broker's replicas, leaders or not; without those that are offline.
pub fn log_end_offsets(
    broker: &mut Connection,
    topic: &Topic,
    partitions: &[i32],
) -> Result<BTreeMap<i32, i64>, Failure> {
    replica_offsets(broker, topic, partitions, LATEST)
}

/// The same for the offsets of any timestamp.
pub fn replica_offsets(
    broker: &mut Connection,
    topic: &Topic,
    partitions: &[i32],
    timestamp: i64,
) -> Result<BTreeMap<i32, i64>, Failure> {
    let request =
        ListOffsetsRequest { replica_id: DEBUGGING, ..request(topic, partitions, timestamp) };
    let all = broker.call(&request)?.topics.into_iter().flat_map(|topic| topic.partitions);
    let known = all.filter(|one| one.error_code == ErrorCode::None && one.offset >= 0);
    Ok(known.map(|one| (one.partition_index, one.offset)).collect())
}

fn request(topic: &Topic, partitions: &[i32], timestamp: i64) -> ListOffsetsRequest {
    let partition = |index: &i32| ListOffsetsPartition {
        partition_index: *index,
        timestamp,
        ..Default::default()
    };
    ListOffsetsRequest {
        replica_id: CONSUMER,
        topics: vec![ListOffsetsTopic {
            name: topic.wire_name(),
            partitions: partitions.iter().map(partition).collect(),
        }],
        timeout_ms: TIMEOUT_MS,
        ..Default::default()
    }
}

fn take(
    topic: &Topic,
    response: ListOffsetsResponse,
    unavailable: Unavailable,
    found: &mut Found,
) -> Result<(), Failure> {
    for partition in response.topics.into_iter().flat_map(|topic| topic.partitions) {
        let index = partition.partition_index;
        if unavailable == Unavailable::Skip && partition.error_code == ErrorCode::OffsetNotAvailable
        {
            found.insert(index, None);
            continue;
        }
        check(partition.error_code, None, || name(topic, index))?;
        found.insert(index, (partition.offset >= 0).then_some(partition.offset));
    }
    Ok(())
}

fn name(topic: &Topic, partition: i32) -> String {
    format!("offsets of partition {partition} of `{}`", topic.name)
}

#[cfg(test)]
mod tests {
    use corelog_wire::messages::list_offsets::{
        ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
    };
    use corelog_wire::uuid::Uuid;

    use super::*;

    #[test]
    fn only_an_unavailable_offset_is_skipped() {
        let topic =
            Topic { name: "t".to_owned(), id: Uuid::ZERO, internal: false, partitions: Vec::new() };
        let skipped = Found::from([(0, None), (1, Some(7))]);
        for (error_code, unavailable, expected) in [
            (ErrorCode::OffsetNotAvailable, Unavailable::Skip, Some(skipped)),
            (ErrorCode::OffsetNotAvailable, Unavailable::Retry, None),
            (ErrorCode::NotLeaderOrFollower, Unavailable::Skip, None),
        ] {
            let partitions = vec![
                ListOffsetsPartitionResponse { error_code, ..Default::default() },
                ListOffsetsPartitionResponse {
                    partition_index: 1,
                    offset: 7,
                    ..Default::default()
                },
            ];
            let topics = vec![ListOffsetsTopicResponse { name: topic.wire_name(), partitions }];
            let response = ListOffsetsResponse { topics, ..Default::default() };
            let mut found = Found::new();
            let result = take(&topic, response, unavailable, &mut found);
            assert_eq!(result.ok().map(|()| found), expected, "{error_code:?} {unavailable:?}");
        }
    }
}
