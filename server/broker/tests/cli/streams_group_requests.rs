//! Requests to streams groups, in every version, with existing, missing and invalid resources.

use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::streams_group_describe::StreamsGroupDescribeRequest;
use corelog_wire::messages::streams_group_heartbeat::{
    StreamsGroupHeartbeatRequest, Subtopology, Topology,
};
use corelog_wire::messages::streams_group_topology_description_update::{
    StreamsGroupTopologyDescriptionUpdateRequest, SubtopologyDescription, TopologyDescription,
};
use corelog_wire::text::Str;

use crate::answers::Asker;

const GROUP: &str = "application";

fn heartbeat(member: &str, member_epoch: i32, source: &str) -> StreamsGroupHeartbeatRequest {
    let subtopology = Subtopology { source_topics: vec![source.into()], ..Default::default() };
    let topology = Topology { epoch: 0, subtopologies: vec![subtopology] };
    StreamsGroupHeartbeatRequest {
        group_id: GROUP.into(),
        member_id: member.into(),
        member_epoch,
        rebalance_timeout_ms: 60_000,
        topology: (member_epoch == 0).then_some(topology),
        active_tasks: Some(Vec::new()),
        standby_tasks: Some(Vec::new()),
        warmup_tasks: Some(Vec::new()),
        ..Default::default()
    }
}

/// `names` has the topic `t`, which exists.
pub(crate) fn ask_everything(asker: &mut Asker, names: &[Str]) {
    for (version, member, epoch, source, expected) in [
        (0, "m", 1, "t", ErrorCode::GroupIdNotFound),
        (0, "m", 0, "t", ErrorCode::None),
        (1, "m", 0, "t", ErrorCode::None),
        (1, "m", 99, "t", ErrorCode::FencedMemberEpoch),
        (1, "other", 1, "t", ErrorCode::UnknownMemberId),
        (1, "other", 0, "missing", ErrorCode::InvalidRequest),
        (1, "other", 0, "a/b", ErrorCode::StreamsInvalidTopology),
        (1, "other", 0, "__consumer_offsets", ErrorCode::StreamsInvalidTopology),
        (1, "", 0, "t", ErrorCode::InvalidRequest),
        (1, "m", -2, "t", ErrorCode::InvalidRequest),
    ] {
        let response = asker.ask(version, &heartbeat(member, epoch, source)).expect("a response");
        assert_eq!(response.error_code, expected, "{member} in epoch {epoch} reads {source}");
    }
    let graph = |count: usize| {
        let one =
            SubtopologyDescription { subtopology_id: "x".repeat(30_000).into(), nodes: vec![] };
        TopologyDescription { subtopologies: vec![one; count], global_stores: Vec::new() }
    };
    for (member, topology_epoch, count, expected) in [
        ("other", 0, 1, ErrorCode::UnknownMemberId),
        ("m", 1, 1, ErrorCode::InvalidRequest),
        ("m", 0, 40, ErrorCode::StreamsTopologyDescriptionUpdateFailed),
        ("m", 0, 1, ErrorCode::None),
    ] {
        let request = StreamsGroupTopologyDescriptionUpdateRequest {
            group_id: GROUP.into(),
            member_id: member.into(),
            topology_epoch,
            topology_description: graph(count),
        };
        assert_eq!(asker.ask(0, &request).expect("a response").error_code, expected, "{member}");
    }
    let mut describe = StreamsGroupDescribeRequest {
        group_ids: [GROUP.into()].into_iter().chain(names.iter().cloned()).collect(),
        include_authorized_operations: true,
        include_topology_description: false,
    };
    asker.ask_all(&describe);
    describe.include_topology_description = true;
    let described = asker.ask(1, &describe).expect("a response");
    assert_eq!(described.groups[0].topology_description, Some(graph(1)));
}
