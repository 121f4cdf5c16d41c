//! LeaveGroup: removes members from a classic group.

use corelog_core::group::name::{InstanceId, MemberId};
use corelog_core::group::request::{GroupError, LeaveRequest, Reply, Request};
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::leave_group::{
    LeaveGroupRequest, LeaveGroupResponse, MemberIdentity, MemberResponse,
};

use crate::api::Handler;
use crate::authorization::Denial;
use crate::broker::{AT_ONCE, Broker};
use crate::call::Call;
use crate::{groups, translate};

/// From this version on a request can name several members.
const SEVERAL_FROM: i16 = 3;

impl Handler for LeaveGroupRequest {
    const DENIAL: Option<Denial<Self>> = Some(Denial {
        resource: |request, _| &*request.group_id,
        refuse: |_, _, error| failed(error.code),
    });

    async fn handle(self, call: Call) -> Result<Answer, Close> {
        let version = call.header.version;
        let members = match version {
            ..SEVERAL_FROM => vec![MemberIdentity {
                member_id: self.member_id.clone(),
                ..MemberIdentity::default()
            }],
            _ => self.members,
        };
        let response = match leave_all(&call.broker, &self.group_id, &members).await {
            Ok(results) => answer(&call.broker, version, members, results).await,
            Err(error) => failed(translate::group(error)),
        };
        call.respond(response).await
    }
}

/// Removes members, a thousand at a time; a result for each, or an error for all.
async fn leave_all(
    broker: &Broker,
    group: &str,
    members: &[MemberIdentity],
) -> Result<Vec<Result<(), GroupError>>, GroupError> {
    let mut results = Vec::with_capacity(members.len());
    // The coordinator is asked even if there are no members.
    let mut rest = members.chunks(AT_ONCE);
    let mut next = Some(rest.next().unwrap_or_default());
    while let Some(some) = next {
        match leave(broker, group, some).await {
            Ok(left) => results.extend(left),
            Err(error) if results.is_empty() => return Err(error),
            // The earlier ones have left.
            Err(error) => results.extend(vec![Err(error); some.len()]),
        }
        next = rest.next();
    }
    Ok(results)
}

/// Removes as many members as one step can; a result for each.
async fn leave(
    broker: &Broker,
    group: &str,
    members: &[MemberIdentity],
) -> Result<Vec<Result<(), GroupError>>, GroupError> {
    let named = |member: &MemberIdentity| {
        let instance = member.group_instance_id.as_deref().map(InstanceId::from);
        (MemberId::from(&*member.member_id), instance)
    };
    let members = members.iter().map(named).collect();
    let question = Request::Leave(LeaveRequest { group: group.into(), members });
    match groups::ask(broker, group, question).await? {
        Reply::Leave(results) => results,
        _ => Err(GroupError::Unknown),
    }
}

async fn answer(
    broker: &Broker,
    version: i16,
    members: Vec<MemberIdentity>,
    results: Vec<Result<(), GroupError>>,
) -> LeaveGroupResponse {
    let code = |result: &Result<(), GroupError>| translate::group_result(*result);
    if version < SEVERAL_FROM {
        return failed(results.first().map_or(ErrorCode::None, code));
    }
    let mut responses = Vec::with_capacity(members.len());
    for (member, result) in members.into_iter().zip(&results) {
        broker.shard.yield_if_needed().await;
        responses.push(MemberResponse {
            member_id: member.member_id,
            group_instance_id: member.group_instance_id,
            error_code: code(result),
        });
    }
    LeaveGroupResponse { members: responses, ..LeaveGroupResponse::default() }
}

fn failed(error_code: ErrorCode) -> LeaveGroupResponse {
    LeaveGroupResponse { error_code, ..LeaveGroupResponse::default() }
}
