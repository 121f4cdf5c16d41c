//! AllocateProducerIds: a broker asks the active controller for a block of producer ids (KIP-730).

use crate::error_code::ErrorCode;

messages! {
    /// Names the broker.
    struct AllocateProducerIdsRequest {
        broker_id: i32,
        broker_epoch: i64 = -1,
    }

    /// The block.
    struct AllocateProducerIdsResponse {
        throttle_time_ms: i32,
        error_code: ErrorCode,
        producer_id_start: i64,
        producer_id_len: i32,
    }
}
