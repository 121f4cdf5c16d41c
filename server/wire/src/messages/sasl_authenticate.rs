//! SaslAuthenticate: one token of a SASL mechanism in each direction.

use bytes::Bytes;

use crate::error_code::ErrorCode;
use crate::text::Str;

messages! {
    /// The client's token, which may contain a password.
    struct SaslAuthenticateRequest {
        auth_bytes: Bytes,
    }

    /// The server's token, or the reason for a failure.
    struct SaslAuthenticateResponse {
        error_code: ErrorCode,
        error_message: Option<Str>,
        auth_bytes: Bytes,
        /// Milliseconds within which the client has to re-authenticate; 0 for never.
        session_lifetime_ms: i64 [1..],
    }
}
