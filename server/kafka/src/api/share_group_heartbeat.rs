//! ShareGroupHeartbeat: a member joins a share group, stays in it, or leaves (KIP-932).

use std::sync::Arc;

use corelog_core::acl::{Operation, ResourceType};
use corelog_core::group::name::Epoch;
use corelog_core::group::request::{ConsumerStanding, ShareHeartbeat, ShareReply, ShareRequest};
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::share_group_heartbeat::{
    ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse,
};
use corelog_wire::text::Str;

use crate::api::Handler;
use crate::api::consumer_group_heartbeat::assignment;
use crate::authorization::Denial;
use crate::broker::AT_ONCE;
use crate::call::Call;
use crate::cost::{ElementLimit, ONE_STEP};
use crate::translate::ApiError;
use crate::{share_groups, share_state};

/// UTF-16 code units of a member id: those of a UUID with its dashes.
const MEMBER_ID: usize = 36;

impl Handler for ShareGroupHeartbeatRequest {
    const DENIAL: Option<Denial<Self>> = Some(Denial {
        resource: |request, _| &*request.group_id,
        refuse: |_, _, error| refusal(ApiError { message: None, ..error }),
    });

    // A member may subscribe to every topic.
    const ELEMENTS: Option<ElementLimit<Self>> = Some(ElementLimit {
        max: |image| ONE_STEP + image.topic_count(),
        code: ErrorCode::InvalidRequest,
        refuse: |_, _, error| refusal(error),
    });

    async fn handle(self, call: Call) -> Result<Answer, Close> {
        let response =
            beat(&call, self).await.map_or_else(refusal, |standing| ShareGroupHeartbeatResponse {
                member_id: Some(Str::from(standing.member.as_str())),
                member_epoch: standing.epoch.0,
                heartbeat_interval_ms: standing.interval_ms,
                assignment: standing.assignment.as_ref().map(assignment),
                ..ShareGroupHeartbeatResponse::default()
            });
        call.respond(response).await
    }
}

async fn beat(
    call: &Call,
    request: ShareGroupHeartbeatRequest,
) -> Result<ConsumerStanding, ApiError> {
    let (broker, access) = (&call.broker, call.access());
    share_groups::check_enabled(&broker.image())?;
    if !(1..=MEMBER_ID).contains(&request.member_id.encode_utf16().count()) {
        let why = format!("A member id must have 1 to {MEMBER_ID} characters.");
        return Err(ApiError::new(ErrorCode::InvalidRequest, why));
    }
    let names = request.subscribed_topic_names;
    let is_quick = names.as_ref().is_none_or(|names| names.len() <= AT_ONCE);
    let subscribe = move || {
        let is_allowed = |name: &Str| access.allows(Operation::Describe, ResourceType::Topic, name);
        let shared = |names: Vec<Str>| names.iter().map(|name| Arc::from(&**name)).collect();
        names.iter().flatten().all(is_allowed).then(|| names.map(shared))
    };
    let topics = if is_quick { subscribe() } else { broker.shard.offload(subscribe).await };
    let beat = ShareHeartbeat {
        member: (*request.member_id).into(),
        epoch: Epoch(request.member_epoch),
        rack: request.rack_id.as_deref().map(Arc::from),
        topics: topics.ok_or(ErrorCode::TopicAuthorizationFailed)?,
        client_id: call.client_id.clone(),
        client_host: call.client.host.clone(),
        client_software: call.client.software(),
    };
    let group = &*request.group_id;
    beat.check(&group.into()).map_err(|refused| share_groups::error_of(&refused))?;
    if beat.epoch != Epoch::LEFT {
        share_state::ensure_topic(broker).await;
    }
    match share_groups::ask(broker, group, ShareRequest::Heartbeat(Box::new(beat))).await? {
        ShareReply::Heartbeat(standing) => Ok(standing),
        _ => Err(ErrorCode::UnknownServerError.into()),
    }
}

fn refusal(error: ApiError) -> ShareGroupHeartbeatResponse {
    let (error_code, error_message) = (error.code, error.message);
    ShareGroupHeartbeatResponse { error_code, error_message, ..Default::default() }
}
