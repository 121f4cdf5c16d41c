//! Gives a part of this node's report to `corelog cluster bundle`, which asks brokers and
//! controllers in DescribeConfigs.

use bytes::Bytes;
use corelog_core::acl::Operation;
use corelog_drive::{Answer, Close};
use corelog_metrics::node_report::{self, Part};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::describe_configs::{DescribeConfigsResponse, NodeReport};

use crate::authorization::Access;
use crate::call::Call;
use crate::translate::ApiError;

/// A report names every topic, group and principal, whatever their ACLs. A principal with Alter
/// could grant itself the rights to see those anyway.
const RIGHTS: [Operation; 2] = [Operation::Alter, Operation::DescribeConfigs];

/// Answers on a broker's listener.
pub(crate) async fn answer(mut call: Call, part: i8) -> Result<Answer, Close> {
    let response = response(&call.access(), part).await;
    let bytes = response.report.as_ref().map_or(0, |report| report.content.len());
    // The content, and its copy in the frame.
    call.grow(2 * bytes as u64).await;
    // Even a part that counts as quick can be megabytes, which are copied into fresh pages.
    call.respond_offloaded(move || response).await
}

pub(crate) async fn response(access: &Access, part: i8) -> DescribeConfigsResponse {
    match content(access, part).await {
        Ok(content) => with(NodeReport { content, ..NodeReport::default() }),
        Err(error) => refusal(error),
    }
}

pub(crate) fn refusal(error: ApiError) -> DescribeConfigsResponse {
    with(NodeReport { error_code: error.code, error_message: error.message, content: Bytes::new() })
}

fn with(report: NodeReport) -> DescribeConfigsResponse {
    DescribeConfigsResponse { report: Some(report), ..DescribeConfigsResponse::default() }
}

async fn content(access: &Access, part: i8) -> Result<Bytes, ApiError> {
    if !RIGHTS.into_iter().all(|right| access.allows_cluster(right)) {
        return Err(ErrorCode::ClusterAuthorizationFailed.into());
    }
    let unknown = "This release does not have that part of the report.";
    let part = Part::from_number(part).ok_or(ApiError::new(ErrorCode::InvalidRequest, unknown))?;
    node_report::ask(part).await.map_err(|why| ApiError::new(ErrorCode::RequestTimedOut, why))
}
