//! ShareGroupDescribe (KIP-932): the state and the members of share groups.

use crate::error_code::ErrorCode;
use crate::messages::consumer_group_describe::DescribedAssignment;
use crate::text::Str;

messages! {
    /// The groups to describe.
    struct ShareGroupDescribeRequest {
        group_ids: Vec<Str>,
        include_authorized_operations: bool,
    }

    /// One description for each group.
    struct ShareGroupDescribeResponse {
        throttle_time_ms: i32,
        groups: Vec<DescribedShareGroup>,
    }

    /// A share group, or an error.
    struct DescribedShareGroup {
        error_code: ErrorCode,
        error_message: Option<Str>,
        group_id: Str,
        group_state: Str,
        group_epoch: i32,
        assignment_epoch: i32,
        assignor_name: Str,
        members: Vec<DescribedShareMember>,
        authorized_operations: i32 = i32::MIN,
    }

    /// A member, with its subscription and its assignment.
    struct DescribedShareMember {
        member_id: Str,
        rack_id: Option<Str>,
        member_epoch: i32,
        client_id: Str,
        client_host: Str,
        subscribed_topic_names: Vec<Str>,
        assignment: DescribedAssignment,
    }
}
