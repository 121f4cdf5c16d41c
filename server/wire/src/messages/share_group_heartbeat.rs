//! ShareGroupHeartbeat (KIP-932): a member joins, stays or leaves, and gets its assignment.

use crate::error_code::ErrorCode;
use crate::messages::consumer_group_heartbeat::Assignment;
use crate::text::Str;

messages! {
    /// A member, and what has changed since its last heartbeat; `None` for what has not.
    struct ShareGroupHeartbeatRequest {
        group_id: Str,
        member_id: Str,
        /// 0: joins; -1: leaves.
        member_epoch: i32,
        rack_id: Option<Str>,
        subscribed_topic_names: Option<Vec<Str>>,
    }

    /// The member's epoch; its assignment when that has changed.
    struct ShareGroupHeartbeatResponse {
        throttle_time_ms: i32,
        error_code: ErrorCode,
        error_message: Option<Str>,
        member_id: Option<Str>,
        member_epoch: i32,
        heartbeat_interval_ms: i32,
        assignment: Option<Assignment>,
    }
}
