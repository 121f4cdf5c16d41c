//! SyncGroup: the group's coordinator answers it when the leader has sent the assignment.

use std::sync::Arc;

use bytes::Bytes;
use corelog_core::group::name::Generation;
use corelog_core::group::request::{GroupError, Reply, Request, SyncRequest, Synced};
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::sync_group::{SyncGroupRequest, SyncGroupResponse};
use corelog_wire::text::Str;

use crate::api::Handler;
use crate::authorization::Denial;
use crate::call::Call;
use crate::cost::{ElementLimit, ONE_STEP};
use crate::{groups, translate};

/// From this version on members have to name the group's protocol.
const PROTOCOL_FROM: i16 = 5;

impl Handler for SyncGroupRequest {
    const DENIAL: Option<Denial<Self>> = Some(Denial {
        resource: |request, _| &*request.group_id,
        refuse: |request, version, error| match lacks_protocol(&request, version) {
            true => refused(GroupError::InconsistentProtocol),
            false => SyncGroupResponse { error_code: error.code, ..Default::default() },
        },
    });

    const ELEMENTS: Option<ElementLimit<Self>> = Some(ElementLimit {
        max: |_| ONE_STEP,
        code: ErrorCode::InvalidRequest,
        refuse: |_, _, _| refused(GroupError::InvalidRequest),
    });

    async fn handle(self, mut call: Call) -> Result<Answer, Close> {
        if lacks_protocol(&self, call.header.version) {
            return call.respond(refused(GroupError::InconsistentProtocol)).await;
        }
        let synced = groups::ask(&call.broker, &self.group_id, question(&self));
        // As for JoinGroup: the answer may take minutes.
        drop(self);
        call.charge.settle(0);
        let response = match synced.await {
            Ok(Reply::Sync(Ok(synced))) => accepted(synced),
            Ok(Reply::Sync(Err(error))) | Err(error) => refused(error),
            Ok(_) => refused(GroupError::Unknown),
        };
        call.respond(response).await
    }
}

fn lacks_protocol(request: &SyncGroupRequest, version: i16) -> bool {
    version >= PROTOCOL_FROM && (request.protocol_type.is_none() || request.protocol_name.is_none())
}

fn question(request: &SyncGroupRequest) -> Request {
    let text = |text: &Str| Arc::from(&**text);
    let assignments = request.assignments.iter();
    // Assignments are copied, because the group keeps them and must not keep the frame.
    Request::Sync(SyncRequest {
        group: (*request.group_id).into(),
        member: (*request.member_id).into(),
        instance: request.group_instance_id.as_deref().map(Into::into),
        generation: Generation(request.generation_id),
        protocol_type: request.protocol_type.as_ref().map(text),
        protocol: request.protocol_name.as_ref().map(text),
        assignments: assignments
            .map(|part| ((*part.member_id).into(), Bytes::copy_from_slice(&part.assignment)))
            .collect(),
    })
}

fn accepted(synced: Synced) -> SyncGroupResponse {
    let text = |text: Arc<str>| Str::from(&*text);
    SyncGroupResponse {
        protocol_type: synced.protocol_type.map(text),
        protocol_name: synced.protocol.map(text),
        assignment: synced.assignment,
        ..SyncGroupResponse::default()
    }
}

fn refused(error: GroupError) -> SyncGroupResponse {
    SyncGroupResponse { error_code: translate::group(error), ..SyncGroupResponse::default() }
}
