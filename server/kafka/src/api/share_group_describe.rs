//! ShareGroupDescribe: share groups with their members and assignments (KIP-932).

use corelog_core::acl::{Operation, ResourceType};
use corelog_core::group::request::{ShareReply, ShareRequest};
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::consumer_group_describe::DescribedConsumer;
use corelog_wire::messages::share_group_describe::{
    DescribedShareGroup, DescribedShareMember, ShareGroupDescribeRequest,
    ShareGroupDescribeResponse,
};

use crate::api::Handler;
use crate::api::consumer_group_describe::{check_topics, described, size};
use crate::call::Call;
use crate::cost::Cost;
use crate::share_groups;
use crate::translate::ApiError;

impl Handler for ShareGroupDescribeRequest {
    const COST: Cost<Self> = Cost { per_element: 1 << 10, ..Cost::DEFAULT };

    async fn handle(self, mut call: Call) -> Result<Answer, Close> {
        let mut groups = Vec::with_capacity(self.group_ids.len());
        for group_id in self.group_ids {
            let group = describe(&mut call, &group_id, self.include_authorized_operations).await;
            let group = group.unwrap_or_else(|error| DescribedShareGroup {
                error_code: error.code,
                error_message: error.message,
                ..DescribedShareGroup::default()
            });
            call.grow(group.error_message.as_ref().map_or(0, |why| 2 * why.len() as u64)).await;
            groups.push(DescribedShareGroup { group_id, ..group });
        }
        call.respond(ShareGroupDescribeResponse { groups, ..Default::default() }).await
    }
}

async fn describe(
    call: &mut Call,
    id: &str,
    includes_operations: bool,
) -> Result<DescribedShareGroup, ApiError> {
    let (image, access) = (call.broker.image(), call.access());
    share_groups::check_enabled(&image)?;
    access.require(Operation::Describe, ResourceType::Group, id)?;
    if !call.may_grow() {
        return Err(ErrorCode::CoordinatorLoadInProgress.into());
    }
    let reply = share_groups::ask_existing(&call.broker, id, ShareRequest::Describe).await?;
    let ShareReply::Describe(group) = reply else {
        return Err(ErrorCode::UnknownServerError.into());
    };
    check_topics(call, &access, &image, &group).await?;
    let operations = access.operations_if(includes_operations, ResourceType::Group, id);
    // The fields are a subset of a consumer group's.
    let group = described(&image, *group, operations);
    call.grow(size(&group)).await;
    Ok(DescribedShareGroup {
        group_state: group.group_state,
        group_epoch: group.group_epoch,
        assignment_epoch: group.assignment_epoch,
        assignor_name: group.assignor_name,
        members: group.members.into_iter().map(member).collect(),
        authorized_operations: group.authorized_operations,
        ..DescribedShareGroup::default()
    })
}

fn member(member: DescribedConsumer) -> DescribedShareMember {
    DescribedShareMember {
        member_id: member.member_id,
        rack_id: member.rack_id,
        member_epoch: member.member_epoch,
        client_id: member.client_id,
        client_host: member.client_host,
        subscribed_topic_names: member.subscribed_topic_names,
        assignment: member.assignment,
    }
}
