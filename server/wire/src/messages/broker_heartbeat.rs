//! BrokerHeartbeat: renews a broker's session, and asks for fencing or shutdown (KIP-631).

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
    }

    /// The controller's view of the broker.
    struct BrokerHeartbeatResponse {
        throttle_time_ms: i32,
        error_code: ErrorCode,
        is_caught_up: bool,
        is_fenced: bool = true,
        should_shut_down: bool,
    }
}
