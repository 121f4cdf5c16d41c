//! FetchSnapshot: a piece of a snapshot of the metadata log (KIP-630).

use bytes::Bytes;

use crate::error_code::ErrorCode;
use crate::text::Str;
use crate::uuid::Uuid;

messages! {
    /// Asks the quorum's leader for a piece.
    struct FetchSnapshotRequest {
        replica_id: i32 = -1,
        max_bytes: i32 = i32::MAX,
        topics: Vec<TopicRequest>,
        0 => cluster_id: Option<Str> [0..],
    }

    /// The partitions of one topic.
    struct TopicRequest {
        name: Str,
        partitions: Vec<PartitionRequest>,
    }

    /// A snapshot, and the first byte of the piece.
    struct PartitionRequest {
        partition: i32,
        current_leader_epoch: i32,
        snapshot_id: SnapshotId,
        position: i64,
        0 => replica_directory_id: Uuid [1..],
    }

    /// The end offset of a snapshot, and the epoch of its last batch.
    struct SnapshotId {
        end_offset: i64,
        epoch: i32,
    }

    /// One piece per partition.
    struct FetchSnapshotResponse {
        throttle_time_ms: i32,
        error_code: ErrorCode,
        topics: Vec<TopicResponse>,
        0 => node_endpoints: Vec<NodeEndpoint> [1..],
    }

    /// One topic's partitions.
    struct TopicResponse {
        name: Str,
        partitions: Vec<PartitionResponse>,
    }

    /// A piece, which may end within a batch.
    struct PartitionResponse {
        index: i32,
        error_code: ErrorCode,
        snapshot_id: SnapshotId,
        /// Bytes of the whole snapshot.
        size: i64,
        position: i64,
        unaligned_records: Bytes,
        0 => current_leader: CurrentLeader [0..],
    }

    /// The quorum's leader. Unlike in Fetch, both fields default to 0.
    struct CurrentLeader {
        leader_id: i32,
        leader_epoch: i32,
    }

    /// The address of a leader that the response names.
    struct NodeEndpoint {
        node_id: i32,
        host: Str,
        port: u16,
    }
}
