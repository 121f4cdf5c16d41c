//! GetTelemetrySubscriptions: which of its metrics a client is to push (KIP-714).

use crate::error_code::ErrorCode;
use crate::text::Str;
use crate::uuid::Uuid;

messages! {
    /// A client without an id is given one.
    struct GetTelemetrySubscriptionsRequest {
        client_instance_id: Uuid,
    }

    /// What to push, how, and how often.
    struct GetTelemetrySubscriptionsResponse {
        throttle_time_ms: i32,
        error_code: ErrorCode,
        client_instance_id: Uuid,
        subscription_id: i32,
        accepted_compression_types: Vec<i8>,
        push_interval_ms: i32,
        telemetry_max_bytes: i32,
        delta_temporality: bool,
        requested_metrics: Vec<Str>,
    }
}
