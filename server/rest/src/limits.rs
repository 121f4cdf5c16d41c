//! The limits of the proxy (docs/rest-proxy.md), and the log line of a refusal.

use std::time::Duration;

use corelog_http::service::{ApiError, LogGate};

/// Bytes of a body with records, and of one record in a stream.
pub(crate) const RECORDS_BODY: usize = 16 << 20;

/// Bytes of any other body.
pub(crate) const OTHER_BODY: usize = 1 << 20;

/// Records of one request, and headers of one record.
pub(crate) const ELEMENTS: usize = 50_000;

/// Entries of v3's `records:batch`.
pub(crate) const BATCH: usize = 10_000;

/// Bytes of a list in a response.
pub(crate) const LIST: usize = 32 << 20;

/// Bytes of the records in one response. A larger first record is still delivered.
pub(crate) const READ_BYTES: usize = 4 << 20;

/// Bytes of a fetched batch after decompression.
pub(crate) const DECOMPRESSED: usize = 32 << 20;

/// The longest wait for records.
pub(crate) const READ_WAIT: Duration = Duration::from_secs(60);

/// Consumer instances on one node.
pub(crate) const INSTANCES: usize = 256;

/// The time after which an unused consumer instance is deleted, or a silent stream is ended.
pub(crate) const IDLE: Duration = Duration::from_secs(300);

/// Partitions of a manual assignment, and topics of a subscription.
pub(crate) const ASSIGNED: usize = 10_000;

/// Event streams on one node.
pub(crate) const FOLLOWERS: usize = 256;

/// The time in which a record in a stream must be complete.
pub(crate) const STREAMED_RECORD: Duration = Duration::from_secs(60);

/// Up to so many bytes, JSON is handled where it arrives: a change of threads would cost more.
pub(crate) const INLINE: usize = 128 << 10;

/// The error of a request beyond a limit. `message` has no text of the client's.
pub(crate) fn exceeded(code: u32, message: String) -> ApiError {
    static GATE: LogGate = LogGate::new();
    if GATE.opens() {
        tracing::warn!("the REST proxy has refused a request: {message}");
    }
    ApiError::new(code, message)
}
