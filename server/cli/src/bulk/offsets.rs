//! The first and last offsets of the partitions of many topics.

use std::collections::BTreeMap;

use corelog_wire::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};

use super::{Brokers, PARTITIONS_PER_REQUEST, PartitionKey, by_topic, position};
use crate::client::{EARLIEST, LATEST, Topic};

const WHAT: &str = "offsets";
/// The replica id of a consumer.
const CONSUMER: i32 = -1;
const TIMEOUT_MS: i32 = 20_000;

/// Of the partitions whose leaders have reported one.
pub(crate) type Offsets = BTreeMap<PartitionKey, i64>;

/// An end of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum End {
    Earliest,
    Latest,
    /// The last stable offset: where the oldest open transaction begins.
    Stable,
}

/// One end of each of these partitions, which are in order.
pub(crate) fn find(
    brokers: &mut Brokers<'_>,
    topics: &[Topic],
    partitions: impl IntoIterator<Item = PartitionKey>,
    end: End,
) -> Offsets {
    let mut found = Offsets::new();
    for (leader, led) in brokers.by_leader(WHAT, topics, partitions) {
        for some in led.chunks(PARTITIONS_PER_REQUEST) {
            let request = request(topics, some, end);
            let response = brokers.ask(leader, WHAT, |broker| Ok(broker.call(&request)?));
            for topic in response.into_iter().flat_map(|response| response.topics) {
                let Some(at) = position(topics, &topic.name) else { continue };
                for one in topic.partitions {
                    if brokers.gaps.check(WHAT, one.error_code) && one.offset >= 0 {
                        found.insert((at, one.partition_index), one.offset);
                    }
                }
            }
        }
    }
    found
}

pub(crate) fn request(
    topics: &[Topic],
    partitions: &[PartitionKey],
    end: End,
) -> ListOffsetsRequest {
    let timestamp = if end == End::Earliest { EARLIEST } else { LATEST };
    let partition =
        |partition_index| ListOffsetsPartition { partition_index, timestamp, ..Default::default() };
    let topic = |(topic, indexes): (&Topic, Vec<i32>)| ListOffsetsTopic {
        name: topic.wire_name(),
        partitions: indexes.into_iter().map(partition).collect(),
    };
    ListOffsetsRequest {
        replica_id: CONSUMER,
        isolation_level: i8::from(end == End::Stable),
        topics: by_topic(topics, partitions).into_iter().map(topic).collect(),
        timeout_ms: TIMEOUT_MS,
    }
}
