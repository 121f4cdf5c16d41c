//! DescribeConfigs. Every controller answers it, from its own settings and committed metadata.

use corelog_core::acl::Operation;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResponse, DescribeConfigsResult,
};

use crate::api::describe_configs::{describe_resource, describer, refused, settings};
use crate::controller::admin::{live_config, yield_now};
use crate::controller::call::{ControllerCall, ControllerHandler};
use crate::limits::{Limit, LogLimit};
use crate::node_report;
use crate::translate::ApiError;

/// Bytes of memory for a response: about 5,000 topics.
const MAX_RESPONSE_MEMORY: u64 = 64 << 20;

impl ControllerHandler for DescribeConfigsRequest {
    async fn answer(&self, call: &ControllerCall) -> Result<DescribeConfigsResponse, ApiError> {
        if self.report_part != 0 && self.resources.is_empty() {
            return Ok(node_report::response(&call.access(), self.report_part).await);
        }
        let image = call.status().await?.image;
        if settings(&image, self).request > MAX_RESPONSE_MEMORY {
            let why = format!(
                "The response would take more than {MAX_RESPONSE_MEMORY} bytes of the \
                 controller's memory; describe fewer resources at once."
            );
            return Err(call.refuse(Limit::ResponseMemory, ErrorCode::PolicyViolation, why));
        }
        let (config, access) = (live_config(call, &image), call.access());
        let mut results = Vec::with_capacity(self.resources.len());
        let mut topics = describer(&config, self);
        for resource in &self.resources {
            yield_now().await;
            let (kind, name) = (resource.resource_type, &resource.resource_name);
            results.push(match access.check_configs(Operation::DescribeConfigs, kind, name) {
                Ok(()) => describe_resource(&config, &image, self, resource, &mut topics),
                Err(error) => refused(resource, error),
            });
        }
        Ok(DescribeConfigsResponse { results, ..Default::default() })
    }

    fn refusal(self, error: ApiError) -> DescribeConfigsResponse {
        if self.report_part != 0 && self.resources.is_empty() {
            return node_report::refusal(error);
        }
        let results = self.resources.into_iter().map(|resource| DescribeConfigsResult {
            error_code: error.code,
            error_message: error.message.clone(),
            resource_type: resource.resource_type,
            resource_name: resource.resource_name,
            configs: Vec::new(),
        });
        DescribeConfigsResponse { results: results.collect(), ..Default::default() }
    }
}
