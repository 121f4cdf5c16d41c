//! DeleteRecords: the first records of partitions go (KIP-107).

use crate::error_code::ErrorCode;
use crate::text::Str;

/// Ours: the offset that stands for a replica's damaged records, in a request for one partition.
/// The response has their number as its low watermark. Other brokers refuse the negative offset.
pub const DAMAGED_OFFSETS: i64 = -32_040;

/// Ours: this plus an offset stands for a mirrored log's records from that offset on, which are to
/// be set aside. The response has the new log end as its low watermark.
pub const UNMIRRORED_FROM: i64 = i64::MIN;

/// Ours: this plus an offset only asks whether the records from that offset on could be set aside.
pub const UNMIRRORED_CHECK: i64 = i64::MIN / 2;

messages! {
    /// Deletes records of these topics.
    struct DeleteRecordsRequest {
        topics: Vec<DeleteRecordsTopic>,
        timeout_ms: i32,
    }

    /// The partitions of one topic.
    struct DeleteRecordsTopic {
        name: Str,
        partitions: Vec<DeleteRecordsPartition>,
    }

    /// The first offset that is left, or -1 for the high watermark.
    struct DeleteRecordsPartition {
        partition_index: i32,
        offset: i64,
    }

    /// Where partitions start now.
    struct DeleteRecordsResponse {
        throttle_time_ms: i32,
        topics: Vec<DeleteRecordsTopicResult>,
    }

    /// One topic's partitions.
    struct DeleteRecordsTopicResult {
        name: Str,
        partitions: Vec<DeleteRecordsPartitionResult>,
    }

    /// The first offset that can be read, -1 with an error.
    struct DeleteRecordsPartitionResult {
        partition_index: i32,
        low_watermark: i64,
        error_code: ErrorCode,
    }
}
