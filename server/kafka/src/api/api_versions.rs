//! ApiVersions: the served versions of each API, and the cluster's features.

use std::ops::RangeInclusive;
use std::rc::Rc;

use corelog_core::metadata::image::{
    GROUP_VERSION, GROUP_VERSIONS, KRAFT_VERSION, METADATA_VERSION, METADATA_VERSIONS,
    SHARE_VERSION, SHARE_VERSIONS, STREAMS_VERSION, STREAMS_VERSIONS, TRANSACTION_VERSION,
    TRANSACTION_VERSIONS,
};
use corelog_core::metadata::registration::cluster_features;
use corelog_core::settings::cluster::{CORELOG_LEVELS, CORELOG_VERSION, finalized_level};
use corelog_drive::{Answer, Close, Response};
use corelog_wire::api::ApiKey;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::api_versions::{
    ApiVersion, ApiVersionsRequest, ApiVersionsResponse, FinalizedFeatureKey, SupportedFeatureKey,
};
use corelog_wire::text::Str;

use crate::acting::Actor;
use crate::api::Handler;
use crate::broker::Broker;
use crate::call::Call;
use crate::forwarding::{self, opaque};
use crate::response::ResponseHeader;

/// Clients of earlier versions fail on a feature whose lowest level is 0 (KAFKA-17011).
pub(crate) const LEVEL_ZERO_FROM: i16 = 4;

/// The first version that names the client's software.
const SOFTWARE_FROM: i16 = 3;

impl Handler for ApiVersionsRequest {
    async fn handle(self, call: Call) -> Result<Answer, Close> {
        let refused = |error_code| ApiVersionsResponse { error_code, ..Default::default() };
        if !is_valid(&self, call.header.version) {
            return call.respond(refused(ErrorCode::InvalidRequest)).await;
        }
        // The client's metadata has given this address to another broker (KIP-1242).
        let is_other =
            |id: &str| *id != *call.broker.cluster_id() || self.node_id != call.broker.id();
        if self.cluster_id.as_deref().is_some_and(is_other) {
            return call.respond(refused(ErrorCode::RebootstrapRequired)).await;
        }
        if call.header.version >= SOFTWARE_FROM {
            call.client.set_software(&self.client_software_name, &self.client_software_version);
        }
        let mut response = answer(&call.broker);
        identify(&self, (&call.broker.cluster_id(), call.broker.id()), &mut response);
        // The session has changed the identity before this request began, or has refused to.
        if let Some(asked) = Actor::of_request(&self) {
            response.is_acting = asked.is_ok_and(|one| call.client.actor.as_deref() == Some(&one));
            response.refuses_acting = !response.is_acting;
            response.applies_groups = response.is_acting && !self.caller_groups.is_empty();
        }
        if call.header.version < LEVEL_ZERO_FROM {
            response.supported_features.retain(|feature| feature.min_version > 0);
        }
        call.respond(response).await
    }
}

/// Tells a broker which node it has reached. No login precedes ApiVersions, so the response never
/// has the cluster's id.
pub(crate) fn identify(
    request: &ApiVersionsRequest,
    (cluster_id, node_id): (&str, i32),
    response: &mut ApiVersionsResponse,
) {
    match request.sender_cluster_id.as_deref() {
        Some(sent) if sent == cluster_id => response.own_node_id = node_id,
        Some(_) => response.is_other_cluster = true,
        None => {}
    }
}

/// Whether a request names its software, and the cluster and the node together or not at all.
pub(crate) fn is_valid(request: &ApiVersionsRequest, version: i16) -> bool {
    let is_named = is_software_name(&request.client_software_name)
        && is_software_name(&request.client_software_version);
    (is_named || version < SOFTWARE_FROM) && request.cluster_id.is_none() == (request.node_id == -1)
}

