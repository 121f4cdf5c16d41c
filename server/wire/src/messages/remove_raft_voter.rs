//! RemoveRaftVoter: removes a voter from the quorum (KIP-853).

use crate::error_code::ErrorCode;
use crate::text::Str;
use crate::uuid::Uuid;

messages! {
    /// The voter.
    struct RemoveRaftVoterRequest {
        cluster_id: Option<Str>,
        voter_id: i32,
        voter_directory_id: Uuid,
    }

    /// The result.
    struct RemoveRaftVoterResponse {
        throttle_time_ms: i32,
        error_code: ErrorCode,
        error_message: Option<Str>,
    }
}
