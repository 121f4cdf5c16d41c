//! SaslAuthenticate outside a login: always an error. The requests of a login go to the
//! connection's authenticator.

use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::sasl_authenticate::{
    SaslAuthenticateRequest, SaslAuthenticateResponse,
};
use corelog_wire::text::Str;

use crate::api::Handler;
use crate::call::Call;

impl Handler for SaslAuthenticateRequest {
    async fn handle(self, call: Call) -> Result<Answer, Close> {
        call.respond(outside_login()).await
    }
}

/// The response of brokers and controllers.
pub(crate) fn outside_login() -> SaslAuthenticateResponse {
    let message = "SaslAuthenticate request received after successful authentication";
    SaslAuthenticateResponse {
        error_code: ErrorCode::IllegalSaslState,
        error_message: Some(Str::from_static(message)),
        ..SaslAuthenticateResponse::default()
    }
}
