//! ListConfigResources: topics, brokers, their loggers, subscriptions, groups that have settings.

use corelog_core::metadata::Image;
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::list_config_resources::{
    ConfigResource, ListConfigResourcesRequest, ListConfigResourcesResponse,
};
use corelog_wire::text::Str;

use crate::api::Handler;
use crate::authorization::Denial;
use crate::call::Call;
use crate::config_resource::{BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP, TOPIC};
use crate::cost::{Cost, ExtraMemory};

/// Memory for a resource, with a name of average length.
const LISTED: u64 = 256;

impl Handler for ListConfigResourcesRequest {
    const DENIAL: Option<Denial<Self>> = Denial::of_cluster(|_, _, error| {
        ListConfigResourcesResponse { error_code: error.code, ..Default::default() }
    });

    /// As if everything were listed.
    const COST: Cost<Self> = Cost {
        extra: |image, _| {
            let listed =
                image.topic_count() + image.configured_group_count() + image.client_metrics().len();
            ExtraMemory { request: 0, state: listed as u64 * LISTED }
        },
        ..Cost::DEFAULT
    };

    async fn handle(self, call: Call) -> Result<Answer, Close> {
        // Version 0 only lists client metrics.
        let known: &[i8] = match call.header.version {
            0 => &[CLIENT_METRICS],
            _ => &[GROUP, CLIENT_METRICS, BROKER_LOGGER, BROKER, TOPIC],
        };
        let wanted = match self.resource_types.is_empty() {
            true => known.to_vec(),
            false => self.resource_types,
        };
        if !wanted.iter().all(|kind| known.contains(kind)) {
            let error_code = ErrorCode::UnsupportedVersion;
            return call
                .respond(ListConfigResourcesResponse { error_code, ..Default::default() })
                .await;
        }
        let image = call.broker.image();
        let brokers = match call.broker.is_clustered() {
            true => image.brokers().filter(|one| !one.is_fenced).map(|one| one.id.0).collect(),
            false => vec![call.broker.id()],
        };
        call.respond_offloaded(move || {
            let kinds = known.iter().filter(|kind| wanted.contains(kind));
            let config_resources = kinds.flat_map(|kind| listed(&brokers, &image, *kind)).collect();
            ListConfigResourcesResponse {
                config_resources,
                ..ListConfigResourcesResponse::default()
            }
        })
        .await
    }
}

fn listed(brokers: &[i32], image: &Image, resource_type: i8) -> Vec<ConfigResource> {
    let names: Vec<String> = match resource_type {
        GROUP => image.configured_groups().map(ToString::to_string).collect(),
        TOPIC => image.topics().map(|topic| topic.name.to_string()).collect(),
        BROKER | BROKER_LOGGER => brokers.iter().map(i32::to_string).collect(),
        CLIENT_METRICS => image.client_metrics().keys().cloned().collect(),
        _ => Vec::new(),
    };
    let resource = |name| ConfigResource { resource_name: Str::from(name), resource_type };
    names.into_iter().map(resource).collect()
}
