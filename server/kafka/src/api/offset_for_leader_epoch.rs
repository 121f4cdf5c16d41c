//! OffsetForLeaderEpoch: the end offsets of leader epochs, by which a client notices that the log
//! was truncated below its position.

use corelog_core::acl::Operation;
use corelog_core::id::{LeaderEpoch, TopicPartition};
use corelog_core::io::request::{FoundOffset, Lookup, LookupReader, Target};
use corelog_core::log::{Isolation, ReadError};
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::offset_for_leader_epoch::{
    LeaderEpochEnd, OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse,
    OffsetForLeaderPartition, OffsetForLeaderTopicResult,
};
use corelog_wire::uuid::Uuid;

use crate::api::Handler;
use crate::authorization;
use crate::broker::Broker;
use crate::call::Call;
use crate::topics;
use crate::translate;

/// A response that waits for the engine's results.
#[derive(Default)]
struct EpochEndsDraft {
    response: OffsetForLeaderEpochResponse,
    places: Vec<(usize, usize)>,
}

impl Handler for OffsetForLeaderEpochRequest {
    async fn handle(self, call: Call) -> Result<Answer, Close> {
        let broker = &call.broker;
        let (mut draft, lookups) = draft(&call, self).await;
        let results = broker.look_up(lookups).await;
        draft.fill(broker, results).await;
        call.respond(draft.response).await
    }
}

async fn draft(call: &Call, request: OffsetForLeaderEpochRequest) -> (EpochEndsDraft, Vec<Lookup>) {
    let broker = &call.broker;
    let is_broker = authorization::is_broker(broker, &call.client);
    let claim = call.check_replica_id(request.replica_id);
    // Allocated at once: growing a very long list is a long step.
    let count = request.topics.iter().map(|topic| topic.partitions.len()).sum();
    let mut lookups = Vec::with_capacity(count);
    let mut draft =
        EpochEndsDraft { places: Vec::with_capacity(count), ..EpochEndsDraft::default() };
    let image = broker.image();
    for wanted in request.topics {
        broker.shard.yield_if_needed().await;
        let found = topics::find(&image, Uuid::ZERO, &wanted.topic).cloned();
        let topic = match is_broker {
            true => found,
            false => call.authorized(Operation::Describe, found, &wanted.topic),
        };
        let topic = claim.and(topic);
        let mut partitions = Vec::with_capacity(wanted.partitions.len());
        for requested in &wanted.partitions {
            broker.shard.yield_if_needed().await;
            let found = topic.as_ref().map_err(|error| *error);
            let found = found.and_then(|topic| topics::partition(topic, requested.partition));
            if let Ok(partition) = found {
                draft.places.push((draft.response.topics.len(), partitions.len()));
                lookups.push(lookup(partition, requested));
            }
            partitions.push(LeaderEpochEnd {
                partition: requested.partition,
                error_code: found.err().unwrap_or(ErrorCode::None),
                ..LeaderEpochEnd::default()
            });
        }
        let topic = wanted.topic;
        draft.response.topics.push(OffsetForLeaderTopicResult { topic, partitions });
    }
    (draft, lookups)
}

fn lookup(partition: TopicPartition, requested: &OffsetForLeaderPartition) -> Lookup {
    Lookup {
        partition,
        epoch: translate::leader_epoch(requested.current_leader_epoch),
        target: Target::EpochEnd(LeaderEpoch(requested.leader_epoch)),
        isolation: Isolation::ReadUncommitted,
        // Whatever the replica id, Kafka answers on the leader only, and up to its log end.
        reader: LookupReader::Follower,
    }
}

impl EpochEndsDraft {
    async fn fill(&mut self, broker: &Broker, results: Vec<Result<FoundOffset, ReadError>>) {
        for ((topic, partition), result) in self.places.iter().zip(results) {
            broker.shard.yield_if_needed().await;
            let answer = &mut self.response.topics[*topic].partitions[*partition];
            match result {
                Ok(FoundOffset { record: Some((end, _)), epoch }) => {
                    (answer.leader_epoch, answer.end_offset) = (epoch.0, end.0);
                }
                Ok(FoundOffset { record: None, .. }) => {}
                Err(error) => answer.error_code = translate::read(error),
            }
        }
    }
}
