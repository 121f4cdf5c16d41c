//! The requests about ACLs, SCRAM credentials and delegation tokens. Rights on the cluster have
//! been checked by now.

use corelog_core::metadata::Command;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::acls::{
    CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest, DescribeAclsResponse,
};
use corelog_wire::messages::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse,
};
use corelog_wire::messages::delegation_tokens::{
    CreateDelegationTokenRequest, ExpireDelegationTokenRequest, RenewDelegationTokenRequest,
};

use crate::api::acls::{Listing, check_authorizer, described};
use crate::api::alter_user_scram_credentials::CHANGES;
use crate::api::delegation_tokens::TokenChange;
use crate::controller::admin::{decide, yield_now};
use crate::controller::call::{ControllerCall, ControllerHandler};
use crate::forwarding::refusals::Refuse;
use crate::limits::{Limit, LogLimit};
use crate::security_changes::{Change, Context, result};
use crate::translate::ApiError;

/// ACLs that are listed between two turns of the executor's other tasks.
const AT_ONCE: usize = 1000;

async fn context(call: &ControllerCall) -> Result<Context, ApiError> {
    let image = call.image().await?;
    let (random, now) = (call.quorum.random(), call.quorum.wall());
    Ok(Context { access: call.access(), config: call.config.clone(), image, random, now })
}

async fn apply<R: Change + Sync>(
    request: &R,
    call: &ControllerCall,
    cx: Context,
) -> Result<R::Response, ApiError> {
    let outcome = match request.command(&cx) {
        Ok(command) => result(decide(call, Command::Security(command)).await?),
        Err(error) => Err(error),
    };
    Ok(match outcome {
        Ok(outcome) => request.response(&cx, outcome),
        Err(error) => request.failure(&cx, error),
    })
}

async fn change_acls<R: Change + Sync>(
    request: &R,
    call: &ControllerCall,
) -> Result<R::Response, ApiError> {
    check_authorizer(&call.config)?;
    apply(request, call, context(call).await?).await
}

async fn change_credentials(
    request: &AlterUserScramCredentialsRequest,
    call: &ControllerCall,
) -> Result<AlterUserScramCredentialsResponse, ApiError> {
    if request.deletions.len() + request.upsertions.len() > CHANGES {
        let why = format!("The request changes more than {CHANGES} credentials; send fewer.");
        return Err(call.refuse(Limit::RequestElements, ErrorCode::PolicyViolation, why));
    }
    apply(request, call, context(call).await?).await
}

async fn change_token<R: TokenChange + Sync>(
    request: &R,
    call: &ControllerCall,
) -> Result<R::Response, ApiError> {
    let cx = context(call).await?;
    let listeners = &call.config.security.controller_listeners;
    let own = listeners.iter().find(|one| one.listener.eq_ignore_ascii_case(&call.listener));
    let protocol = own.map(|own| own.protocol).unwrap_or_default();
    if let Err(error) = request.check(&cx, (!call.is_forwarded).then_some(protocol)) {
        return Ok(request.failure(&cx, error));
    }
    apply(request, call, cx).await
}

macro_rules! handlers {
    ($($request:ty => $answer:ident,)*) => {$(
        impl ControllerHandler for $request {
            async fn answer(&self, call: &ControllerCall) -> Result<Self::Response, ApiError> {
                $answer(self, call).await
            }

            fn refusal(self, error: ApiError) -> Self::Response {
                self.refuse(error)
            }
        }
    )*};
}

handlers! {
    DescribeAclsRequest => describe_acls,
    CreateAclsRequest => change_acls,
    DeleteAclsRequest => change_acls,
    AlterUserScramCredentialsRequest => change_credentials,
    CreateDelegationTokenRequest => change_token,
    RenewDelegationTokenRequest => change_token,
    ExpireDelegationTokenRequest => change_token,
}

/// Every controller answers from its own committed metadata.
async fn describe_acls(
    request: &DescribeAclsRequest,
    call: &ControllerCall,
) -> Result<DescribeAclsResponse, ApiError> {
    let filter = described(request, &call.config)?;
    let image = call.status().await?.image;
    let (acls, mut listing) = (Vec::from_iter(image.acls().matching(&filter)), Listing::default());
    for some in acls.chunks(AT_ONCE) {
        yield_now().await;
        for acl in some {
            listing.add(acl);
        }
    }
    Ok(listing.response())
}
