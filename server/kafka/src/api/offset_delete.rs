//! OffsetDelete: deletes a group's offsets of partitions that exist.

use std::collections::BTreeMap;
use std::sync::Arc;

use corelog_core::acl::{Operation, ResourceType};
use corelog_core::group::request::{DeleteOffsetsRequest, GroupError, Reply, Request};
use corelog_core::metadata::changes::Action;
use corelog_core::metadata::{Image, Topic};
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::offset_delete::{
    OffsetDeleteRequest, OffsetDeleteRequestTopic, OffsetDeleteResponse,
    OffsetDeleteResponsePartition, OffsetDeleteResponseTopic,
};

use crate::api::Handler;
use crate::authorization::Denial;
use crate::broker::Broker;
use crate::call::Call;
use crate::change_batch::ChangeBatch;
use crate::offset_changes::{self, OldOffsets};
use crate::portions::{Indexes, Portion, Portions};
use crate::{groups, mirror_rules, topics, translate};

impl Handler for OffsetDeleteRequest {
    const DENIAL: Option<Denial<Self>> = Some(Denial {
        resource: |request, _| &*request.group_id,
        refuse: |_, _, error| OffsetDeleteResponse { error_code: error.code, ..Default::default() },
    });

    async fn handle(self, call: Call) -> Result<Answer, Close> {
        let broker = &call.broker;
        let (image, access) = (broker.image(), call.access());
        for topic in &self.topics {
            broker.shard.yield_if_needed().await;
            let Some(topic) = image.topic(&topic.name) else { continue };
            if let Err(error_code) = mirror_rules::check_offsets(&call, &image, topic) {
                return call
                    .respond(OffsetDeleteResponse { error_code, ..Default::default() })
                    .await;
            }
        }
        let mut topics = Vec::with_capacity(self.topics.len());
        let mut allowed = Vec::with_capacity(self.topics.len());
        for requested in &self.topics {
            let is_allowed = access.allows(Operation::Read, ResourceType::Topic, &requested.name);
            let mut indexes = existing(broker, &image, requested).await;
            if !is_allowed {
                indexes.clear();
            }
            topics.push((Arc::from(&*requested.name), indexes));
            allowed.push(is_allowed);
        }
        let mut old = OldOffsets::committed(broker, &self.group_id, &topics).await;
        call.begin_change();
        let deleted = delete(broker, &self.group_id, &topics).await;
        broker.shard.free(topics).await;
        let results = match deleted {
            Ok(results) => results,
            Err(error) => {
                broker.shard.free(self.topics).await;
                return call.respond(failed(error)).await;
            }
        };
        let (mut topics, mut batch) = (Vec::with_capacity(results.len()), ChangeBatch::new(&call));
        let results = results.into_values().zip(allowed);
        let results = results.map(|(result, is_allowed)| is_allowed.then_some(result));
        for (requested, result) in self.topics.into_iter().zip(results) {
            if result == Some(Ok(())) {
                let (group, topic) = (("group", &*self.group_id), &*requested.name);
                let fields = old.take(broker, topic).await;
                offset_changes::push(&mut batch, Action::Deleted, group, topic, fields);
            }
            topics.push(topic_response(broker, &image, requested, result).await);
        }
        batch.record(&call).await;
        call.respond(OffsetDeleteResponse { topics, ..OffsetDeleteResponse::default() }).await
    }
}

/// Has the coordinator delete offsets, in portions; a result for each topic, by its index.
async fn delete(
    broker: &Broker,
    group: &str,
    topics: &[Indexes],
) -> Result<BTreeMap<usize, Result<(), GroupError>>, GroupError> {
    let mut results = BTreeMap::new();
    for Portion { places, topics } in Portions::of(topics) {
        let question = DeleteOffsetsRequest { group: group.into(), topics };
        match groups::ask(broker, group, Request::DeleteOffsets(question)).await? {
            Reply::DeleteOffsets(each) => results.extend(places.into_iter().zip(each?)),
            _ => return Err(GroupError::Unknown),
        }
    }
    Ok(results)
}

fn exists(topic: Option<&Arc<Topic>>, index: i32) -> bool {
    topic.is_some_and(|topic| topics::partition(topic, index).is_ok())
}

/// The requested partitions that exist.
async fn existing(
    broker: &Broker,
    image: &Image,
    requested: &OffsetDeleteRequestTopic,
) -> Vec<i32> {
    broker.shard.yield_if_needed().await;
    let topic = image.topic(&requested.name);
    let mut indexes = Vec::new();
    for partition in &requested.partitions {
        broker.shard.yield_if_needed().await;
        indexes.extend(Some(partition.partition_index).filter(|index| exists(topic, *index)));
    }
    indexes
}

/// `result` is `None` if the client may not read the topic.
async fn topic_response(
    broker: &Broker,
    image: &Image,
    requested: OffsetDeleteRequestTopic,
    result: Option<Result<(), GroupError>>,
) -> OffsetDeleteResponseTopic {
    broker.shard.yield_if_needed().await;
    let topic = image.topic(&requested.name);
    let mut partitions = Vec::with_capacity(requested.partitions.len());
    for partition in requested.partitions {
        broker.shard.yield_if_needed().await;
        let partition_index = partition.partition_index;
        let error_code = match result {
            None => ErrorCode::TopicAuthorizationFailed,
            Some(result) if exists(topic, partition_index) => translate::group_result(result),
            Some(_) => ErrorCode::UnknownTopicOrPartition,
        };
        partitions.push(OffsetDeleteResponsePartition { partition_index, error_code });
    }
    OffsetDeleteResponseTopic { name: requested.name, partitions }
}

fn failed(error: GroupError) -> OffsetDeleteResponse {
    OffsetDeleteResponse { error_code: translate::group(error), ..OffsetDeleteResponse::default() }
}
