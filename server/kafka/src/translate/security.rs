//! Maps the refusals of changes of ACLs, SCRAM credentials and delegation tokens to Kafka's errors.

use corelog_core::metadata::security::SecurityRefusal;
use corelog_wire::error_code::ErrorCode;

use crate::translate::ApiError;

pub(crate) fn refused(refusal: &SecurityRefusal) -> ApiError {
    let code = match refusal {
        SecurityRefusal::InvalidAcl(_) | SecurityRefusal::TooManyDeletions(_) => {
            ErrorCode::InvalidRequest
        }
        SecurityRefusal::NoAuthorizer(..) => ErrorCode::SecurityDisabled,
        SecurityRefusal::Limit(..) => ErrorCode::PolicyViolation,
        SecurityRefusal::MetadataVersion(_) => ErrorCode::UnsupportedVersion,
        SecurityRefusal::UserTwice => ErrorCode::DuplicateResource,
        SecurityRefusal::Credential(_) => ErrorCode::UnacceptableCredential,
        SecurityRefusal::UnknownMechanism => ErrorCode::UnsupportedSaslMechanism,
        SecurityRefusal::UnknownCredential => ErrorCode::ResourceNotFound,
        SecurityRefusal::UnknownToken => ErrorCode::DelegationTokenNotFound,
        SecurityRefusal::TokenExpired => ErrorCode::DelegationTokenExpired,
        SecurityRefusal::NotRenewer => ErrorCode::DelegationTokenOwnerMismatch,
        SecurityRefusal::OutdatedLogin => ErrorCode::DelegationTokenRequestNotAllowed,
    };
    ApiError::new(code, refusal.to_string())
}
