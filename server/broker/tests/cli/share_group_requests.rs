//! Requests to share groups, in every version, with existing, missing and invalid resources.

use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::alter_share_group_offsets::{
    AlterShareGroupOffsetsRequest, AlterSharePartition, AlterShareTopic,
};
use corelog_wire::messages::delete_share_group_offsets::{
    DeleteShareGroupOffsetsRequest, DeleteShareTopic,
};
use corelog_wire::messages::describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequest, ShareOffsetsGroup, ShareOffsetsTopic,
};
use corelog_wire::messages::share_group_describe::ShareGroupDescribeRequest;
use corelog_wire::messages::share_group_heartbeat::ShareGroupHeartbeatRequest;
use corelog_wire::text::Str;

use crate::answers::Asker;

/// `names` has the topic `t`, which exists.
pub(crate) fn ask_everything(asker: &mut Asker, names: &[Str]) {
    for (member_id, member_epoch, expected) in [
        ("m", 1, ErrorCode::GroupIdNotFound),
        ("m", 0, ErrorCode::None),
        ("m", 99, ErrorCode::FencedMemberEpoch),
        ("other", 1, ErrorCode::UnknownMemberId),
        ("", 0, ErrorCode::InvalidRequest),
        ("m", -2, ErrorCode::InvalidRequest),
    ] {
        let request = ShareGroupHeartbeatRequest {
            group_id: "busy-queue".into(),
            member_id: member_id.into(),
            member_epoch,
            rack_id: None,
            subscribed_topic_names: Some(names.to_vec()),
        };
        let response = asker.ask(1, &request).expect("a response");
        assert_eq!(response.error_code, expected, "{member_id} in epoch {member_epoch}");
    }
    for group_id in ["idle-queue", "busy-queue", "offsets", ""] {
        about_offsets(asker, group_id.into(), names);
    }
    let group_ids = names.iter().cloned().chain(["busy-queue".into()]).collect();
    asker.ask_all(&ShareGroupDescribeRequest { group_ids, include_authorized_operations: true });
}

fn about_offsets(asker: &mut Asker, group_id: Str, names: &[Str]) {
    const INDEXES: [i32; 4] = [0, 0, 2, -1];
    let start = |partition_index| AlterSharePartition { partition_index, start_offset: 0 };
    let altered =
        |topic_name| AlterShareTopic { topic_name, partitions: INDEXES.map(start).into() };
    let topics = names.iter().cloned().map(altered).collect();
    asker.ask_all(&AlterShareGroupOffsetsRequest { group_id: group_id.clone(), topics });

    let described = |topic_name| ShareOffsetsTopic { topic_name, partitions: INDEXES.into() };
    let topics = [None, Some(Vec::new()), Some(names.iter().cloned().map(described).collect())];
    let groups = topics.map(|topics| ShareOffsetsGroup { group_id: group_id.clone(), topics });
    asker.ask_all(&DescribeShareGroupOffsetsRequest { groups: groups.into() });

    let topics = names.iter().cloned().map(|topic_name| DeleteShareTopic { topic_name }).collect();
    asker.ask_all(&DeleteShareGroupOffsetsRequest { group_id, topics });
}
