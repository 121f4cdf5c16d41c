//! ListOffsets: an offset of each partition, by timestamp, or at an end of the log.

use std::collections::HashSet;

use corelog_core::acl::Operation;
use corelog_core::id::{Timestamp, TopicPartition};
use corelog_core::io::request::{FoundOffset, Lookup, LookupReader, Target};
use corelog_core::log::{Isolation, ReadError};
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsPartitionResponse, ListOffsetsRequest, ListOffsetsResponse,
    ListOffsetsTopicResponse,
};
use corelog_wire::uuid::Uuid;

use crate::api::Handler;
use crate::broker::Broker;
use crate::call::Call;
use crate::replica_id;
use crate::topics;
use crate::translate;

/// A response that waits for the engine's results.
struct ListOffsetsDraft {
    response: ListOffsetsResponse,
    places: Vec<(usize, usize)>,
}

impl Handler for ListOffsetsRequest {
    async fn handle(self, call: Call) -> Result<Answer, Close> {
        let (broker, version) = (&call.broker, call.header.version);
        let (mut draft, lookups) = draft(&call, &self).await;
        broker.shard.free(self.topics).await;
        let results = broker.look_up(lookups).await;
        draft.fill(broker, results, version).await;
        call.respond(draft.response).await
    }
}

async fn draft(call: &Call, request: &ListOffsetsRequest) -> (ListOffsetsDraft, Vec<Lookup>) {
    let (broker, version) = (&call.broker, call.header.version);
    // Allocated at once: growing a very long list is a long step.
    let count = request.topics.iter().map(|topic| topic.partitions.len()).sum();
    let (response, places) = (ListOffsetsResponse::default(), Vec::with_capacity(count));
    let (mut draft, mut lookups) =
        (ListOffsetsDraft { response, places }, Vec::with_capacity(count));
    let twice = named_twice(broker, request).await;
    let (image, isolation) = (broker.image(), translate::isolation(request.isolation_level));
    let reader = replica_id::lookup_reader(broker.is_clustered(), request.replica_id);
    // Kafka applies the isolation level to consumers only.
    let isolation =
        if reader == LookupReader::Consumer { isolation } else { Isolation::ReadUncommitted };
    let claim = call.check_replica_id(request.replica_id);
    for wanted in &request.topics {
        broker.shard.yield_if_needed().await;
        let topic = call.find_topic(Operation::Describe, &image, Uuid::ZERO, &wanted.name).cloned();
        let topic = claim.and(topic);
        let is_denied = matches!(topic, Err(ErrorCode::TopicAuthorizationFailed));
        let mut partitions = Vec::with_capacity(wanted.partitions.len());
        for partition in &wanted.partitions {
            broker.shard.yield_if_needed().await;
            let partition_index = partition.partition_index;
            let mut answer = ListOffsetsPartitionResponse {
                partition_index,
                ..ListOffsetsPartitionResponse::default()
            };
            let found = topic.as_ref().map_err(|error| *error);
            let found = found.and_then(|topic| topics::partition(topic, partition_index));
            let found = match !is_denied && twice.contains(&(&wanted.name[..], partition_index)) {
                true => Err(ErrorCode::InvalidRequest),
                false => found,
            };
            match found.and_then(|found| lookup(version, reader, isolation, found, partition)) {
                Ok(lookup) => {
                    draft.places.push((draft.response.topics.len(), partitions.len()));
                    lookups.push(lookup);
                }
                Err(error) => answer.error_code = error,
            }
            partitions.push(answer);
        }
        let name = wanted.name.clone();
        draft.response.topics.push(ListOffsetsTopicResponse { name, partitions });
    }
    (draft, lookups)
}

/// Partitions that a request names more than once; Kafka answers each with INVALID_REQUEST.
async fn named_twice<'a>(
    broker: &Broker,
    request: &'a ListOffsetsRequest,
) -> HashSet<(&'a str, i32)> {
    let count = request.topics.iter().map(|topic| topic.partitions.len()).sum();
    let (mut seen, mut twice) = (HashSet::with_capacity(count), HashSet::new());
    for topic in &request.topics {
        broker.shard.yield_if_needed().await;
        for partition in &topic.partitions {
            broker.shard.yield_if_needed().await;
            let named = (&topic.name[..], partition.partition_index);
            if !seen.insert(named) {
                twice.insert(named);
            }
        }
    }
    twice
}

fn lookup(
    version: i16,
    reader: LookupReader,
    isolation: Isolation,
    partition: TopicPartition,
    wanted: &ListOffsetsPartition,
) -> Result<Lookup, ErrorCode> {
    let target = target(version, wanted.timestamp)?;
    let epoch = translate::leader_epoch(wanted.current_leader_epoch);
    Ok(Lookup { partition, epoch, target, isolation, reader })
}

/// Negative timestamps have a meaning from some version on (Kafka's `OffsetSpec`).
fn target(version: i16, timestamp: i64) -> Result<Target, ErrorCode> {
    match (timestamp, version) {
        (-1, _) => Ok(Target::Latest),
        (-2, _) => Ok(Target::Earliest),
        (-3, 7..) => Ok(Target::MaxTimestamp),
        (-4, 8..) => Ok(Target::EarliestLocal),
        (-5, 9..) => Ok(Target::LatestTiered),
        (-6, 11..) => Ok(Target::PendingUpload),
        (0.., _) => Ok(Target::At(Timestamp(timestamp))),
        _ => Err(ErrorCode::UnsupportedVersion),
    }
}

impl ListOffsetsDraft {
    async fn fill(
        &mut self,
        broker: &Broker,
        results: Vec<Result<FoundOffset, ReadError>>,
        version: i16,
    ) {
        for ((topic, partition), result) in self.places.iter().zip(results) {
            broker.shard.yield_if_needed().await;
            let answer = &mut self.response.topics[*topic].partitions[*partition];
            match result {
                Ok(FoundOffset { record: Some((offset, timestamp)), epoch }) => {
                    answer.offset = offset.0;
                    answer.timestamp = timestamp.0;
                    if version >= 4 {
                        answer.leader_epoch = epoch.0;
                    }
                }
                Ok(FoundOffset { record: None, .. }) => {}
                Err(error) => answer.error_code = error_code(error, version),
            }
        }
    }
}

fn error_code(error: ReadError, version: i16) -> ErrorCode {
    match translate::read(error) {
        // Clients of these versions would not retry (KIP-207).
        ErrorCode::OffsetNotAvailable if version < 5 => ErrorCode::LeaderNotAvailable,
        code => code,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_remote_search_is_retriable_in_every_version() {
        let codes = [4, 5].map(|version| error_code(ReadError::Remote, version));
        assert_eq!(codes, [ErrorCode::LeaderNotAvailable, ErrorCode::OffsetNotAvailable]);
    }

    #[test]
    fn partitions_are_charged_for() {
        let response = size_of::<ListOffsetsPartitionResponse>() + size_of::<(usize, usize)>();
        // Split by owner, and joined again; an allocation takes at least 32 bytes.
        let engine = 2 * (size_of::<Lookup>() + 32);
        for made in [response, engine] {
            assert!(made as u64 <= ListOffsetsRequest::COST.per_element, "{made}");
        }
    }
}
