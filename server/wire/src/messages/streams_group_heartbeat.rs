//! StreamsGroupHeartbeat (KIP-1071): a Kafka Streams client joins, stays, leaves, and gets tasks.

use crate::error_code::ErrorCode;
use crate::text::Str;

messages! {
    /// A member, and what has changed since its last heartbeat; `None` for what has not.
    struct StreamsGroupHeartbeatRequest {
        group_id: Str,
        member_id: Str,
        /// 0: joins; -1: leaves; -2: a static member leaves for a while.
        member_epoch: i32,
        endpoint_information_epoch: i32,
        instance_id: Option<Str>,
        rack_id: Option<Str>,
        rebalance_timeout_ms: i32 = -1,
        topology: Option<Topology>,
        active_tasks: Option<Vec<TaskIds>>,
        standby_tasks: Option<Vec<TaskIds>>,
        warmup_tasks: Option<Vec<TaskIds>>,
        process_id: Option<Str>,
        user_endpoint: Option<Endpoint>,
        client_tags: Option<Vec<KeyValue>>,
        task_offsets: Option<Vec<TaskOffset>>,
        task_end_offsets: Option<Vec<TaskOffset>>,
        shutdown_application: bool,
    }

    /// The topics of an application.
    struct Topology {
        epoch: i32,
        subtopologies: Vec<Subtopology>,
    }

    /// A part of a topology that has one task for each partition of its sources.
    struct Subtopology {
        subtopology_id: Str,
        source_topics: Vec<Str>,
        source_topic_regex: Vec<Str>,
        state_changelog_topics: Vec<TopicInfo>,
        repartition_sink_topics: Vec<Str>,
        repartition_source_topics: Vec<TopicInfo>,
        copartition_groups: Vec<CopartitionGroup>,
    }

    /// Topics that need equal partition counts, as indexes into the subtopology's lists.
    struct CopartitionGroup {
        source_topics: Vec<i16>,
        source_topic_regex: Vec<i16>,
        repartition_source_topics: Vec<i16>,
    }

    /// An internal topic; 0 leaves a number to the broker.
    struct TopicInfo {
        name: Str,
        partitions: i32,
        replication_factor: i16,
        topic_configs: Vec<KeyValue>,
    }

    /// A topic config or a client tag.
    struct KeyValue {
        key: Str,
        value: Str,
    }

    /// Where a member serves interactive queries.
    struct Endpoint {
        host: Str,
        port: u16,
    }

    /// The sum of a task's changelog offsets.
    struct TaskOffset {
        subtopology_id: Str,
        partition: i32,
        offset: i64,
    }

    /// Tasks of a subtopology.
    struct TaskIds {
        subtopology_id: Str,
        partitions: Vec<i32>,
    }

    /// The member's epoch, and its tasks when they have changed.
    struct StreamsGroupHeartbeatResponse {
        throttle_time_ms: i32,
        error_code: ErrorCode,
        error_message: Option<Str>,
        member_id: Str,
        member_epoch: i32,
        heartbeat_interval_ms: i32,
        acceptable_recovery_lag_legacy: i32 [..=0],
        task_offset_interval_ms: i32,
        acceptable_recovery_lag: i64 [1..] = -1,
        status: Option<Vec<Status>> = Some(Vec::new()),
        active_tasks: Option<Vec<TaskIds>>,
        standby_tasks: Option<Vec<TaskIds>>,
        warmup_tasks: Option<Vec<TaskIds>>,
        topology_description_required: bool [1..],
        endpoint_information_epoch: i32,
        partitions_by_user_endpoint: Option<Vec<EndpointToPartitions>>,
    }

    /// An obstacle that is not an error.
    struct Status {
        status_code: i8,
        status_detail: Str,
    }

    /// The source partitions of one member's tasks.
    struct EndpointToPartitions {
        user_endpoint: Endpoint,
        active_partitions: Vec<NamedPartitions>,
        standby_partitions: Vec<NamedPartitions>,
    }

    /// Partitions of a topic.
    struct NamedPartitions {
        topic: Str,
        partitions: Vec<i32>,
    }
}
