//! UnregisterBroker: there is no other broker, and this one stays. Kafka would take out its only
//! broker, which then serves nothing until it is started again.

use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::unregister_broker::{
    UnregisterBrokerRequest, UnregisterBrokerResponse,
};

use crate::api::Handler;
use crate::authorization::Denial;
use crate::call::Call;
use crate::forwarding::refusals::Refuse;
use crate::translate::ApiError;

impl Handler for UnregisterBrokerRequest {
    const DENIAL: Option<Denial<Self>> =
        Denial::of_cluster(|request, _, error| request.refuse(error));

    async fn handle(self, call: Call) -> Result<Answer, Close> {
        let (named, own) = (self.broker_id, call.broker.id());
        let error = if named == own {
            let why = format!("Broker {own} is running and is the only one; stop it instead.");
            ApiError::new(ErrorCode::InvalidRequest, why)
        } else {
            let why = format!("Broker {named} is not registered; the only broker is {own}.");
            ApiError::new(ErrorCode::BrokerIdNotRegistered, why)
        };
        let (error_code, error_message) = (error.code, error.message);
        call.respond(UnregisterBrokerResponse { error_code, error_message, ..Default::default() })
            .await
    }
}
