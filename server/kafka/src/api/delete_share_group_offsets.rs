//! DeleteShareGroupOffsets: deletes an empty share group's state in some topics (KIP-932).

use corelog_core::acl::{Operation, ResourceType};
use corelog_core::group::request::{ShareReply, ShareRequest};
use corelog_core::id::{PartitionIndex, TopicPartition};
use corelog_core::metadata::changes::Action;
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::delete_share_group_offsets::{
    DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse, DeletedShareTopic,
};
use corelog_wire::text::Str;
use corelog_wire::uuid::Uuid;

use crate::api::Handler;
use crate::authorization::Denial;
use crate::call::Call;
use crate::change_batch::ChangeBatch;
use crate::cost::{ElementLimit, ONE_STEP};
use crate::offset_changes::{self, OldOffsets};
use crate::translate::{self, ApiError};
use crate::{mirror_rules, share_groups};

const NO_OFFSETS: &str = "The group has no offsets in this topic.";

impl Handler for DeleteShareGroupOffsetsRequest {
    const DENIAL: Option<Denial<Self>> = Some(Denial {
        resource: |request, _| &*request.group_id,
        refuse: |_, _, error| refusal(error),
    });

    const ELEMENTS: Option<ElementLimit<Self>> = Some(ElementLimit {
        max: |_| ONE_STEP,
        code: ErrorCode::InvalidRequest,
        refuse: |_, _, error| refusal(error),
    });

    async fn handle(self, call: Call) -> Result<Answer, Close> {
        let response = delete(&call, self).await.map_or_else(refusal, |responses| {
            DeleteShareGroupOffsetsResponse { responses, ..Default::default() }
        });
        call.respond(response).await
    }
}

async fn delete(
    call: &Call,
    request: DeleteShareGroupOffsetsRequest,
) -> Result<Vec<DeletedShareTopic>, ApiError> {
    let (broker, image, access) = (&call.broker, call.broker.image(), call.access());
    let group = &*request.group_id;
    share_groups::check_enabled(&image)?;
    let (mut responses, mut allowed) = (Vec::new(), Vec::new());
    for name in request.topics.into_iter().map(|topic| topic.topic_name) {
        broker.shard.yield_if_needed().await;
        if let Some(topic) = image.topic(&name) {
            mirror_rules::check_offsets(call, &image, topic)?;
        }
        match access.allows(Operation::Read, ResourceType::Topic, &name) {
            true => allowed.push((image.topic(&name).map(|topic| topic.id), name)),
            false => responses.push(failed(name, ErrorCode::TopicAuthorizationFailed)),
        }
    }
    let topics = allowed.iter().filter_map(|(id, _)| image.topic_by_id((*id)?));
    let partitions = topics.flat_map(|topic| {
        (0..topic.partitions)
            .map(|at| TopicPartition { topic: topic.id, index: PartitionIndex(at) })
    });
    let mut old = OldOffsets::starts(broker, group, partitions).await;
    call.begin_change();
    let ids = allowed.iter().filter_map(|(id, _)| *id).collect();
    let reply = share_groups::ask_existing(broker, group, ShareRequest::DeleteOffsets(ids)).await?;
    let ShareReply::DeleteOffsets(results) = reply else {
        return Err(ErrorCode::UnknownServerError.into());
    };
    // As in Kafka, the denied topics come first, and those that have failed last.
    let (mut failures, mut batch) = (Vec::new(), ChangeBatch::new(call));
    for (id, topic_name) in allowed {
        broker.shard.yield_if_needed().await;
        let topic_id = id.map_or(Uuid::ZERO, |id| Uuid(id.0));
        match id.map(|id| results.get(&id)) {
            Some(Some(Ok(()))) => {
                let (group, fields) = (("share group", group), old.take(broker, &topic_name).await);
                offset_changes::push(&mut batch, Action::Deleted, group, &topic_name, fields);
                responses.push(DeletedShareTopic { topic_name, topic_id, ..Default::default() });
            }
            Some(Some(Err(error))) => {
                let failure = failed(topic_name, translate::share_state(*error));
                failures.push(DeletedShareTopic { topic_id, ..failure });
            }
            Some(None) => failures.push(DeletedShareTopic {
                error_message: Some(Str::from_static(NO_OFFSETS)),
                ..failed(topic_name, ErrorCode::UnknownTopicOrPartition)
            }),
            None => failures.push(failed(topic_name, ErrorCode::UnknownTopicOrPartition)),
        }
    }
    batch.record(call).await;
    responses.append(&mut failures);
    Ok(responses)
}

fn failed(topic_name: Str, error_code: ErrorCode) -> DeletedShareTopic {
    let error_message = Some(share_groups::message_of(error_code));
    DeletedShareTopic { topic_name, topic_id: Uuid::ZERO, error_code, error_message }
}

fn refusal(error: ApiError) -> DeleteShareGroupOffsetsResponse {
    let (error_code, error_message) = share_groups::fields(error);
    DeleteShareGroupOffsetsResponse { error_code, error_message, ..Default::default() }
}
