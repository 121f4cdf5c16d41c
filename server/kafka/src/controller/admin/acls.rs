//! DescribeAcls, CreateAcls and DeleteAcls: there is no authorizer.

use corelog_wire::messages::acls::{
    AclCreationResult, CreateAclsRequest, CreateAclsResponse, DeleteAclsRequest,
    DeleteAclsResponse, DescribeAclsRequest, DescribeAclsResponse,
};

use crate::api::acls::{CODE, WHY};
use crate::controller::call::{ControllerCall, ControllerHandler};
use crate::forwarding::refusals::Refuse;
use crate::translate::ApiError;

fn no_authorizer() -> ApiError {
    ApiError { code: CODE, message: Some(WHY) }
}

impl ControllerHandler for DescribeAclsRequest {
    async fn answer(&self, _: &ControllerCall) -> Result<DescribeAclsResponse, ApiError> {
        Err(no_authorizer())
    }

    fn refusal(self, error: ApiError) -> DescribeAclsResponse {
        let (error_code, error_message) = (error.code, error.message);
        DescribeAclsResponse { error_code, error_message, ..Default::default() }
    }
}

impl ControllerHandler for CreateAclsRequest {
    async fn answer(&self, _: &ControllerCall) -> Result<CreateAclsResponse, ApiError> {
        Err(no_authorizer())
    }

    fn refusal(self, error: ApiError) -> CreateAclsResponse {
        let result = AclCreationResult { error_code: error.code, error_message: error.message };
        CreateAclsResponse { results: vec![result; self.creations.len()], throttle_time_ms: 0 }
    }
}

impl ControllerHandler for DeleteAclsRequest {
    async fn answer(&self, _: &ControllerCall) -> Result<DeleteAclsResponse, ApiError> {
        Err(no_authorizer())
    }

    fn refusal(self, error: ApiError) -> DeleteAclsResponse {
        self.refuse(error)
    }
}
