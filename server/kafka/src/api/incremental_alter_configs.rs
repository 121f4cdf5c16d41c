//! IncrementalAlterConfigs: changes single settings of a resource (KIP-339).

use corelog_core::metadata::command::Mode;
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
};

use crate::api::Handler;
use crate::call::Call;
use crate::config_changes::{
    Changes, ResourceChanges, alter, check_count, check_in_cluster, refuse_nulls, response,
};
use crate::cost::{ADMIN_ELEMENTS, ElementLimit};
use crate::forwarding;
use crate::limits::LogLimit;
use crate::translate::{ApiError, invalid_request};
use corelog_config::alteration::AlterOp;

/// Kafka's `AlterConfigOp.OpType`.
const SET: i8 = 0;
const DELETE: i8 = 1;
const APPEND: i8 = 2;
const SUBTRACT: i8 = 3;

impl Handler for IncrementalAlterConfigsRequest {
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
        call.respond(IncrementalAlterConfigsResponse {
            responses,
            ..IncrementalAlterConfigsResponse::default()
        })
        .await
    }
}

/// The response with this error for every resource.
pub(crate) fn refuse(
    request: IncrementalAlterConfigsRequest,
    error: ApiError,
) -> IncrementalAlterConfigsResponse {
    let refuse = |resource: AlterConfigsResource| {
        response(resource.resource_type, resource.resource_name, Some(error.clone()))
    };
    let responses = request.resources.into_iter().map(refuse).collect();
    IncrementalAlterConfigsResponse { responses, ..Default::default() }
}

pub(crate) fn resource_changes(
    call: &impl LogLimit,
    resource: AlterConfigsResource,
) -> ResourceChanges {
    let count = check_count(call, resource.configs.len(), ErrorCode::InvalidRequest);
    let changes = count.and_then(|()| changes(&resource.configs));
    let AlterConfigsResource { resource_type, resource_name, .. } = resource;
    ResourceChanges { resource_type, resource_name, changes }
}

fn changes(configs: &[AlterableConfig]) -> Result<Changes, ApiError> {
    let is_null =
        |config: &&AlterableConfig| config.value.is_none() && config.config_operation != DELETE;
    let nulls = configs.iter().filter(is_null).map(|config| &config.name[..]);
    refuse_nulls(&nulls.collect::<Vec<_>>())?;
    let changes: Result<Vec<_>, ApiError> = configs.iter().map(change).collect();
    changes.map(Changes::Some)
}

fn change(config: &AlterableConfig) -> Result<(String, AlterOp), ApiError> {
    let value = config.value.as_ref().map(ToString::to_string).unwrap_or_default();
    let change = match config.config_operation {
        SET => AlterOp::Set(value),
        DELETE => AlterOp::Delete,
        APPEND => AlterOp::Append(value),
        SUBTRACT => AlterOp::Subtract(value),
        other => {
            return Err(invalid_request(format!("There is no operation {other}; use 0 to 3.")));
        }
    };
    Ok((config.name.to_string(), change))
}
