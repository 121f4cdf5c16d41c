//! DescribeShareGroupOffsets (KIP-932): the start offsets and the lag of share groups.

use crate::error_code::ErrorCode;
use crate::text::Str;
use crate::uuid::Uuid;

messages! {
    /// The groups to describe.
    struct DescribeShareGroupOffsetsRequest {
        groups: Vec<ShareOffsetsGroup>,
    }

    /// A group and its partitions to describe.
    struct ShareOffsetsGroup {
        group_id: Str,
        /// `None`: every partition for which the group has state.
        topics: Option<Vec<ShareOffsetsTopic>>,
    }

    /// Partitions of a topic.
    struct ShareOffsetsTopic {
        topic_name: Str,
        partitions: Vec<i32>,
    }

    /// One result for each group.
    struct DescribeShareGroupOffsetsResponse {
        throttle_time_ms: i32,
        groups: Vec<DescribedShareOffsets>,
    }

    /// A group's offsets, or an error.
    struct DescribedShareOffsets {
        group_id: Str,
        topics: Vec<DescribedShareTopic>,
        error_code: ErrorCode,
        error_message: Option<Str>,
    }

    /// A group's offsets in one topic.
    struct DescribedShareTopic {
        topic_name: Str,
        topic_id: Uuid,
        partitions: Vec<DescribedSharePartition>,
    }

    /// A share-partition; -1 stands for an unknown start offset, lag or count.
    struct DescribedSharePartition {
        partition_index: i32,
        start_offset: i64,
        leader_epoch: i32,
        lag: i64 [1..] = -1,
        error_code: ErrorCode,
        error_message: Option<Str>,
        // Corelog's own: the part of the lag that waits for another delivery.
        32_063 => waiting_records: i64 [1..] = -1,
    }
}
