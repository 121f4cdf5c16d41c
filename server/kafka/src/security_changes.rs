//! The steps that all changes of ACLs, SCRAM credentials and delegation tokens share. A single node
//! takes them on the work thread, and a controller in its own handlers.

use std::sync::Arc;

use corelog_config::broker::Config;
use corelog_core::id::Timestamp;
use corelog_core::io::request::Reply;
use corelog_core::metadata::security::{SecurityCommand, SecurityOutcome};
use corelog_core::metadata::{Command, Image, Outcome};
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;

use crate::authorization::Access;
use crate::call::Call;
use crate::forwarding::refusals::Refuse;
use crate::translate::{self, ApiError};

/// Memory for an ACL in a response, without its texts.
pub(crate) const ACL_MEMORY: u64 = 256;

/// The circumstances of a request.
pub(crate) struct Context {
    pub(crate) access: Access,
    pub(crate) config: Arc<Config>,
    pub(crate) image: Arc<Image>,
    pub(crate) random: [u8; 16],
    pub(crate) now: Timestamp,
}

impl Context {
    pub(crate) fn of(call: &Call) -> Context {
        let (access, shard) = (call.access(), &call.broker.shard);
        let (config, image) = (call.broker.config.clone(), shard.image());
        Context { access, config, image, random: shard.random(), now: shard.now().wall }
    }
}

/// An authorized request that becomes one command.
pub(crate) trait Change: Refuse {
    /// The command, or the error of the whole request.
    fn command(&self, cx: &Context) -> Result<SecurityCommand, ApiError>;

    /// The response once the change is durable.
    fn response(&self, cx: &Context, outcome: SecurityOutcome) -> Self::Response;

    /// The response for an error of the whole request.
    fn failure(&self, _: &Context, error: ApiError) -> Self::Response {
        self.clone().refuse(error)
    }
}

/// The result of a command in the controller's outcome.
pub(crate) fn result(outcome: Outcome) -> Result<SecurityOutcome, ApiError> {
    match outcome {
        Outcome::Security(result) => result.map_err(|why| translate::security::refused(&why)),
        other => unreachable!("a change of security has the outcome {other:?}"),
    }
}

/// Answers a request on a single node.
pub(crate) async fn apply<R: Change>(request: R, call: Call) -> Result<Answer, Close> {
    let cx = Context::of(&call);
    let (mut call, (command, request, cx)) =
        call.offload(move || (request.command(&cx), request, cx)).await;
    let outcome = match command {
        Ok(command) => match call.change_metadata(Command::Security(command)).await {
            Reply::Metadata(Ok(outcome)) => result(outcome),
            Reply::Metadata(Err(error)) => Err(translate::metadata(&error)),
            _ => Err(ErrorCode::UnknownServerError.into()),
        },
        Err(error) => Err(error),
    };
    if let Ok(SecurityOutcome::AclsDeleted(all)) = &outcome {
        call.grow(all.iter().map(|acls| acls.len() as u64 * ACL_MEMORY).sum()).await;
    }
    call.respond_offloaded(move || match outcome {
        Ok(outcome) => request.response(&cx, outcome),
        Err(error) => request.failure(&cx, error),
    })
    .await
}
