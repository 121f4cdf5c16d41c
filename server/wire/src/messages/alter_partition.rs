//! AlterPartition: a leader asks the active controller to change ISRs (KIP-497, KIP-903).

use bytes::Bytes;

use crate::error_code::ErrorCode;
use crate::text::Str;
use crate::uuid::Uuid;

messages! {
    /// One leader's proposals.
    struct AlterPartitionRequest {
        broker_id: i32,
        broker_epoch: i64 = -1,
        topics: Vec<TopicRequest>,
        // Ours: a command for tiered storage, in place of proposals.
        10_000 => tiering: Option<Bytes> [2..],
    }

    /// The partitions of one topic.
    struct TopicRequest {
        topic_id: Uuid,
        partitions: Vec<PartitionRequest>,
    }

    /// The proposed state of a partition.
    struct PartitionRequest {
        partition_index: i32,
        leader_epoch: i32,
        new_isr: Vec<i32> [..=2; strict],
        new_isr_with_epochs: Vec<BrokerState> [3..; strict],
        /// 1 while the partition recovers from an unclean election.
        leader_recovery_state: i8,
        partition_epoch: i32,
    }

    /// A member of the ISR, with the broker epoch of its last fetch.
    struct BrokerState {
        broker_id: i32,
        broker_epoch: i64 = -1,
    }

    /// One result per partition.
    struct AlterPartitionResponse {
        throttle_time_ms: i32,
        error_code: ErrorCode,
        topics: Vec<TopicResponse>,
        // Why the command was refused; empty if it is done.
        10_000 => tiering: Option<Str> [2..],
    }

    /// One topic's partitions.
    struct TopicResponse {
        topic_id: Uuid,
        partitions: Vec<PartitionResponse>,
    }

    /// The committed state of a partition.
    struct PartitionResponse {
        partition_index: i32,
        error_code: ErrorCode,
        leader_id: i32,
        leader_epoch: i32,
        isr: Vec<i32>,
        leader_recovery_state: i8,
        partition_epoch: i32,
    }
}
