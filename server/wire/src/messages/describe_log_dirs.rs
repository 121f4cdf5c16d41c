//! DescribeLogDirs: how large logs are, and where.

use bytes::Bytes;

use crate::error_code::ErrorCode;
use crate::messages::activity::{ActivityQuery, BrokerActivity};
use crate::messages::autopilot::AutopilotState;
use crate::messages::changes::{ChangePage, ChangeQuery};
use crate::messages::clients::{ClientQuery, ClientReport};
use crate::messages::queues::{QueueQuery, QueueReport};
use crate::messages::shared::NodeFinding;
use crate::messages::usage::{PaceQuery, PaceReport, UsageQuery, UsageReport};
use crate::text::Str;

messages! {
    /// Which logs; null for all.
    struct DescribeLogDirsRequest {
        topics: Option<Vec<DescribableLogDirTopic>>,
        // Ours; other brokers pass it over.
        10_000 => include_retention: bool [2..],
        10_001 => include_cores: bool [2..],
        10_002 => include_findings: bool [2..],
        10_003 => verify: Option<VerifyRange> [2..],
        10_004 => activity: Option<ActivityQuery> [2..],
        10_005 => queues: Option<QueueQuery> [2..],
        10_006 => mirrors: Option<Bytes> [2..],
        10_007 => restore: Option<Bytes> [2..],
        10_008 => include_remote: bool [2..],
        // With `verify`: the offsets are read from the object store.
        10_009 => verify_remote: bool [2..],
        // A command for tiered storage, which the broker passes to its controller.
        10_020 => tiering: Option<Bytes> [2..],
        10_120 => include_autopilot: bool [2..],
        10_152 => clients: Option<ClientQuery> [2..],
        10_156 => usage: Option<UsageQuery> [2..],
        10_157 => pace: Option<PaceQuery> [2..],
        10_425 => changes: Option<ChangeQuery> [2..],
    }

    /// Corelog's own: offsets of a replica that the broker is to read from the device.
    struct VerifyRange {
        topic: Str,
        partition: i32,
        from_offset: i64,
        until_offset: i64,
    }

    /// Corelog's own: the result for the first of those offsets.
    struct VerifiedRange {
        error_code: ErrorCode,
        next_offset: i64,
        is_complete: bool,
        bytes: i64,
        /// The wrapping sum of a hash of each batch.
        digest: i64,
        damaged_ranges: i64,
        /// Describes the first damaged range.
        problem: Str,
        remedy: Str,
    }

    /// The partitions of one topic.
    struct DescribableLogDirTopic {
        topic: Str,
        partitions: Vec<i32>,
    }

    /// An answer for each directory.
    struct DescribeLogDirsResponse {
        throttle_time_ms: i32,
        error_code: ErrorCode [3..],
        results: Vec<DescribeLogDirsResult>,
        // Corelog's own.
        10_002 => findings: Vec<NodeFinding> [2..],
        10_003 => verified: Option<VerifiedRange> [2..],
        10_004 => activity: Option<BrokerActivity> [2..],
        10_005 => queues: Option<QueueReport> [2..],
        10_006 => mirrors: Option<Bytes> [2..],
        10_007 => restore: Option<Bytes> [2..],
        // Why the command was refused; empty if it is done.
        10_020 => tiering: Option<Str> [2..],
        10_120 => autopilot: Option<AutopilotState> [2..],
        10_140 => store: Option<StoreCosts> [2..],
        10_152 => clients: Option<ClientReport> [2..],
        10_156 => usage: Option<UsageReport> [2..],
        10_157 => pace: Option<PaceReport> [2..],
        10_425 => changes: Option<ChangePage> [2..],
    }

    /// Corelog's own, from the keeper: what the object store has besides live topics.
    struct StoreCosts {
        deleted_topics: i64,
        deleted_bytes: i64,
        snapshot_bytes: i64,
        /// Of the snapshots that only the history needs.
        old_snapshot_bytes: i64,
    }

    /// A directory, and the logs in it.
    struct DescribeLogDirsResult {
        error_code: ErrorCode,
        log_dir: Str,
        topics: Vec<DescribeLogDirsTopic>,
        total_bytes: i64 [4..] = -1,
        usable_bytes: i64 [4..] = -1,
        is_cordoned: bool [5..],
        // Corelog's own, with the findings: producers are refused while fewer bytes are usable.
        10_002 => reserved_bytes: i64 [2..],
        // With the autopilot: equal for directories that share their space; 0 if it is unknown.
        10_102 => file_system: i64 [2..],
    }

    /// The logs of one topic.
    struct DescribeLogDirsTopic {
        name: Str,
        partitions: Vec<DescribeLogDirsPartition>,
    }

    /// A log.
    struct DescribeLogDirsPartition {
        partition_index: i32,
        partition_size: i64,
        offset_lag: i64,
        is_future_key: bool,
        // Ours: why the log has what it has.
        10_000 => retention: LogRetention [2..],
        // Ours: the CPU number of the shard that serves it.
        10_001 => core: i32 [2..] = -1,
        10_008 => remote: Option<RemoteLogFacts> [2..],
    }

    /// Corelog's own: what the object store has of a log. -1 stands for unknown.
    struct RemoteLogFacts {
        /// The objects are a backup of an untiered log.
        is_backup: bool,
        /// A follower's figures may be old.
        is_leader: bool,
        /// The leader serves nobody until it has compared its log with the store.
        is_held: bool,
        log_start_offset: i64 = -1,
        local_start_offset: i64 = -1,
        /// The first offset that is not uploaded.
        remote_end_offset: i64 = -1,
        remote_bytes: i64 = -1,
        /// Of both tiers, each byte counted once.
        total_bytes: i64 = -1,
        objects: i64 = -1,
        /// What is due for an upload, and for how long.
        lag_bytes: i64 = -1,
        lag_ms: i64 = -1,
        /// The age of the oldest change that no backup has.
        unsaved_ms: i64 = -1,
        // Of all objects with their indexes, and of those that only the history needs.
        10_140 => stored_bytes: i64 [2..] = -1,
        10_141 => history_bytes: i64 [2..] = -1,
    }

    /// The oldest segment of a log, and its compaction. -1 stands for none.
    struct LogRetention {
        oldest_offset: i64 = -1,
        oldest_bytes: i64 = -1,
        /// Until the segment is too old.
        expires_in_ms: i64 = -1,
        /// Bytes that the log has yet to get before it is too large with the segment.
        room: i64 = -1,
        /// Of a million bytes, so many have not been compacted.
        dirty: i32 = -1,
        compacted_ms_ago: i64 = -1,
        /// Why it could not be compacted since.
        uncompactable: Option<Str>,
    }
}
