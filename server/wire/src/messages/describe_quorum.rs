//! DescribeQuorum: who keeps the metadata, and how far each is (KIP-595, KIP-836, KIP-853).

use crate::error_code::ErrorCode;
use crate::messages::autopilot::AutopilotState;
use crate::messages::shared::NodeFinding;
use crate::text::Str;
use crate::uuid::Uuid;

messages! {
    /// Of this partition.
    struct DescribeQuorumRequest {
        topics: Vec<TopicRequest>,
        // Corelog's own.
        10_100 => include_autopilot: bool [2..],
    }

    /// Partitions of a topic.
    struct TopicRequest {
        topic_name: Str,
        partitions: Vec<PartitionRequest>,
    }

    /// A partition.
    struct PartitionRequest {
        partition_index: i32,
    }

    /// Its quorum.
    struct DescribeQuorumResponse {
        error_code: ErrorCode,
        error_message: Option<Str> [2..],
        topics: Vec<TopicResponse>,
        nodes: Vec<Node> [2..],
        // Corelog's own.
        10_000 => findings: Vec<NodeFinding> [2..],
        10_100 => autopilot: Option<AutopilotState> [2..],
    }

    /// One topic's partitions.
    struct TopicResponse {
        topic_name: Str,
        partitions: Vec<PartitionResponse>,
    }

    /// A partition's leader and replicas.
    struct PartitionResponse {
        partition_index: i32,
        error_code: ErrorCode,
        error_message: Option<Str> [2..],
        leader_id: i32,
        leader_epoch: i32,
        high_watermark: i64,
        current_voters: Vec<ReplicaState>,
        observers: Vec<ReplicaState>,
    }

    /// How far a replica is.
    struct ReplicaState {
        replica_id: i32,
        replica_directory_id: Uuid [2..],
        log_end_offset: i64,
        last_fetch_timestamp: i64 [1..] = -1,
        last_caught_up_timestamp: i64 [1..] = -1,
    }

    /// A voter's addresses.
    struct Node {
        node_id: i32,
        listeners: Vec<Listener>,
    }

    /// One of them.
    struct Listener {
        name: Str,
        host: Str,
        port: u16,
    }
}
