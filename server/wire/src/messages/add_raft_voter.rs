//! AddRaftVoter: makes a controller a voter of the quorum (KIP-853).

use crate::error_code::ErrorCode;
use crate::text::Str;
use crate::uuid::Uuid;

messages! {
    /// The new voter.
    struct AddRaftVoterRequest {
        cluster_id: Option<Str>,
        timeout_ms: i32,
        voter_id: i32,
        voter_directory_id: Uuid,
        listeners: Vec<Listener>,
        /// Whether the response waits until the new voter set is committed (KIP-1186).
        ack_when_committed: bool [1..; strict] = true,
    }

    /// An advertised controller listener.
    struct Listener {
        name: Str,
        host: Str,
        port: u16,
    }

    /// The result.
    struct AddRaftVoterResponse {
        throttle_time_ms: i32,
        error_code: ErrorCode,
        error_message: Option<Str>,
    }
}
