//! ConsumerGroupHeartbeat: a member joins a consumer group, stays in it, or leaves (KIP-848).

use std::collections::BTreeSet;
use std::sync::Arc;

use corelog_core::acl::{Operation, ResourceType};
use corelog_core::group::lookup::Viewer;
use corelog_core::group::name::Epoch;
use corelog_core::group::partitions::Partitions;
use corelog_core::group::pattern::Pattern;
use corelog_core::group::request::{
    ConsumerHeartbeat, ConsumerStanding, GroupError, Refused, Reply, Request,
};
use corelog_core::id::TopicId;
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::consumer_group_heartbeat::{
    Assignment, ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, TopicPartitions,
};
use corelog_wire::text::Str;
use corelog_wire::uuid::Uuid;

use crate::api::Handler;
use crate::authorization::Denial;
use crate::broker::{AT_ONCE, Broker};
use crate::call::Call;
use crate::cost::{ElementLimit, ONE_STEP};
use crate::{groups, translate};

/// From this version on members choose their ids.
const NAMES_ITSELF_FROM: i16 = 1;
/// In place of a timeout that has not changed.
const UNSAID: i32 = -1;

impl Handler for ConsumerGroupHeartbeatRequest {
    const DENIAL: Option<Denial<Self>> = Some(Denial {
        resource: |request, _| &*request.group_id,
        refuse: |_, _, error| ConsumerGroupHeartbeatResponse {
            error_code: error.code,
            ..Default::default()
        },
    });

    // A member may subscribe to every topic, and own every partition.
    const ELEMENTS: Option<ElementLimit<Self>> = Some(ElementLimit {
        max: |image| 4 * ONE_STEP + 2 * image.topic_count() + image.partition_count() as usize,
        code: ErrorCode::InvalidRequest,
        refuse: |_, _, error| ConsumerGroupHeartbeatResponse {
            error_code: error.code,
            error_message: error.message,
            ..Default::default()
        },
    });

    async fn handle(self, call: Call) -> Result<Answer, Close> {
        if !groups::has_consumer_protocol(&call.broker.image()) {
            let refused = ConsumerGroupHeartbeatResponse {
                error_code: ErrorCode::UnsupportedVersion,
                error_message: Some(Str::from_static(groups::NO_CONSUMER_PROTOCOL)),
                ..ConsumerGroupHeartbeatResponse::default()
            };
            return call.respond(refused).await;
        }
        let (group, access, is_quick) = (self.group_id.clone(), call.access(), is_quick(&self));
        let client = MemberClient::of(&call, access.viewer());
        let question = move || {
            let is_allowed =
                |topic: &Str| access.allows(Operation::Describe, ResourceType::Topic, topic);
            let are_allowed = self.subscribed_topic_names.iter().flatten().all(is_allowed);
            are_allowed.then(|| question(client, self))
        };
        let beat = match is_quick {
            true => question(),
            false => call.broker.shard.offload(question).await,
        };
        let response = match beat {
            Some(beat) => respond(&call.broker, &group, beat).await,
            None => ConsumerGroupHeartbeatResponse {
                error_code: ErrorCode::TopicAuthorizationFailed,
                ..Default::default()
            },
        };
        call.respond(response).await
    }
}

async fn respond(
    broker: &Broker,
    group: &str,
    beat: ConsumerHeartbeat,
) -> ConsumerGroupHeartbeatResponse {
    // Errors of the request come before those of finding the coordinator.
    if let Err(refused) = beat.check(&broker.config.groups.coordinator.consumer) {
        return refusal(refused);
    }
    match groups::ask(broker, group, Request::ConsumerHeartbeat(Box::new(beat))).await {
        Ok(Reply::ConsumerHeartbeat(Ok(standing))) => accepted(standing),
        Ok(Reply::ConsumerHeartbeat(Err(refused))) => refusal(refused),
        Ok(_) => refusal(Refused { error: GroupError::Unknown, why: None }),
        Err(error) => refusal(Refused { error, why: None }),
    }
}

/// Whether the request is short and has no pattern to compile.
fn is_quick(request: &ConsumerGroupHeartbeatRequest) -> bool {
    let topics = request.subscribed_topic_names.as_ref().map_or(0, Vec::len);
    let owned = request.topic_partitions.iter().flatten();
    let owned: usize = owned.map(|topic| 1 + topic.partitions.len()).sum();
    let pattern = request.subscribed_topic_regex.as_deref();
    pattern.is_none_or(str::is_empty) && topics + owned <= AT_ONCE
}

/// What the coordinator is told of a member beside the request's body.
struct MemberClient {
    client_id: Arc<str>,
    client_host: Arc<str>,
    client_software: Arc<str>,
    fresh: [u8; 16],
    names_itself: bool,
    viewer: Option<Arc<Viewer>>,
}

impl MemberClient {
    fn of(call: &Call, viewer: Option<Arc<Viewer>>) -> MemberClient {
        MemberClient {
            client_id: call.client_id.clone(),
            client_host: call.client.host.clone(),
            client_software: call.client.software(),
            fresh: call.broker.shard.random(),
            names_itself: call.header.version >= NAMES_ITSELF_FROM,
            viewer,
        }
    }
}

fn question(from: MemberClient, request: ConsumerGroupHeartbeatRequest) -> ConsumerHeartbeat {
    let shared = |text: Str| -> Arc<str> { Arc::from(&*text) };
    let topics = request.subscribed_topic_names;
    let MemberClient { client_id, client_host, client_software, fresh, names_itself, viewer } =
        from;
    ConsumerHeartbeat {
        group: (*request.group_id).into(),
        member: (*request.member_id).into(),
        epoch: Epoch(request.member_epoch),
        instance: request.instance_id.as_deref().map(Into::into),
        rack: request.rack_id.map(shared),
        rebalance_ms: Some(request.rebalance_timeout_ms).filter(|ms| *ms != UNSAID),
        topics: topics.map(|names| names.into_iter().map(shared).collect::<BTreeSet<_>>()),
        regex: request.subscribed_topic_regex.map(|text| Pattern::new(&text)),
        assignor: request.server_assignor.map(shared),
        owned: request.topic_partitions.map(owned),
        client_id,
        client_host,
        client_software,
        fresh,
        names_itself,
        viewer,
    }
}

fn owned(topics: Vec<TopicPartitions>) -> Partitions {
    let partitions = topics.into_iter().flat_map(|topic| {
        let id = TopicId(topic.topic_id.0);
        topic.partitions.into_iter().map(move |index| (id, index))
    });
    partitions.collect()
}

pub(super) fn assignment(partitions: &Partitions) -> Assignment {
    let topics = partitions.topics().map(|(topic, indexes)| TopicPartitions {
        topic_id: Uuid(topic.0),
        partitions: indexes.iter().copied().collect(),
    });
    Assignment { topic_partitions: topics.collect() }
}

fn accepted(standing: ConsumerStanding) -> ConsumerGroupHeartbeatResponse {
    ConsumerGroupHeartbeatResponse {
        member_id: Some(Str::from(standing.member.as_str())),
        member_epoch: standing.epoch.0,
        heartbeat_interval_ms: standing.interval_ms,
        assignment: standing.assignment.as_ref().map(assignment),
        ..ConsumerGroupHeartbeatResponse::default()
    }
}

fn refusal(refused: Refused) -> ConsumerGroupHeartbeatResponse {
    ConsumerGroupHeartbeatResponse {
        error_code: translate::group(refused.error),
        error_message: translate::group_message(&refused),
        ..ConsumerGroupHeartbeatResponse::default()
    }
}
