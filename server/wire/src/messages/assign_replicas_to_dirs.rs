//! AssignReplicasToDirs: a broker tells the active controller the directories of its replicas
//! (KIP-858).

use crate::error_code::ErrorCode;
use crate::uuid::Uuid;

messages! {
    /// Replicas by directory.
    struct AssignReplicasToDirsRequest {
        broker_id: i32,
        broker_epoch: i64 = -1,
        directories: Vec<DirectoryRequest>,
    }

    /// The replicas of one directory.
    struct DirectoryRequest {
        id: Uuid,
        topics: Vec<TopicRequest>,
    }

    /// The partitions of one topic.
    struct TopicRequest {
        topic_id: Uuid,
        partitions: Vec<PartitionRequest>,
    }

    /// A partition.
    struct PartitionRequest {
        partition_index: i32,
    }

    /// One result per replica.
    struct AssignReplicasToDirsResponse {
        throttle_time_ms: i32,
        error_code: ErrorCode,
        directories: Vec<DirectoryResponse>,
    }

    /// One directory's replicas.
    struct DirectoryResponse {
        id: Uuid,
        topics: Vec<TopicResponse>,
    }

    /// One topic's partitions.
    struct TopicResponse {
        topic_id: Uuid,
        partitions: Vec<PartitionResponse>,
    }

    /// The result of one.
    struct PartitionResponse {
        partition_index: i32,
        error_code: ErrorCode,
    }
}
