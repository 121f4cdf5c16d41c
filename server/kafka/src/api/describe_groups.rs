//! DescribeGroups: classic groups with their members and assignments.

use std::sync::Arc;

use corelog_core::acl::ResourceType;
use corelog_core::group::history::Rebalance;
use corelog_core::group::request::{
    DescribedMember, Description, GroupError, Refused, Reply, Request,
};
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::describe_groups::{
    DescribeGroupsRequest, DescribeGroupsResponse, DescribedGroup, DescribedGroupMember,
    DescribedRebalance,
};
use corelog_wire::text::Str;

use crate::api::Handler;
use crate::call::Call;
use crate::cost::Cost;
use crate::group_descriptions::Descriptions;
use crate::{groups, translate};

/// From this version on a missing group is an error. Before, its state is `Dead`.
const NOT_FOUND_FROM: i16 = 6;
/// Memory for a member and for a rebalance, without their texts.
const MEMBER: usize = 512;
const REBALANCE: usize = 128;
/// The state of a missing group.
const DEAD: &str = "Dead";

impl Handler for DescribeGroupsRequest {
    const COST: Cost<Self> = Cost { per_element: 1 << 10, ..Cost::DEFAULT };

    async fn handle(self, mut call: Call) -> Result<Answer, Close> {
        let version = call.header.version;
        let (access, include) = (call.access(), self.include_authorized_operations);
        let mut groups = Vec::with_capacity(self.groups.len());
        let mut all = Descriptions::of(self.groups, |id| Request::Describe(id.into()));
        while let Some((group_id, answer)) = all.take(&call, &access).await {
            let Ok(answer) = answer else {
                call.broker.shard.yield_if_needed().await;
                let error_code = ErrorCode::GroupAuthorizationFailed;
                groups.push(DescribedGroup { group_id, error_code, ..DescribedGroup::default() });
                continue;
            };
            let allowed = access.operations_if(include, ResourceType::Group, &group_id);
            let group = match answer {
                Ok(Reply::Describe(Ok(description))) => described(*description, allowed),
                Ok(Reply::Describe(Err(refused))) => missing(version, refused, allowed),
                Err(error) => missing(version, Refused { error, why: None }, allowed),
                Ok(_) => {
                    missing(version, Refused { error: GroupError::Unknown, why: None }, allowed)
                }
            };
            let history = match self.include_history && call.may_grow() {
                true => {
                    let question = Request::History((*group_id).into());
                    rebalances(groups::ask(&call.broker, &group_id, question).await)
                }
                false => Vec::new(),
            };
            let group = DescribedGroup { group_id, history, ..group };
            call.grow_after(size(&group), || all.slow_down()).await;
            groups.push(group);
        }
        call.respond(DescribeGroupsResponse { groups, ..DescribeGroupsResponse::default() }).await
    }
}

/// Memory for a group, before and after it is encoded.
fn size(group: &DescribedGroup) -> u64 {
    let member = |member: &DescribedGroupMember| {
        let instance = member.group_instance_id.as_ref().map_or(0, |instance| instance.len());
        let client = member.client_id.len() + member.client_host.len();
        let own = member.member_metadata.len() + member.member_assignment.len();
        MEMBER + 2 * (member.member_id.len() + instance + client + own)
    };
    let members: usize = group.members.iter().map(member).sum();
    let rebalance = |rebalance: &DescribedRebalance| REBALANCE + 2 * rebalance.cause.len();
    let history: usize = group.history.iter().map(rebalance).sum();
    let why = group.error_message.as_ref().map_or(0, |why| why.len());
    (members + history + 2 * (why + group.protocol_type.len() + group.protocol_data.len())) as u64
}

fn described(description: Description, authorized_operations: i32) -> DescribedGroup {
    let text = |text: Arc<str>| Str::from(&*text);
    let member = |member: DescribedMember| DescribedGroupMember {
        member_id: Str::from(member.member.as_str()),
        group_instance_id: member.instance.map(|name| Str::from(name.as_str())),
        client_id: text(member.client_id),
        client_host: text(member.client_host),
        member_metadata: member.metadata,
        member_assignment: member.assignment,
    };
    DescribedGroup {
        group_state: Str::from_static(translate::group_state(description.state)),
        protocol_type: text(description.protocol_type),
        protocol_data: text(description.protocol),
        members: description.members.into_iter().map(member).collect(),
        authorized_operations,
        ..DescribedGroup::default()
    }
}

fn rebalances(history: Result<Reply, GroupError>) -> Vec<DescribedRebalance> {
    let Ok(Reply::History(history)) = history else { return Vec::new() };
    let rebalance = |rebalance: Rebalance| DescribedRebalance {
        time_ms: rebalance.time.0,
        cause: Str::from(rebalance.causes()),
        number: rebalance.number.unwrap_or(-1),
        took_ms: i64::try_from(rebalance.took_ms).unwrap_or(i64::MAX),
        moved: i32::try_from(rebalance.moved).unwrap_or(i32::MAX),
    };
    history.into_iter().map(rebalance).collect()
}

/// The response for a group that could not be described.
fn missing(version: i16, refused: Refused, authorized_operations: i32) -> DescribedGroup {
    let error_code = translate::group(refused.error);
    let error_message = translate::group_message(&refused).filter(|_| version >= NOT_FOUND_FROM);
    if refused.error != GroupError::NotFound {
        return DescribedGroup { error_code, error_message, ..DescribedGroup::default() };
    }
    let group_state = Str::from_static(DEAD);
    if version < NOT_FOUND_FROM {
        return DescribedGroup { group_state, authorized_operations, ..DescribedGroup::default() };
    }
    DescribedGroup { error_code, error_message, group_state, ..DescribedGroup::default() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;

    #[test]
    fn all_that_a_group_says_counts() {
        const LEN: usize = 1_000;
        let text = || Str::from("x".repeat(LEN));
        let bytes = || Bytes::from(vec![0; LEN]);
        let member = |set: fn(&mut DescribedGroupMember, Str, Bytes)| {
            let mut member = DescribedGroupMember::default();
            set(&mut member, text(), bytes());
            DescribedGroup { members: vec![member], ..DescribedGroup::default() }
        };
        let history = vec![DescribedRebalance { cause: text(), ..DescribedRebalance::default() }];
        for group in [
            member(|member, text, _| member.member_id = text),
            member(|member, text, _| member.group_instance_id = Some(text)),
            member(|member, text, _| member.client_id = text),
            member(|member, text, _| member.client_host = text),
            member(|member, _, bytes| member.member_metadata = bytes),
            member(|member, _, bytes| member.member_assignment = bytes),
            DescribedGroup { error_message: Some(text()), ..DescribedGroup::default() },
            DescribedGroup { protocol_type: text(), ..DescribedGroup::default() },
            DescribedGroup { protocol_data: text(), ..DescribedGroup::default() },
            DescribedGroup { history, ..DescribedGroup::default() },
        ] {
            assert!(size(&group) >= 2 * LEN as u64, "{group:?}");
        }
    }
}
