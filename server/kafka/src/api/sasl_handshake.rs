//! SaslHandshake: always an error, as no listener has SASL. It is served because clients take a
//! broker without it for Kafka 0.9.

use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::sasl_handshake::{SaslHandshakeRequest, SaslHandshakeResponse};

use crate::api::Handler;
use crate::call::Call;

impl Handler for SaslHandshakeRequest {
    async fn handle(self, call: Call) -> Result<Answer, Close> {
        let error_code = ErrorCode::IllegalSaslState;
        call.respond(SaslHandshakeResponse { error_code, mechanisms: Vec::new() }).await
    }
}