/// Kafka's rule for client software names and versions: letters, digits, `-` and `.`, with a letter
/// or digit at both ends.
fn is_software_name(text: &str) -> bool {
    let inner = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '.';
    let end = |c: Option<char>| c.is_some_and(|c| c.is_ascii_alphanumeric());
    text.chars().all(inner) && end(text.chars().next()) && end(text.chars().next_back())
}

/// The response to an unknown version of ApiVersions: in version 0, which every client can read,
/// with the versions to choose from.
pub(crate) fn unsupported(broker: Rc<Broker>, correlation_id: i32) -> Response {
    let header = ResponseHeader { version: 0, correlation_id };
    Box::pin(async move {
        let error_code = ErrorCode::UnsupportedVersion;
        let mut body = ApiVersionsResponse { error_code, ..answer(&broker) };
        body.api_keys.retain(|row| row.api_key == ApiKey::ApiVersions as i16);
        header.encode(&body).map(Answer::from)
    })
}

fn answer(broker: &Broker) -> ApiVersionsResponse {
    let image = broker.image();
    // A client that is told of these collects metrics and asks, whether anybody wants them or not.
    let is_off = |api| {
        matches!(api, ApiKey::GetTelemetrySubscriptions | ApiKey::PushTelemetry)
            && image.client_metrics().is_empty()
    };
    let keys = ApiKey::advertised().filter(|(api, ..)| !is_off(*api));
    let opaque = opaque::APIS.into_iter().filter(|_| broker.is_clustered());
    let keys = keys.map(|(api, min, max)| (api, min..=max)).chain(opaque);
    let keys = keys.filter_map(|(api, versions)| match forwarding::needs_controller(api) {
        true => Some((api, broker.controller_versions.common(api, versions)?)),
        false => Some((api, versions)),
    });
    let keys = keys.map(|(api, versions)| ApiVersion {
        api_key: api as i16,
        min_version: *versions.start(),
        max_version: *versions.end(),
    });
    let mut api_keys: Vec<_> = keys.collect();
    api_keys.sort_by_key(|row| row.api_key);
    let own = (finalized_level(&image) > 0).then_some((CORELOG_VERSION, CORELOG_LEVELS));
    let supported_features = match broker.is_clustered() {
        true => {
            cluster_features().chain(own).map(|(name, levels)| supported(name, &levels)).collect()
        }
        false => vec![
            supported(GROUP_VERSION, &GROUP_VERSIONS),
            supported(METADATA_VERSION, &METADATA_VERSIONS),
            supported(SHARE_VERSION, &SHARE_VERSIONS),
            supported(STREAMS_VERSION, &STREAMS_VERSIONS),
            supported(TRANSACTION_VERSION, &TRANSACTION_VERSIONS),
        ],
    };
    let levels = image.features().iter().map(|(name, level)| finalized(name, *level));
    let kraft = broker.controller_versions.kraft_version();
    ApiVersionsResponse {
        api_keys,
        supported_features,
        finalized_features_epoch: i64::try_from(image.version()).unwrap_or(i64::MAX),
        finalized_features: levels
            .chain(kraft.map(|level| finalized(KRAFT_VERSION, level)))
            .collect(),
        ..ApiVersionsResponse::default()
    }
}

pub(crate) fn finalized(name: &str, level: i16) -> FinalizedFeatureKey {
    FinalizedFeatureKey { name: name.into(), max_version_level: level, min_version_level: level }
}

pub(crate) fn supported(name: &'static str, levels: &RangeInclusive<i16>) -> SupportedFeatureKey {
    SupportedFeatureKey {
        name: Str::from_static(name),
        min_version: *levels.start(),
        max_version: *levels.end(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn software_names_are_kafkas() {
        for good in ["librdkafka", "apache-kafka-java", "4.3.1", "v2.15.1-RC1", "a"] {
            assert!(is_software_name(good), "{good}");
        }
        for bad in ["", "-a", "a.", "a b", "a_b", "ä"] {
            assert!(!is_software_name(bad), "{bad}");
        }
    }
}
