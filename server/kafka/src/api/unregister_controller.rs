//! UnregisterController on a single node, which is its own active controller.

use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::unregister_controller::UnregisterControllerRequest;

use crate::api::Handler;
use crate::authorization::Denial;
use crate::call::Call;
use crate::forwarding::refusals::Refuse;
use crate::translate::ApiError;

impl Handler for UnregisterControllerRequest {
    const DENIAL: Option<Denial<Self>> =
        Denial::of_cluster(|request, _, error| request.refuse(error));

    async fn handle(self, call: Call) -> Result<Answer, Close> {
        let (named, own) = (self.controller_id, call.broker.id());
        let error = if named == own {
            let why = format!("Controller {own} is active and is the only one; stop it instead.");
            ApiError::new(ErrorCode::InvalidRequest, why)
        } else {
            let why = format!("Controller {named} is not registered; the only one is {own}.");
            ApiError::new(ErrorCode::ControllerIdNotRegistered, why)
        };
        call.respond(self.refuse(error)).await
    }
}
