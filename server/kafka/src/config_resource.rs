//! What can have settings: the codes of Kafka's `ConfigResource.Type`, and the name of a broker.

use corelog_wire::error_code::ErrorCode;

use crate::translate::ApiError;

pub(crate) const TOPIC: i8 = 2;
pub(crate) const BROKER: i8 = 4;
pub(crate) const BROKER_LOGGER: i8 = 8;
pub(crate) const CLIENT_METRICS: i8 = 16;
pub(crate) const GROUP: i8 = 32;

/// Checks that a resource names the broker of this id.
pub(crate) fn check_broker(id: i32, name: &str) -> Result<(), ApiError> {
    if name == id.to_string() {
        return Ok(());
    }
    let why = format!("This is broker {id}; name it, or send the request to broker '{name}'.");
    Err(ApiError::new(ErrorCode::InvalidRequest, why))
}

/// Checks the name of a subscription to metrics of clients.
pub(crate) fn check_subscription(name: &str) -> Result<(), ApiError> {
    if (1..=255).contains(&name.len()) {
        return Ok(());
    }
    let why = "No subscription can have this name; give one of 1 to 255 bytes.";
    Err(ApiError::new(ErrorCode::InvalidRequest, why))
}

/// For a code that is none of those above.
pub(crate) fn unknown_type(code: i8) -> ApiError {
    let known = "2 (topic), 4 (broker), 8 (loggers), 16 (client metrics) or 32 (group)";
    ApiError::new(ErrorCode::InvalidRequest, format!("No resource has type {code}; use {known}."))
}
