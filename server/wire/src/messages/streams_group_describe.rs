//! StreamsGroupDescribe (KIP-1071): streams groups with their topologies, members and tasks.

use crate::error_code::ErrorCode;
use crate::messages::streams_group_heartbeat::{
    Endpoint, KeyValue, TaskIds, TaskOffset, TopicInfo,
};
use crate::messages::streams_group_topology_description_update::TopologyDescription;
use crate::text::Str;

messages! {
    /// Which groups.
    struct StreamsGroupDescribeRequest {
        group_ids: Vec<Str>,
        include_authorized_operations: bool,
        include_topology_description: bool [1..; strict],
    }

    /// One answer for each group.
    struct StreamsGroupDescribeResponse {
        throttle_time_ms: i32,
        groups: Vec<DescribedStreamsGroup>,
    }

    /// A group, or why there is none.
    struct DescribedStreamsGroup {
        error_code: ErrorCode,
        error_message: Option<Str>,
        group_id: Str,
        group_state: Str,
        group_epoch: i32,
        assignment_epoch: i32,
        topology: Option<DescribedTopology>,
        members: Vec<DescribedStreamsMember>,
        authorized_operations: i32 = i32::MIN,
        topology_description: Option<TopologyDescription> [1..],
        /// 0: not requested; 1: not stored; 2: error; 3: available.
        topology_description_status: i8 [1..],
        assignor_name: Option<Str> [1..],
    }

    /// The topics of an application.
    struct DescribedTopology {
        epoch: i32,
        subtopologies: Option<Vec<DescribedSubtopology>>,
    }

    /// A subtopology, with the partition counts of its internal topics once they are known.
    struct DescribedSubtopology {
        subtopology_id: Str,
        source_topics: Vec<Str>,
        repartition_sink_topics: Vec<Str>,
        state_changelog_topics: Vec<TopicInfo>,
        repartition_source_topics: Vec<TopicInfo>,
    }

    /// A member with its current and target tasks.
    struct DescribedStreamsMember {
        member_id: Str,
        member_epoch: i32,
        instance_id: Option<Str>,
        rack_id: Option<Str>,
        client_id: Str,
        client_host: Str,
        topology_epoch: i32,
        process_id: Str,
        user_endpoint: Option<Endpoint>,
        client_tags: Vec<KeyValue>,
        task_offsets: Vec<TaskOffset>,
        task_end_offsets: Vec<TaskOffset>,
        assignment: DescribedTasks,
        target_assignment: DescribedTasks,
        is_classic: bool,
    }

    /// Tasks by role.
    struct DescribedTasks {
        active_tasks: Vec<TaskIds>,
        standby_tasks: Vec<TaskIds>,
        warmup_tasks: Vec<TaskIds>,
    }
}
