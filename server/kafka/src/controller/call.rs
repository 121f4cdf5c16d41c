//! The context of a request to a controller.

use std::fmt::Display;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;

use corelog_config::broker::Config;
use corelog_core::id::Instant;
use corelog_core::metadata::Image;
use corelog_core::quorum::io::ConnectionId;
use corelog_core::quorum::request::{Refused, Request, Response};
use corelog_wire::text::Str;

use crate::limits::{Limit, LogLimit};
use crate::quotas::controller::ControllerLimits;
use crate::translate::{self, ApiError};

/// A response that the controller will give.
pub type Pending = Pin<Box<dyn Future<Output = Result<Response, Refused>> + Send>>;

/// The controller of this process.
pub trait Quorum: Send + Sync {
    /// Sends it a request.
    fn call(&self, connection: ConnectionId, request: Request) -> Pending;

    /// The cluster's id, once it is known.
    fn cluster_id(&self) -> Option<Arc<str>>;

    /// Random bytes.
    fn random(&self) -> [u8; 16];

    /// The monotonic time.
    fn now(&self) -> Instant;
}

/// Everything about a request but its body.
pub(super) struct ControllerCall {
    pub(super) config: Arc<Config>,
    pub(super) quorum: Arc<dyn Quorum>,
    pub(super) connection: ConnectionId,
    /// The name of the listener.
    pub(super) listener: Arc<str>,
    /// The version of the request, which may have come in an envelope.
    pub(super) version: i16,
    pub(super) client_id: Str,
    /// The other end of the connection.
    pub(super) peer: SocketAddr,
    /// Whether the request came in an envelope, so that a broker has checked it.
    pub(super) is_forwarded: bool,
    pub(super) limits: Arc<ControllerLimits>,
}

impl LogLimit for ControllerCall {
    fn log_limit(&self, limit: Limit, why: impl Display) {
        self.limits.log(self.quorum.now(), limit, (&self.client_id, self.peer), why);
    }
}

impl ControllerCall {
    /// Asks the controller.
    pub(super) async fn ask(&self, request: Request) -> Result<Response, ApiError> {
        let response = self.quorum.call(self.connection, request).await;
        response.map_err(|refused| translate::controller::refused(&refused))
    }

    /// The active controller's metadata.
    pub(super) async fn image(&self) -> Result<Arc<Image>, ApiError> {
        match self.ask(Request::Image).await? {
            Response::Image(image) => Ok(image),
            other => unreachable!("a request for the image has the response {other:?}"),
        }
    }
}

/// Answers the requests of one API on a controller listener.
pub(super) trait ControllerHandler: corelog_wire::api::Request {
    /// The response. `Err` has an error of the whole request, such as NOT_CONTROLLER, for
    /// [`refusal`](Self::refusal) or for the envelope.
    fn answer(
        &self,
        call: &ControllerCall,
    ) -> impl Future<Output = Result<Self::Response, ApiError>> + Send;

    /// The response that refuses the whole request.
    fn refusal(self, error: ApiError) -> Self::Response;
}
