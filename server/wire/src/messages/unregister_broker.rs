//! UnregisterBroker: takes a broker out of its cluster (KIP-631).

use crate::error_code::ErrorCode;
use crate::text::Str;

messages! {
    /// This one.
    struct UnregisterBrokerRequest {
        broker_id: i32,
    }

    /// What became of it.
    struct UnregisterBrokerResponse {
        throttle_time_ms: i32,
        error_code: ErrorCode,
        error_message: Option<Str>,
    }
}
