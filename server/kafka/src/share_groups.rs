//! What the handlers of share groups have in common.

use corelog_core::group::request::{GroupError, Refused, Reply, Request, ShareReply, ShareRequest};
use corelog_core::metadata::Image;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::text::Str;

use crate::broker::Broker;
use crate::groups;
use crate::translate::{self, ApiError};

/// Refuses a request unless share groups are enabled.
pub(crate) fn check_enabled(image: &Image) -> Result<(), ApiError> {
    let why = "The feature share.version is 0; raise it to use share groups.";
    match image.share_version() {
        1.. => Ok(()),
        _ => Err(ApiError::new(ErrorCode::UnsupportedVersion, why)),
    }
}

/// Asks the coordinator of a share group.
pub(crate) async fn ask(
    broker: &Broker,
    group: &str,
    request: ShareRequest,
) -> Result<ShareReply, ApiError> {
    match groups::ask(broker, group, Request::Share(group.into(), request)).await {
        Ok(Reply::Share(result)) => result.map_err(|refused| error_of(&refused)),
        Ok(_) => Err(ErrorCode::UnknownServerError.into()),
        Err(error) => Err(translate::group(error).into()),
    }
}

/// As [`ask`], for a request that needs an existing group. Without `__consumer_offsets` there is
/// none.
pub(crate) async fn ask_existing(
    broker: &Broker,
    group: &str,
    request: ShareRequest,
) -> Result<ShareReply, ApiError> {
    match groups::topic(&broker.image()) {
        _ if group.is_empty() => Err(ErrorCode::InvalidGroupId.into()),
        Some(_) => ask(broker, group, request).await,
        None => {
            let why = format!("Group {group} not found.");
            Err(error_of(&Refused::new(GroupError::NotFound, why)))
        }
    }
}

pub(crate) fn error_of(refused: &Refused) -> ApiError {
    ApiError { code: translate::group(refused.error), message: translate::group_message(refused) }
}

/// The message of an element's error. It is static, since a response may repeat it very often.
pub(crate) fn message_of(code: ErrorCode) -> Str {
    Str::from_static(code.message())
}

/// The code and message of an error of the APIs for offsets and records, which always has both.
pub(crate) fn fields(error: ApiError) -> (ErrorCode, Option<Str>) {
    (error.code, error.message.or_else(|| Some(message_of(error.code))))
}
