//! BrokerHeartbeat: renews a broker's session, and asks for fencing or shutdown (KIP-631).

use bytes::Bytes;

use crate::error_code::ErrorCode;
use crate::uuid::Uuid;

messages! {
    /// The broker's progress in the metadata log, and the state that it asks for.
    struct BrokerHeartbeatRequest {
        broker_id: i32,
        broker_epoch: i64 = -1,
        current_metadata_offset: i64,
        want_fence: bool,
        want_shut_down: bool,
        0 => offline_log_dirs: Vec<Uuid> [1..; strict],
        1 => cordoned_log_dirs: Option<Vec<Uuid>> [2..],
        32_010 => log_ends: Vec<ReplicaLogEnd> [2..],
        32_020 => declined_topics: Vec<DeclinedTopic> [0..],
        32_021 => declines_all: bool [0..],
        32_022 => unreachable_brokers: Vec<i32> [0..],
        32_023 => stalled_brokers: Vec<i32> [0..],
        32_024 => replica_memory_bytes: i64 [0..] = -1,
        // The broker's loads and disks, for the autopilot.
        32_124 => report: Option<Bytes> [0..],
        32_224 => peer_delays: Vec<PeerDelay> [0..],
        32_225 => write_us: i64 [0..] = -1,
        32_226 => traffic: i64 [0..] = -1,
        32_227 => is_catching_up: bool [0..],
    }

    /// Corelog's own: a replica's log while its partition has no leader.
    struct ReplicaLogEnd {
        topic_id: Uuid,
        partition_index: i32,
        leader_epoch: i32,
        end_offset: i64,
        high_watermark: i64,
        epochs: Vec<EpochStart>,
        has_stayed_up: bool,
    }

    /// The first offset of a leader epoch.
    struct EpochStart {
        epoch: i32,
        start_offset: i64,
    }

    /// Corelog's own: partitions that another replica should lead.
    struct DeclinedTopic {
        topic_id: Uuid,
        partitions: Vec<i32>,
    }

    /// Corelog's own: how much later than usual another broker responds.
    struct PeerDelay {
        broker_id: i32,
        delay_us: i64,
    }

    /// The controller's view of the broker.
    struct BrokerHeartbeatResponse {
        throttle_time_ms: i32,
        error_code: ErrorCode,
        is_caught_up: bool,
        is_fenced: bool = true,
        should_shut_down: bool,
        // Corelog's own: changes when the controller has lost the reported log ends.
        32_010 => activation: i64 [2..] = -1,
    }
}
