//! DescribeProducers: the producers that partitions remember, with their open transactions.

use std::collections::BTreeMap;

use corelog_core::acl::{Operation, ResourceType};
use corelog_core::id::TopicPartition;
use corelog_core::io::request::{Reply, Request};
use corelog_core::metadata::{Image, name};
use corelog_core::producer::ActiveProducer;
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::describe_producers::{
    DescribeProducersRequest, DescribeProducersResponse, PartitionResponse, ProducerState,
    TopicResponse,
};

use crate::api::Handler;
use crate::broker::Broker;
use crate::call::Call;
use crate::topics;
use crate::translate::{self, ApiError};

/// Memory for a producer: from the engine, in the response, and encoded.
const PRODUCER: u64 = 256;

/// In place of a sequence, a time or an offset.
const NONE: i64 = -1;

/// The owners' replies, so that a partition which a request repeats costs one round trip.
type Replies = BTreeMap<TopicPartition, Result<Vec<ActiveProducer>, ApiError>>;

impl Handler for DescribeProducersRequest {
    async fn handle(self, mut call: Call) -> Result<Answer, Close> {
        let image = call.broker.image();
        let mut answered = Vec::with_capacity(self.topics.len());
        let mut replies = Replies::new();
        for topic in self.topics {
            let mut partitions = Vec::with_capacity(topic.partition_indexes.len());
            call.broker.shard.yield_if_needed().await;
            // As in Kafka, an invalid name is reported first.
            let is_denied = name::check(&topic.name).is_ok()
                && !call.allows(Operation::Read, ResourceType::Topic, &topic.name);
            for index in topic.partition_indexes {
                call.broker.shard.yield_if_needed().await;
                let producers = match call.may_grow() {
                    _ if is_denied => Err(ErrorCode::TopicAuthorizationFailed.into()),
                    true => producers(&call.broker, &image, &topic.name, index, &mut replies).await,
                    false => Err(ErrorCode::ThrottlingQuotaExceeded.into()),
                };
                call.grow(producers.as_ref().map_or(0, |all| all.len() as u64 * PRODUCER)).await;
                partitions.push(partition_response(index, producers));
            }
            answered.push(TopicResponse { name: topic.name, partitions });
        }
        let response = DescribeProducersResponse { topics: answered, ..Default::default() };
        call.respond(response).await
    }
}

async fn producers(
    broker: &Broker,
    image: &Image,
    topic: &str,
    index: i32,
    replies: &mut Replies,
) -> Result<Vec<ActiveProducer>, ApiError> {
    if name::check(topic).is_err() {
        let why = "No topic can have this name; correct it.";
        return Err(ApiError::new(ErrorCode::InvalidTopicException, why));
    }
    let topic = image.topic(topic).ok_or(ErrorCode::UnknownTopicOrPartition)?;
    let partition = topics::partition(topic, index)?;
    if let Some(reply) = replies.get(&partition) {
        return reply.clone();
    }
    let reply = match broker.shard.submit(Request::Producers(partition)).await {
        Reply::Producers(producers) => producers.map_err(|error| translate::read(error).into()),
        _ => Err(ErrorCode::UnknownServerError.into()),
    };
    replies.insert(partition, reply.clone());
    reply
}

fn partition_response(
    partition_index: i32,
    producers: Result<Vec<ActiveProducer>, ApiError>,
) -> PartitionResponse {
    let (error_code, error_message) = ApiError::fields(producers.as_ref().err().cloned());
    let active_producers = producers.unwrap_or_default().into_iter().map(producer_state).collect();
    PartitionResponse { partition_index, error_code, error_message, active_producers }
}

fn producer_state(producer: ActiveProducer) -> ProducerState {
    ProducerState {
        producer_id: producer.id.0,
        producer_epoch: i32::from(producer.epoch.0),
        last_sequence: producer.last.map_or(-1, |batch| batch.last.0),
        last_timestamp: producer.timestamp.0,
        coordinator_epoch: producer.coordinator_epoch,
        current_txn_start_offset: producer.open.map_or(NONE, |first| first.0),
    }
}
