//! DescribeAcls, CreateAcls and DeleteAcls, as a Kafka without an authorizer answers them:
//! MirrorMaker and consoles go on after this error, and after no other.

use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::acls::{
    AclCreationResult, CreateAclsRequest, CreateAclsResponse, DeleteAclsFilterResult,
    DeleteAclsRequest, DeleteAclsResponse, DescribeAclsRequest, DescribeAclsResponse,
};
use corelog_wire::text::Str;

use crate::api::Handler;
use crate::call::Call;

pub(crate) const CODE: ErrorCode = ErrorCode::SecurityDisabled;
pub(crate) const WHY: Str =
    Str::from_static("There is no authorizer; restrict access in the network.");

impl Handler for DescribeAclsRequest {
    async fn handle(self, call: Call) -> Result<Answer, Close> {
        let (error_code, error_message) = (CODE, Some(WHY));
        call.respond(DescribeAclsResponse { error_code, error_message, ..Default::default() }).await
    }
}

impl Handler for CreateAclsRequest {
    async fn handle(self, call: Call) -> Result<Answer, Close> {
        let refuse = |_| AclCreationResult { error_code: CODE, error_message: Some(WHY) };
        let results = call.broker.shard.map(self.creations, refuse).await;
        call.respond(CreateAclsResponse { results, ..Default::default() }).await
    }
}

impl Handler for DeleteAclsRequest {
    async fn handle(self, call: Call) -> Result<Answer, Close> {
        let refuse = |_| DeleteAclsFilterResult {
            error_code: CODE,
            error_message: Some(WHY),
            matching_acls: Vec::new(),
        };
        let filter_results = call.broker.shard.map(self.filters, refuse).await;
        call.respond(DeleteAclsResponse { filter_results, ..Default::default() }).await
    }
}
