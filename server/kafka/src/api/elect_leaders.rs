//! ElectLeaders: with one broker, each partition has the leader that it should have. Kafka's rules
//! are in `ReplicationControlManager.electLeaders`.

use corelog_core::metadata::Image;
use corelog_core::quorum::request::Election;
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::elect_leaders::{
    ElectLeadersRequest, ElectLeadersResponse, PartitionResult, ReplicaElectionResult,
};
use corelog_wire::text::Str;

use crate::api::Handler;
use crate::authorization::Denial;
use crate::call::Call;
use crate::cost::{Cost, ExtraMemory};
use crate::forwarding::refusals::Refuse;
use crate::topics;
use crate::translate::ApiError;

/// Memory for a topic in the response to a request for all.
const TOPIC: u64 = 256;

impl Handler for ElectLeadersRequest {
    const DENIAL: Option<Denial<Self>> =
        Denial::of_cluster(|request, _, error| request.refuse(error));

    const COST: Cost<Self> = Cost {
        extra: |image, request| {
            let all = if request.topic_partitions.is_none() { image.topic_count() } else { 0 };
            ExtraMemory { request: 0, state: all as u64 * TOPIC }
        },
        ..Cost::DEFAULT
    };

    async fn handle(self, call: Call) -> Result<Answer, Close> {
        let (shard, image) = (&call.broker.shard, call.broker.image());
        let unknown = election(self.election_type).err();
        let mut results = Vec::new();
        let Some(topics) = self.topic_partitions else {
            // Of all partitions those are told that have got another leader: there are none.
            let none = |topic: Str| ReplicaElectionResult { topic, partition_result: Vec::new() };
            for topic in image.topics().filter(|_| unknown.is_none()) {
                shard.yield_if_needed().await;
                results.push(none(Str::from(&*topic.name)));
            }
            return respond(call, unknown, results).await;
        };
        results.reserve(topics.len());
        for asked in topics {
            shard.yield_if_needed().await;
            let mut partitions = Vec::with_capacity(asked.partitions.len());
            for index in asked.partitions {
                shard.yield_if_needed().await;
                let why = unknown.clone().unwrap_or_else(|| refusal(&image, &asked.topic, index));
                partitions.push(PartitionResult {
                    partition_id: index,
                    error_code: why.code,
                    error_message: why.message,
                });
            }
            results
                .push(ReplicaElectionResult { topic: asked.topic, partition_result: partitions });
        }
        respond(call, unknown, results).await
    }
}

/// Kafka's `ElectionType`.
pub(crate) fn election(election_type: i8) -> Result<Election, ApiError> {
    match election_type {
        0 => Ok(Election::Preferred),
        1 => Ok(Election::Unclean),
        _ => {
            let why = "The election type is 0 for the preferred leader, or 1 for any.";
            Err(ApiError::new(ErrorCode::InvalidRequest, why))
        }
    }
}

async fn respond(
    call: Call,
    error: Option<ApiError>,
    replica_election_results: Vec<ReplicaElectionResult>,
) -> Result<Answer, Close> {
    let (error_code, _) = ApiError::fields(error);
    let response =
        ElectLeadersResponse { error_code, replica_election_results, throttle_time_ms: 0 };
    call.respond(response).await
}

fn refusal(image: &Image, topic: &str, index: i32) -> ApiError {
    let known = image.topic(topic).ok_or(ErrorCode::UnknownTopicOrPartition);
    match known.and_then(|topic| topics::partition(topic, index)) {
        Ok(_) => {
            let why = "The partition has the leader that it should have: there is one broker.";
            ApiError::new(ErrorCode::ElectionNotNeeded, why)
        }
        Err(code) => code.into(),
    }
}
