//! AlterConfigs: replaces all settings of a resource.

use corelog_core::metadata::command::Mode;
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::alter_configs::{
    AlterConfigsRequest, AlterConfigsResource, AlterConfigsResponse,
};

use crate::api::Handler;
use crate::call::Call;
use crate::config_changes::{
    Changes, ResourceChanges, alter, check_count, check_in_cluster, refuse_nulls, response,
};
use crate::cost::{ADMIN_ELEMENTS, ElementLimit};
use crate::forwarding;
use crate::limits::LogLimit;
use crate::translate::ApiError;

impl Handler for AlterConfigsRequest {
    const ELEMENTS: Option<ElementLimit<Self>> = Some(ElementLimit {
        max: |_| ADMIN_ELEMENTS,
        code: ErrorCode::PolicyViolation,
        refuse: |request, _, error| refuse(request, error),
    });

    async fn handle(mut self, call: Call) -> Result<Answer, Close> {
        let mode = if self.validate_only { Mode::ValidateOnly } else { Mode::Apply };
        if call.broker.is_clustered() {
            let mut resources = Vec::with_capacity(self.resources.len());
            for resource in &self.resources {
                call.broker.shard.yield_if_needed().await;
                resources.push(resource_changes(&call, resource.clone()));
            }
            let local = check_in_cluster(&call, resources, mode).await;
            forwarding::configs::retain_undecided(&mut self.resources, &local);
            return forwarding::configs::alter(call, self, local, |all| &mut all.responses).await;
        }
        let resources =
            call.broker.shard.map(self.resources, |one| resource_changes(&call, one)).await;
        let responses = alter(&call, resources, mode).await;
        call.respond(AlterConfigsResponse { responses, ..AlterConfigsResponse::default() }).await
    }
}

/// The response with this error for every resource.
pub(crate) fn refuse(request: AlterConfigsRequest, error: ApiError) -> AlterConfigsResponse {
    let refuse = |resource: AlterConfigsResource| {
        response(resource.resource_type, resource.resource_name, Some(error.clone()))
    };
    let responses = request.resources.into_iter().map(refuse).collect();
    AlterConfigsResponse { responses, ..Default::default() }
}

pub(crate) fn resource_changes(
    call: &impl LogLimit,
    resource: AlterConfigsResource,
) -> ResourceChanges {
    let count = check_count(call, resource.configs.len(), ErrorCode::InvalidRequest);
    let changes = count.and_then(|()| changes(&resource));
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
