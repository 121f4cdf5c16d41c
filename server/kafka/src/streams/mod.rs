//! What the handlers of streams groups (KIP-1071) share.

pub(crate) mod from_wire;
pub(crate) mod to_wire;

use corelog_core::group::request::streams::{StreamsReply, StreamsRequest};
use corelog_core::group::request::{GroupError, Refused, Reply, Request};
use corelog_core::metadata::Image;
use corelog_wire::error_code::ErrorCode;

use crate::broker::Broker;
use crate::groups;
use crate::translate::{self, ApiError};

/// Checks that the cluster has streams groups.
pub(crate) fn check_enabled(image: &Image) -> Result<(), ApiError> {
    if image.streams_version() >= 1 {
        return Ok(());
    }
    let why = "The feature streams.version is 0; raise it, or use group.protocol=classic.";
    Err(ApiError::new(ErrorCode::UnsupportedVersion, why))
}

/// Asks the coordinator of a streams group.
pub(crate) async fn ask(
    broker: &Broker,
    group: &str,
    request: StreamsRequest,
) -> Result<StreamsReply, ApiError> {
    match groups::ask(broker, group, Request::Streams(group.into(), request)).await {
        Ok(Reply::Streams(reply)) => reply.map_err(refusal),
        Ok(_) => Err(refusal(GroupError::Unknown.into())),
        Err(error) => Err(refusal(error.into())),
    }
}

/// The error for a coordinator's refusal.
pub(crate) fn refusal(refused: Refused) -> ApiError {
    ApiError { code: translate::group(refused.error), message: translate::group_message(&refused) }
}
