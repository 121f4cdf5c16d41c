//! AlterPartitionReassignments: partitions are to have other replicas (KIP-455).

use crate::error_code::ErrorCode;
use crate::text::Str;

messages! {
    /// These partitions.
    struct AlterPartitionReassignmentsRequest {
        timeout_ms: i32 = 60_000,
        allow_replication_factor_change: bool [1..; strict] = true,
        topics: Vec<ReassignableTopic>,
        // Corelog's: the bytes per second for the new replicas; 0 for no limit. Without topics, it
        // applies to the operators' reassignments in progress.
        10_400 => rate: i64 [0..] = -1,
    }

    /// Partitions of a topic.
    struct ReassignableTopic {
        name: Str,
        partitions: Vec<ReassignablePartition>,
    }

    /// A partition with its new replicas; `None` ends a reassignment.
    struct ReassignablePartition {
        partition_index: i32,
        replicas: Option<Vec<i32>>,
    }

    /// What became of them.
    struct AlterPartitionReassignmentsResponse {
        throttle_time_ms: i32,
        allow_replication_factor_change: bool [1..] = true,
        error_code: ErrorCode,
        error_message: Option<Str>,
        responses: Vec<ReassignableTopicResponse>,
        // Corelog's: the request's rate has arrived, and every registered broker applies it.
        10_400 => applies_rate: bool [0..],
    }

    /// One topic's partitions.
    struct ReassignableTopicResponse {
        name: Str,
        partitions: Vec<ReassignablePartitionResponse>,
    }

    /// One partition.
    struct ReassignablePartitionResponse {
        partition_index: i32,
        error_code: ErrorCode,
        error_message: Option<Str>,
    }
}
