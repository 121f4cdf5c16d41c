//! The context of a request to a controller.

use std::fmt::Display;
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use corelog_config::broker::Config;
use corelog_core::id::{Instant, Timestamp};
use corelog_core::metadata::changes::{Change, REQUEST_BYTES, paginate};
use corelog_core::metadata::image::Address;
use corelog_core::metadata::record::BrokerId;
use corelog_core::metadata::tiering::TieringCommand;
use corelog_core::metadata::{Command, Image};
use corelog_core::mirror::CLIENT_ID;
use corelog_core::quorum::io::ConnectionId;
use corelog_core::quorum::request::{ControllerStatus, Refused, Request, Response};
use corelog_core::quorum::voters::Voter;
use corelog_security::principal::Principal;
use corelog_wire::api::ApiKey;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::text::Str;

use crate::acting::is_forwarded_copier;
use crate::authorization::{Access, audit_denial};
use crate::controller::access::Committed;
use crate::limits::{Limit, LogLimit};
use crate::mirror_rules::Sender;
use crate::quotas::controller::ControllerLimits;
use crate::translate::{self, ApiError};

/// A response that the controller will give.
pub type Pending = Pin<Box<dyn Future<Output = Result<Response, Refused>> + Send>>;

/// The controller of this process.
pub trait Quorum: Send + Sync {
    /// Sends it a request.
    fn call(&self, connection: ConnectionId, request: Request) -> Pending;

    /// Drops the requests of a connection that it has not begun to decide.
    fn disconnected(&self, connection: ConnectionId);

    /// Tells it of a broker that has the metadata of a quorum, so that it forms no new one.
    fn note_follower(&self, _: BrokerId) {}

    /// The cluster's id, once it is known.
    fn cluster_id(&self) -> Option<Arc<str>>;

    /// The nodes with which it was to form a quorum, if it has started without one.
    fn initial_voters(&self) -> &[(BrokerId, Address)] {
        &[]
    }

    /// The metadata with the ACLs.
    fn committed(&self) -> Committed;

    /// Random bytes.
    fn random(&self) -> [u8; 16];

    /// The monotonic time.
    fn now(&self) -> Instant;

    /// The time of day.
    fn wall(&self) -> Timestamp;

    /// Completes after so many milliseconds.
    fn sleep(&self, ms: u64) -> Pin<Box<dyn Future<Output = ()> + Send>>;
}

/// How a request meets the end of its connection.
#[derive(Default)]
pub(super) struct HangUp {
    /// The handler has submitted a change, and runs to its end.
    pub(super) must_finish: AtomicBool,
    /// The peer has closed the connection, so the handler may submit nothing more.
    pub(super) is_closed: AtomicBool,
}

/// Everything about a request but its body.
#[derive(Clone)]
pub(super) struct ControllerCall {
    pub(super) config: Arc<Config>,
    pub(super) quorum: Arc<dyn Quorum>,
    pub(super) connection: ConnectionId,
    /// The name of the listener.
    pub(super) listener: Arc<str>,
    /// The API and the version of the request, which may have come in an envelope.
    pub(super) api: ApiKey,
    pub(super) version: i16,
    pub(super) client_id: Str,
    /// The other end of the connection.
    pub(super) peer: SocketAddr,
    pub(super) peer_principal: Principal,
    /// The client's principal and address; those in the envelope for a forwarded request.
    pub(super) principal: Principal,
    pub(super) address: IpAddr,
    /// Whether the request came in an envelope, so that a broker has checked it.
    pub(super) is_forwarded: bool,
    pub(super) limits: Arc<ControllerLimits>,
    pub(super) hang_up: Arc<HangUp>,
}

impl LogLimit for ControllerCall {
    fn log_limit(&self, limit: Limit, why: impl Display) {
        self.limits.log(self.quorum.now(), limit, (&self.client_id, self.peer), why);
    }
}

impl Sender for ControllerCall {
    fn is_copier(&self) -> bool {
        *self.client_id == *CLIENT_ID && self.access().is_broker()
    }

    fn check_mirror_rights(&self) -> Result<(), ApiError> {
        self.access().check_mirror_rights()
    }

    fn check_target_rights(&self, topic: &str, target: &str) -> Result<(), ApiError> {
        self.access().check_target_rights(topic, target)
    }
}

impl ControllerCall {
    /// The client's rights, by this node's committed metadata. A copier has all rights: its
    /// broker has ClusterAction, and so could name a super user in the envelope anyway.
    pub(super) fn access(&self) -> Access {
        let is_copier = self.is_forwarded && is_forwarded_copier(&self.principal);
        let policy = self.config.security.authorizer.as_ref().filter(|_| !is_copier);
        self.quorum.committed().access(policy, (&self.principal, self.address), self.api)
    }

    /// Checks the right that covers the whole request, if its API has one.
    pub(super) fn authorize(&self) -> Result<(), ApiError> {
        let Some(policy) = &self.config.security.authorizer else { return self.check_no_acls() };
        if matches!(
            self.api,
            ApiKey::ApiVersions | ApiKey::SaslHandshake | ApiKey::SaslAuthenticate
        ) {
            return Ok(());
        }
        self.quorum.committed().check_loaded(policy, (&self.principal, self.address), self.api)?;
        self.access().check_controller_request()
    }

