//! Which version of an API both sides speak.

use corelog_wire::api::{ApiKey, Message, Served};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::api_versions::{ApiVersion, ApiVersionsRequest, ApiVersionsResponse};

use crate::error::ClientError;

pub(crate) fn request(client_id: &'static str) -> ApiVersionsRequest {
    ApiVersionsRequest {
        client_software_name: client_id.into(),
        client_software_version: env!("CARGO_PKG_VERSION").into(),
        ..Default::default()
    }
}

/// The version of the response to `ApiVersions` of version `asked`. A broker that does not know
/// that version answers in version 0, saying so (KIP-511).
pub(crate) fn of_response(frame: &[u8], asked: i16) -> i16 {
    // In every version the error code follows the correlation id.
    let is_unsupported =
        frame.get(4..6) == Some(&ErrorCode::UnsupportedVersion.code().to_be_bytes());
    if is_unsupported { 0 } else { asked }
}

/// The version in which to ask again after such a response, which may list the versions of
/// `ApiVersions`.
pub(crate) fn fallback(response: &ApiVersionsResponse) -> Option<i16> {
    let own = response.api_keys.iter().find(|row| row.api_key == ApiKey::ApiVersions as i16);
    (response.error_code == ErrorCode::UnsupportedVersion)
        .then(|| own.map_or(0, |row| row.max_version.clamp(0, ApiVersionsRequest::SERVED.max)))
}

/// The newest of `ours` that the broker at `address` serves.
pub(crate) fn newest(
    address: &str,
    served: &[ApiVersion],
    api: ApiKey,
    ours: Served,
) -> Result<i16, ClientError> {
    let (min, max) = served
        .iter()
        .find(|served| served.api_key == api as i16)
        .map_or((0, -1), |served| (served.min_version, served.max_version));
    let newest = max.min(ours.max);
    match newest >= min.max(ours.min) {
        true => Ok(newest),
        false => Err(ClientError::Versions {
            address: address.to_owned(),
            api,
            theirs: if max < 0 { "none".to_owned() } else { format!("{min} to {max}") },
            ours: format!("{} to {}", ours.min, ours.max),
        }),
    }
}
