//! SaslHandshake outside a login: always an error. The requests of a login go to the connection's
//! authenticator.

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
