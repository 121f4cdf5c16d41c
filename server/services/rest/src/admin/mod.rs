//! Kafka's administrative requests, with errors in the proxy's form.

pub(crate) mod configs;
pub(crate) mod groups;
pub(crate) mod offsets;
pub(crate) mod topics;

use corelog_client::nonblocking::{Client, Target};
use corelog_wire::api::Request;
use corelog_wire::error_code::ErrorCode;

use crate::error::{Result, from_client};

/// The time that a controller has for a change: less than the client's deadline.
pub(crate) const TIMEOUT_MS: i32 = 25_000;

/// Sends a request that changes nothing or may be repeated, until `code` is not retriable.
pub(crate) async fn ask<R: Request + Sync>(
    client: &Client,
    target: Target<'_>,
    request: &R,
    code: fn(&R::Response) -> ErrorCode,
) -> Result<R::Response> {
    // Waiting does not bring a topic into being.
    let code = move |response: &R::Response| match code(response) {
        ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId => ErrorCode::None,
        code => code,
    };
    Box::pin(client.retrying(target, request, code)).await.map_err(from_client)
}

/// Sends a change once.
pub(crate) async fn change<R: Request + Sync>(
    client: &Client,
    target: Target<'_>,
    request: &R,
) -> Result<R::Response> {
    Box::pin(client.call(target, request)).await.map_err(from_client)
}
