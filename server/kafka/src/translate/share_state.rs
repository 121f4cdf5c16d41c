//! The errors of share coordinators as Kafka's codes, and back.

use corelog_core::share::state::StateError;
use corelog_wire::error_code::ErrorCode;

/// The code of an error.
pub(crate) fn share_state(error: StateError) -> ErrorCode {
    match error {
        StateError::NotCoordinator => ErrorCode::NotCoordinator,
        StateError::LoadInProgress => ErrorCode::CoordinatorLoadInProgress,
        StateError::NotAvailable => ErrorCode::CoordinatorNotAvailable,
        StateError::FencedLeaderEpoch => ErrorCode::FencedLeaderEpoch,
        StateError::FencedStateEpoch => ErrorCode::FencedStateEpoch,
        StateError::UnknownPartition => ErrorCode::UnknownTopicOrPartition,
        StateError::Uninitialized | StateError::Invalid(_) => ErrorCode::InvalidRequest,
        StateError::Unknown => ErrorCode::UnknownServerError,
    }
}

/// The code of an error, and its message.
pub(crate) fn described(error: StateError) -> (ErrorCode, &'static str) {
    let code = share_state(error);
    match error {
        StateError::Uninitialized => (code, "The share-partition is not initialized."),
        StateError::Invalid(why) => (code, why),
        _ => (code, code.message()),
    }
}

/// The meaning of another broker's code. This broker sends no malformed request, so
/// INVALID_REQUEST is about a missing state.
pub(crate) fn of_code(code: ErrorCode) -> Result<(), StateError> {
    Err(match code {
        ErrorCode::None => return Ok(()),
        ErrorCode::NotCoordinator => StateError::NotCoordinator,
        ErrorCode::CoordinatorLoadInProgress => StateError::LoadInProgress,
        ErrorCode::CoordinatorNotAvailable
        | ErrorCode::RequestTimedOut
        | ErrorCode::NetworkException => StateError::NotAvailable,
        ErrorCode::FencedLeaderEpoch => StateError::FencedLeaderEpoch,
        ErrorCode::FencedStateEpoch => StateError::FencedStateEpoch,
        ErrorCode::UnknownTopicOrPartition => StateError::UnknownPartition,
        ErrorCode::InvalidRequest => StateError::Uninitialized,
        _ => StateError::Unknown,
    })
}
