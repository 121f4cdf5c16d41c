//! AlterShareGroupOffsets (KIP-932): sets the start offsets of an empty share group.

use crate::error_code::ErrorCode;
use crate::text::Str;
use crate::uuid::Uuid;

messages! {
    /// A group and its new start offsets.
    struct AlterShareGroupOffsetsRequest {
        group_id: Str,
        topics: Vec<AlterShareTopic>,
    }

    /// The new start offsets in one topic.
    struct AlterShareTopic {
        topic_name: Str,
        partitions: Vec<AlterSharePartition>,
    }

    /// A partition's new start offset.
    struct AlterSharePartition {
        partition_index: i32,
        start_offset: i64,
    }

    /// The group's error, or one result for each partition.
    struct AlterShareGroupOffsetsResponse {
        throttle_time_ms: i32,
        error_code: ErrorCode,
        error_message: Option<Str>,
        responses: Vec<AlteredShareTopic>,
    }

    /// The results in one topic.
    struct AlteredShareTopic {
        topic_name: Str,
        topic_id: Uuid,
        partitions: Vec<AlteredSharePartition>,
    }

    /// A partition's result.
    struct AlteredSharePartition {
        partition_index: i32,
        error_code: ErrorCode,
        error_message: Option<Str>,
    }
}
