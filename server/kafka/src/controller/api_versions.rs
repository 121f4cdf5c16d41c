//! The first requests of a connection: ApiVersions, and SASL requests outside a login.

use corelog_core::metadata::image::KRAFT_VERSION;
use corelog_core::quorum::admin::controller_features;
use corelog_core::settings::cluster::{CORELOG_LEVELS, CORELOG_VERSION, finalized_level};
use corelog_wire::api::{ApiKey, Message, Served};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::api_versions::{ApiVersion, ApiVersionsRequest, ApiVersionsResponse};
use corelog_wire::messages::sasl_authenticate::{
    SaslAuthenticateRequest, SaslAuthenticateResponse,
};
use corelog_wire::messages::sasl_handshake::{SaslHandshakeRequest, SaslHandshakeResponse};

use crate::api::api_versions::{LEVEL_ZERO_FROM, finalized, identify, is_valid, supported};
use crate::api::sasl_authenticate::outside_login;
use crate::controller::call::{ControllerCall, ControllerHandler};
use crate::translate::ApiError;

/// The private API of the voters, which the listener serves itself.
const QUORUM_API: ApiVersion = ApiVersion { api_key: 32_000, min_version: 0, max_version: 0 };

impl ControllerHandler for ApiVersionsRequest {
    async fn answer(&self, call: &ControllerCall) -> Result<ApiVersionsResponse, ApiError> {
        if !is_valid(self, call.version) {
            return Err(ErrorCode::InvalidRequest.into());
        }
        let served = |api: &ApiKey| Some(row(*api, api.served_by_controller()?));
        // A controller that is stopping has no status; its next response redirects the sender.
        let status = call.status().await.ok();
        // Tools see this feature once it has a level. A voter asks for it by its client id.
        let is_shown = *call.client_id == *CORELOG_VERSION
            || status.as_ref().is_some_and(|status| finalized_level(&status.image) > 0);
        let release = is_shown.then_some((CORELOG_VERSION, CORELOG_LEVELS));
        let features = controller_features()
            .chain(release)
            .filter(|(_, levels)| *levels.start() > 0 || call.version >= LEVEL_ZERO_FROM);
        let mut response = ApiVersionsResponse {
            api_keys: ApiKey::ALL.iter().filter_map(served).chain([QUORUM_API]).collect(),
            supported_features: features.map(|(name, levels)| supported(name, &levels)).collect(),
            finalized_features: vec![finalized(KRAFT_VERSION, 1)],
            ..ApiVersionsResponse::default()
        };
        if let Some(cluster_id) = call.quorum.cluster_id() {
            identify(self, (&cluster_id, call.config.node_id), &mut response);
        }
        if let Some(status) = status {
            let levels = status.image.features().iter();
            response.finalized_features.extend(levels.map(|(name, level)| finalized(name, *level)));
            response.finalized_features_epoch = status.image.version().cast_signed() - 1;
        }
        Ok(response)
    }

    fn refusal(self, error: ApiError) -> ApiVersionsResponse {
        ApiVersionsResponse { error_code: error.code, ..ApiVersionsResponse::default() }
    }
}

/// The response, in version 0, to an unknown version of ApiVersions (KIP-511).
pub(super) fn unsupported() -> ApiVersionsResponse {
    ApiVersionsResponse {
        error_code: ErrorCode::UnsupportedVersion,
        api_keys: vec![row(ApiKey::ApiVersions, ApiVersionsRequest::SERVED)],
        ..ApiVersionsResponse::default()
    }
}

fn row(api: ApiKey, versions: Served) -> ApiVersion {
    ApiVersion { api_key: api as i16, min_version: versions.min, max_version: versions.max }
}

impl ControllerHandler for SaslHandshakeRequest {
    async fn answer(&self, _: &ControllerCall) -> Result<SaslHandshakeResponse, ApiError> {
        Err(ErrorCode::IllegalSaslState.into())
    }

    fn refusal(self, error: ApiError) -> SaslHandshakeResponse {
        SaslHandshakeResponse { error_code: error.code, mechanisms: Vec::new() }
    }
}

impl ControllerHandler for SaslAuthenticateRequest {
    async fn answer(&self, _: &ControllerCall) -> Result<SaslAuthenticateResponse, ApiError> {
        Ok(outside_login())
    }

    fn refusal(self, _: ApiError) -> SaslAuthenticateResponse {
        outside_login()
    }
}
