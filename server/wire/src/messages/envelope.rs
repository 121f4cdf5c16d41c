//! Envelope: a broker forwards a client's request to the active controller (KIP-590).

use bytes::Bytes;

use crate::error_code::ErrorCode;

messages! {
    /// A request and its client.
    struct EnvelopeRequest {
        /// Header and body, without the size prefix.
        request_data: Bytes,
        request_principal: Option<Bytes>,
        /// 4 or 16 bytes.
        client_host_address: Bytes,
    }

    /// The response for the client.
    struct EnvelopeResponse {
        /// Header and body, without the size prefix.
        response_data: Option<Bytes>,
        error_code: ErrorCode,
    }
}
