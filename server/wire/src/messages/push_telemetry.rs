//! PushTelemetry: a client's metrics (KIP-714).

use bytes::Bytes;

use crate::error_code::ErrorCode;
use crate::uuid::Uuid;

messages! {
    /// The metrics are OpenTelemetry's `MetricsData`.
    struct PushTelemetryRequest {
        client_instance_id: Uuid,
        subscription_id: i32,
        terminating: bool,
        compression_type: i8,
        metrics: Bytes,
    }

    /// Whether they were taken.
    struct PushTelemetryResponse {
        throttle_time_ms: i32,
        error_code: ErrorCode,
    }
}
