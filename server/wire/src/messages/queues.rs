//! Corelog's own: a share group's queues as their leader sees them, in a tagged field of
//! DescribeLogDirs.

use crate::error_code::ErrorCode;
use crate::text::Str;

messages! {
    /// Which share-partitions a broker is to describe.
    struct QueueQuery {
        group_id: Str,
        topics: Vec<Str>,
        // From a broker, in place of a description: the partitions of the first topic to load.
        0 => load: Vec<i32> [0..],
    }

    /// The share-partitions that the broker leads and has loaded. It loads one for the group's
    /// first fetch. Topics that the client may not describe are left out.
    struct QueueReport {
        error_code: ErrorCode,
        partitions: Vec<QueuePartition>,
    }

    /// One share-partition. Its depth is `end_offset - start_offset - finished_records`.
    struct QueuePartition {
        topic: Str,
        partition: i32,
        start_offset: i64,
        end_offset: i64,
        /// Acknowledged or archived records at or above the start offset.
        finished_records: i64,
        acquired_records: i64,
        /// Since the broker loaded the share-partition.
        redeliveries: i64,
        /// The oldest unfinished record, or -1.
        oldest_offset: i64 = -1,
        oldest_delivery_count: i16,
        /// The id of the member that holds the oldest record.
        oldest_holder: Option<Str>,
        /// For how long that member has held the record, or -1.
        oldest_held_ms: i64 = -1,
    }
}
