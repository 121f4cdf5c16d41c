//! AlterShareGroupOffsets: sets the start offsets of an empty share group (KIP-932).

use std::collections::BTreeMap;
use std::sync::Arc;

use corelog_core::acl::{Operation, ResourceType};
use corelog_core::group::request::{ShareReply, ShareRequest};
use corelog_core::id::{Offset, TopicPartition};
use corelog_core::metadata::Topic;
use corelog_core::metadata::changes::{Action, Field};
use corelog_core::share::state::StateError;
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::alter_share_group_offsets::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse, AlterShareTopic,
    AlteredSharePartition, AlteredShareTopic,
};
use corelog_wire::uuid::Uuid;

use crate::api::Handler;
use crate::authorization::Denial;
use crate::call::Call;
use crate::change_batch::ChangeBatch;
use crate::cost::{ElementLimit, ONE_STEP};
use crate::offset_changes::{self, OldOffsets};
use crate::translate::{self, ApiError};
use crate::{mirror_rules, share_groups, share_state, topics};

impl Handler for AlterShareGroupOffsetsRequest {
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
        let response = alter(&call, self).await.map_or_else(refusal, |responses| {
            AlterShareGroupOffsetsResponse { responses, ..Default::default() }
        });
        call.respond(response).await
    }
}

async fn alter(
    call: &Call,
    request: AlterShareGroupOffsetsRequest,
) -> Result<Vec<AlteredShareTopic>, ApiError> {
    let (broker, image, access) = (&call.broker, call.broker.image(), call.access());
    let group = &*request.group_id;
    share_groups::check_enabled(&image)?;
    if group.is_empty() {
        return Err(ErrorCode::InvalidGroupId.into());
    }
    if call.is_shut_out() {
        return Err(ErrorCode::CoordinatorLoadInProgress.into());
    }
    let (mut starts, mut found) = (BTreeMap::new(), Vec::new());
    for wanted in &request.topics {
        broker.shard.yield_if_needed().await;
        let topic = match access.allows(Operation::Read, ResourceType::Topic, &wanted.topic_name) {
            true => image.topic(&wanted.topic_name).ok_or(ErrorCode::UnknownTopicOrPartition),
            false => Err(ErrorCode::TopicAuthorizationFailed),
        };
        let topic = topic.and_then(|topic| mirror_rules::check_offsets(call, &image, topic));
        for one in &wanted.partitions {
            broker.shard.yield_if_needed().await;
            let partition = topic.and_then(|topic| topics::partition(topic, one.partition_index));
            starts.extend(partition.ok().map(|partition| (partition, Offset(one.start_offset))));
        }
        found.push((wanted, topic));
    }
    let old = OldOffsets::starts(broker, group, starts.keys().copied()).await;
    call.begin_change();
    share_state::ensure_topic(broker).await;
    let reply = share_groups::ask(broker, group, ShareRequest::AlterOffsets(starts)).await?;
    let ShareReply::AlterOffsets(failures) = reply else {
        return Err(ErrorCode::UnknownServerError.into());
    };
    // As in Kafka, the topics that were refused come first.
    found.sort_by_key(|(_, topic)| topic.is_ok());
    let (mut responses, mut batch) = (Vec::with_capacity(found.len()), ChangeBatch::new(call));
    for (wanted, topic) in found {
        broker.shard.yield_if_needed().await;
        let response = topic_response(call, wanted, topic, &failures).await;
        let is_set = response.partitions.iter().any(|one| one.error_code == ErrorCode::None);
        if is_set && !call.is_restore() {
            let (group, topic) = (("share group", group), &*wanted.topic_name);
            let fields = changed(call, wanted, &response, &old).await;
            offset_changes::push(&mut batch, Action::Altered, group, topic, fields);
        }
        responses.push(response);
    }
    batch.record(call).await;
    Ok(responses)
}

/// The start offsets of a topic that have changed.
async fn changed(
    call: &Call,
    wanted: &AlterShareTopic,
    response: &AlteredShareTopic,
    old: &OldOffsets,
) -> Vec<Field> {
    let (topic, mut fields) = (&*wanted.topic_name, Vec::new());
    for (one, result) in wanted.partitions.iter().zip(&response.partitions) {
        call.broker.shard.yield_if_needed().await;
        let (old, new) = (old.get(topic, one.partition_index), Some(one.start_offset));
        if result.error_code == ErrorCode::None && old != new {
            fields.push(offset_changes::field(topic, one.partition_index, old, new));
        }
    }
    fields
}

async fn topic_response(
    call: &Call,
    wanted: &AlterShareTopic,
    topic: Result<&Arc<Topic>, ErrorCode>,
    failures: &BTreeMap<TopicPartition, StateError>,
) -> AlteredShareTopic {
    let mut partitions = Vec::with_capacity(wanted.partitions.len());
    for partition_index in wanted.partitions.iter().map(|one| one.partition_index) {
        call.broker.shard.yield_if_needed().await;
        let error = match topic.and_then(|topic| topics::partition(topic, partition_index)) {
            Ok(partition) => failures.get(&partition).map(|error| translate::share_state(*error)),
            Err(code) => Some(code),
        };
        let error_code = error.unwrap_or(ErrorCode::None);
        let error_message = error.map(share_groups::message_of);
        partitions.push(AlteredSharePartition { partition_index, error_code, error_message });
    }
    let topic_id = topic.map_or(Uuid::ZERO, |topic| Uuid(topic.id.0));
    AlteredShareTopic { topic_name: wanted.topic_name.clone(), topic_id, partitions }
}

fn refusal(error: ApiError) -> AlterShareGroupOffsetsResponse {
    let (error_code, error_message) = share_groups::fields(error);
    AlterShareGroupOffsetsResponse { error_code, error_message, ..Default::default() }
}
