//! TxnOffsetCommit: offsets that count once a transaction is committed.

use crate::error_code::ErrorCode;
use crate::text::Str;
use crate::uuid::Uuid;

messages! {
    /// Where a group is to go on then.
    struct TxnOffsetCommitRequest {
        transactional_id: Str,
        group_id: Str,
        producer_id: i64,
        producer_epoch: i16,
        generation_id: i32 [3..; strict] = -1,
        member_id: Str [3..; strict],
        group_instance_id: Option<Str> [3..; strict],
        topics: Vec<TxnOffsetCommitRequestTopic>,
    }

    /// The partitions of one topic.
    struct TxnOffsetCommitRequestTopic {
        name: Str [..=5],
        topic_id: Uuid [6..],
        partitions: Vec<TxnOffsetCommitRequestPartition>,
    }

    /// The next record to be read.
    struct TxnOffsetCommitRequestPartition {
        partition_index: i32,
        committed_offset: i64,
        committed_leader_epoch: i32 [2..] = -1,
        committed_metadata: Option<Str>,
    }

    /// What became of each.
    struct TxnOffsetCommitResponse {
        throttle_time_ms: i32,
        topics: Vec<TxnOffsetCommitResponseTopic>,
    }

    /// One topic's partitions.
    struct TxnOffsetCommitResponseTopic {
        name: Str [..=5],
        topic_id: Uuid [6..],
        partitions: Vec<TxnOffsetCommitResponsePartition>,
    }

    /// What became of one.
    struct TxnOffsetCommitResponsePartition {
        partition_index: i32,
        error_code: ErrorCode,
    }
}
