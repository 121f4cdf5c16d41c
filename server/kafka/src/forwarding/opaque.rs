//! Forwards the controller's APIs that a single node does not serve, without decoding them.

use std::ops::RangeInclusive;
use std::rc::Rc;

use bytes::{BufMut, Bytes, BytesMut};
use corelog_drive::{Answer, Response};
use corelog_wire::api::ApiKey;
use corelog_wire::error_code::ErrorCode;

use crate::broker::Broker;
use crate::client::Client;
use crate::forwarding::{Origin, envelope, framed, outcome, send};

/// The APIs, with Kafka 4.3's versions.
pub(crate) const APIS: [(ApiKey, RangeInclusive<i16>); 2] =
    [(ApiKey::AddRaftVoter, 0..=1), (ApiKey::RemoveRaftVoter, 0..=0)];

/// Whether this version of an API is forwarded here.
pub(crate) fn serves(api: ApiKey, version: i16) -> bool {
    APIS.iter().any(|(known, versions)| *known == api && versions.contains(&version))
}

/// Forwards a frame.
pub(crate) fn forward(
    broker: Rc<Broker>,
    client: &Client,
    (api, correlation_id): (ApiKey, i32),
    frame: Bytes,
) -> Response {
    let client = Origin::of(client);
    Box::pin(async move {
        let response = match envelope(&broker, frame, client) {
            Ok(envelope) => outcome(&broker, api, send(&broker, envelope).await)?,
            Err(error) => Err(error),
        };
        let response = response.unwrap_or_else(|error| voter_refusal(correlation_id, error.code));
        Ok(Answer::from(framed(response)))
    })
}

/// A response to AddRaftVoter or RemoveRaftVoter: header, throttle time, error and no message.
pub(super) fn voter_refusal(correlation_id: i32, code: ErrorCode) -> Bytes {
    let mut response = BytesMut::new();
    response.put_i32(correlation_id);
    response.put_u8(0);
    response.put_i32(0);
    response.put_i16(code.code());
    response.put_slice(&[0, 0]);
    response.freeze()
}
