//! JoinGroup: the group's coordinator answers it when the rebalance is complete.

use std::sync::Arc;

use bytes::Bytes;
use corelog_core::group::request::{
    GroupError, JoinKnows, JoinRefused, JoinRequest, Joined, Protocol, Reply, Request,
};
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::join_group::{
    JoinGroupRequest, JoinGroupResponse, JoinGroupResponseMember,
};
use corelog_wire::text::Str;

use crate::api::Handler;
use crate::authorization::Denial;
use crate::call::Call;
use crate::cost::{ElementLimit, ONE_STEP};
use crate::{groups, translate};

/// From this version on a member is given an id before it may join (KIP-394).
const MEMBER_ID_FROM: i16 = 4;
/// From this version on the response can tell the leader to skip the assignment (KIP-814).
const SKIP_FROM: i16 = 9;
/// From this version on the protocol's name may be null; before, it is empty.
const NO_PROTOCOL_FROM: i16 = 7;

impl Handler for JoinGroupRequest {
    const DENIAL: Option<Denial<Self>> = Some(Denial {
        resource: |request, _| &*request.group_id,
        refuse: |_, version, error| JoinGroupResponse {
            error_code: error.code,
            ..refused(version, GroupError::Unknown, Str::new())
        },
    });

    const ELEMENTS: Option<ElementLimit<Self>> = Some(ElementLimit {
        max: |_| ONE_STEP,
        code: ErrorCode::InvalidRequest,
        refuse: |request, version, _| {
            refused(version, GroupError::InvalidRequest, request.member_id)
        },
    });

    async fn handle(self, mut call: Call) -> Result<Answer, Close> {
        let version = call.header.version;
        let joined = groups::ask(&call.broker, &self.group_id, question(&call, &self));
        let member = Str::from(&*self.member_id);
        // The answer may take minutes. Until then the request keeps neither its frame nor memory
        // that others could wait for.
        drop(self);
        call.charge.settle(0);
        let response = match joined.await {
            Ok(Reply::Join(Ok(joined))) => accepted(joined),
            Ok(Reply::Join(Err(JoinRefused { error, member }))) => {
                refused(version, error, Str::from(member.as_str()))
            }
            Ok(_) => refused(version, GroupError::Unknown, member),
            Err(error) => refused(version, error, Str::new()),
        };
        call.respond(response).await
    }
}

fn question(call: &Call, request: &JoinGroupRequest) -> Request {
    // Copied, because the group keeps it as long as the member, and must not keep the frame.
    let protocol = |protocol: &corelog_wire::messages::join_group::JoinGroupRequestProtocol| {
        let metadata = Bytes::copy_from_slice(&protocol.metadata);
        Protocol { name: Arc::from(&*protocol.name), metadata }
    };
    // Version 0 has no rebalance timeout.
    let rebalance_ms = match call.header.version {
        0 => request.session_timeout_ms,
        _ => request.rebalance_timeout_ms,
    };
    Request::Join(Box::new(JoinRequest {
        group: (*request.group_id).into(),
        member: (*request.member_id).into(),
        instance: request.group_instance_id.as_deref().map(Into::into),
        client_id: call.client_id.clone(),
        client_host: call.client.host.clone(),
        client_software: call.client.software(),
        session_ms: request.session_timeout_ms,
        rebalance_ms,
        protocol_type: (*request.protocol_type).into(),
        protocols: request.protocols.iter().map(protocol).collect(),
        fresh: call.broker.shard.random(),
        knows: JoinKnows {
            member_id_required: call.header.version >= MEMBER_ID_FROM,
            skip_assignment: call.header.version >= SKIP_FROM,
        },
    }))
}

fn accepted(joined: Joined) -> JoinGroupResponse {
    let text = |text: Arc<str>| Str::from(&*text);
    let members = joined.members.into_iter().map(|member| JoinGroupResponseMember {
        member_id: Str::from(member.member.as_str()),
        group_instance_id: member.instance.map(|name| Str::from(name.as_str())),
        metadata: member.metadata,
    });
    JoinGroupResponse {
        generation_id: joined.generation.0,
        protocol_type: joined.protocol_type.map(text),
        protocol_name: joined.protocol.map(text),
        leader: Str::from(joined.leader.as_str()),
        skip_assignment: joined.skip_assignment,
        member_id: Str::from(joined.member.as_str()),
        members: members.collect(),
        ..JoinGroupResponse::default()
    }
}

fn refused(version: i16, error: GroupError, member_id: Str) -> JoinGroupResponse {
    let protocol_name = (version < NO_PROTOCOL_FROM).then(Str::new);
    let error_code = translate::group(error);
    JoinGroupResponse { error_code, member_id, protocol_name, ..JoinGroupResponse::default() }
}
