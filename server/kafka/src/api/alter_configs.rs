//! AlterConfigs: replaces all settings of a resource.

use corelog_core::metadata::command::Mode;
use corelog_drive::{Answer, Close};
use corelog_wire::messages::alter_configs::{
    AlterConfigsRequest, AlterConfigsResource, AlterConfigsResponse,
};

use crate::api::Handler;
use crate::call::Call;
use crate::config_changes::{Changes, ResourceChanges, alter, refuse_nulls};
use crate::cost::{Cost, ONE_STEP};
use crate::translate::ApiError;

impl Handler for AlterConfigsRequest {
    const COST: Cost<Self> = Cost { max_elements: ONE_STEP, ..Cost::DEFAULT };

    async fn handle(self, call: Call) -> Result<Answer, Close> {
        let mode = if self.validate_only { Mode::ValidateOnly } else { Mode::Apply };
        let resources = call.broker.shard.map(self.resources, resource_changes).await;
        let responses = alter(&call.broker, resources, mode).await;
        call.respond(AlterConfigsResponse { responses, ..AlterConfigsResponse::default() }).await
    }
}

fn resource_changes(resource: AlterConfigsResource) -> ResourceChanges {
    let changes = changes(&resource);
    let AlterConfigsResource { resource_type, resource_name, .. } = resource;
    ResourceChanges { resource_type, resource_name, changes }
}

fn changes(resource: &AlterConfigsResource) -> Result<Changes, ApiError> {
    let configs = &resource.configs;
    let nulls = configs.iter().filter(|config| config.value.is_none());
    refuse_nulls(&nulls.map(|config| &config.name[..]).collect::<Vec<_>>())?;
    let pair = |name: &str, value: &str| (name.to_owned(), value.to_owned());
    let set = configs.iter().filter_map(|config| Some(pair(&config.name, config.value.as_ref()?)));
    Ok(Changes::All(set.collect()))
}