    /// A broker leaves the rights of a forwarded request to the controller. One without an
    /// authorizer would grant a client what the cluster's ACLs deny it.
    fn check_no_acls(&self) -> Result<(), ApiError> {
        let why = "The cluster has ACLs, but its active controller has no authorizer; set \
                   authorizer.class.name on every controller.";
        match self.is_forwarded && self.quorum.committed().image.has_acls() {
            true => Err(ApiError::new(ErrorCode::ClusterAuthorizationFailed, why)),
            false => Ok(()),
        }
    }

    /// Checks the node id under which the request was sent; a negative one names no node. The
    /// principal of the connection counts, since a broker can put any into an envelope.
    pub(super) fn authorize_node(&self, node: Option<i32>) -> Result<(), ApiError> {
        let Some(node @ 0..) = node else { return Ok(()) };
        self.config.security.nodes.check(&self.peer_principal, node).map_err(|why| {
            audit_denial((&self.peer_principal, self.peer.ip()), self.api, &why);
            ErrorCode::ClusterAuthorizationFailed.into()
        })
    }

    /// Asks the controller. An admin change takes effect even if the peer closes the connection, so
    /// the handler must then still reach its lines of the audit log.
    pub(super) async fn ask(&self, request: Request) -> Result<Response, ApiError> {
        if self.hang_up.is_closed.load(Ordering::Relaxed) {
            return Err(ErrorCode::RequestTimedOut.into());
        }
        let access = request.is_admin_change().then(|| self.access());
        if access.as_ref().is_some_and(Access::is_audited)
            || matches!(request, Request::ChangeVoters(..))
        {
            self.hang_up.must_finish.store(true, Ordering::Relaxed);
        }
        let signature = access.as_ref().map(|access| access.signature(&self.client_id));
        let response = self.quorum.call(self.connection, request.by(signature.clone())).await;
        match (response, access.zip(signature)) {
            (Ok(Response::By(response, changes)), Some((access, signature))) => {
                for change in changes {
                    access.log_change(&signature.author, &change);
                    futures_lite::future::yield_now().await;
                }
                Ok(*response)
            }
            (response, _) => response.map_err(|refused| translate::controller::refused(&refused)),
        }
    }

    /// Writes changes that are no metadata to the audit log, and to the list of changes if this is
    /// the active controller.
    pub(super) async fn record_changes(&self, changes: Vec<Change>) {
        if changes.is_empty() {
            return;
        }
        let access = self.access();
        let author = access.author(&self.client_id);
        for change in &changes {
            access.log_change(&author, change);
        }
        let pages = paginate(&author, self.quorum.wall(), &changes, REQUEST_BYTES);
        let command = Command::Tiering(TieringCommand::RecordChanges(pages));
        _ = self.quorum.call(self.connection, Request::Admin(command)).await;
    }

    /// The active controller's metadata.
    pub(super) async fn image(&self) -> Result<Arc<Image>, ApiError> {
        match self.ask(Request::Image).await? {
            Response::Image(image) => Ok(image),
            other => unreachable!("a request for the image has the response {other:?}"),
        }
    }

    /// This node's own view of the quorum.
    pub(super) async fn status(&self) -> Result<Box<ControllerStatus>, ApiError> {
        match self.ask(Request::Status).await? {
            Response::Status(status) => Ok(status),
            other => unreachable!("a request for the status has the response {other:?}"),
        }
    }

    /// Refuses another cluster's id. A node that does not know its own is not the controller.
    pub(super) fn check_cluster_id(&self, sent: Option<&str>) -> Result<(), ApiError> {
        match (sent, self.quorum.cluster_id()) {
            (Some(_), None) => Err(ErrorCode::NotController.into()),
            (Some(sent), Some(own)) if *sent != *own => {
                let why = format!(
                    "The request has the cluster id {sent:?}, and this cluster's is {own}; check \
                     the sender's controller addresses and data directories."
                );
                Err(ApiError::new(ErrorCode::InconsistentClusterId, why))
            }
            _ => Ok(()),
        }
    }

    /// A voter's address on the listener of this request, or else its first.
    pub(super) fn address_of<'a>(&self, voter: &'a Voter) -> Option<&'a Address> {
        let same =
            voter.endpoints.iter().find(|(name, _)| name.eq_ignore_ascii_case(&self.listener));
        same.or(voter.endpoints.first()).map(|(_, address)| address)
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

    /// The node id that the sender claims as its own, if the API has one.
    fn sender(&self, _version: i16) -> Option<i32> {
        None
    }

    /// The response that refuses the whole request.
    fn refusal(self, error: ApiError) -> Self::Response;

    /// The same, for an API whose versions have the error in different places.
    fn refusal_in(self, _version: i16, error: ApiError) -> Self::Response {
        self.refusal(error)
    }

    /// Whether a response of [`answer`](Self::answer) says that this is not the active controller.
    fn is_redirect(_: &Self::Response) -> bool {
        false
    }
}
