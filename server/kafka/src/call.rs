//! The context of a request that is being answered, and the ways to respond to it.

use std::fmt::Display;
use std::rc::Rc;
use std::sync::Arc;

use corelog_core::io::request::{Reply, Request};
use corelog_core::metadata::{Command, Outcome};
use corelog_drive::{Answer, Charge, Close};
use corelog_wire::api::Response;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::shared::NodeEndpoint;
use corelog_wire::text::Str;

use crate::broker::Broker;
use crate::client::Client;
use crate::cluster_view::ClusterView;
use crate::fetch::follower_session::Connection;
use crate::limits::{Limit, LogLimit};
use crate::response::ResponseHeader;
use crate::translate::ApiError;
use corelog_metrics::shard::RequestMeter;

/// Up to this charge a response is encoded on the shard's thread: some thousand elements, which
/// take less than a millisecond.
const QUICK: u64 = 4 << 20;

/// Everything about a request but its body.
pub(crate) struct Call {
    pub(crate) broker: Rc<Broker>,
    pub(crate) client: Rc<Client>,
    /// The request's `client.id`.
    pub(crate) client_id: Arc<str>,
    pub(crate) header: ResponseHeader,
    /// Elements in all arrays of the request.
    pub(crate) elements: usize,
    /// Memory that working on the request takes, the response included.
    pub(crate) charge: Charge,
    /// The part of it that was added while the response was made.
    pub(crate) grown: u64,
    pub(crate) meter: RequestMeter,
}

impl LogLimit for Call {
    fn log_limit(&self, limit: Limit, why: impl Display) {
        Call::log_limit(self, limit, why);
    }
}

impl Call {
    /// The cluster as this client sees it now; `None` on a single node.
    pub(crate) fn cluster_view(&self) -> Option<ClusterView> {
        let view =
            || ClusterView { image: self.broker.image(), listener: self.client.listener.clone() };
        self.broker.is_clustered().then(view)
    }

    /// The connection, as a follower's session needs it.
    pub(crate) fn connection(&self) -> Connection<'_> {
        Connection { broker: &self.broker, session: &self.client.follower_session }
    }

    /// This broker's endpoint for this client.
    pub(crate) fn own_endpoint(&self) -> NodeEndpoint {
        let advertised = &self.client.advertised;
        NodeEndpoint {
            node_id: self.broker.id(),
            host: Str::from(&*advertised.host),
            port: i32::from(advertised.port),
            rack: self.broker.config.rack.clone().map(Str::from),
        }
    }

    /// Whether the response is quick to encode.
    pub(crate) fn is_quick(&self) -> bool {
        !self.charge.exceeds(QUICK)
    }

    /// Whether the response may [grow](Self::grow) further. A request can name the same thing very
    /// often, so there has to be a limit.
    pub(crate) fn may_grow(&self) -> bool {
        let max = self.broker.config.memory.requests;
        if self.grown >= max {
            let remedy = "ask for less at a time, or raise memory.share.requests";
            let why = format_args!("a request needs more than {max} bytes of memory; {remedy}");
            self.log_limit(Limit::ResponseMemory, why);
        }
        self.grown < max
    }

    /// Logs that a limit has refused all or part of the request.
    pub(crate) fn log_limit(&self, limit: Limit, why: impl Display) {
        let client = Some((&*self.client_id, self.client.peer));
        self.broker.limits.log(self.broker.shard.instant(), limit, client, why);
    }

    /// Logs a refusal by a limit, and returns the error for the client.
    pub(crate) fn refuse(&self, limit: Limit, code: ErrorCode, why: String) -> ApiError {
        self.log_limit(limit, &why);
        ApiError::new(code, why)
    }

    /// Sends a command to the controller, and logs its changes, or a refusal by one of its limits.
    pub(crate) async fn change_metadata(&self, command: Command) -> Reply {
        let (shard, access) = (&self.broker.shard, self.access());
        // The controller lists the changes even if the client hangs up, but it does not log them.
        if access.is_audited() {
            self.begin_change();
        }
        let signature = access.signature(&self.client_id);
        let command = match command {
            Command::Tiering(_) => command,
            _ => Command::By(signature.clone(), shard.now().wall, Box::new(command)),
        };
        let reply = match shard.submit(Request::Metadata(command)).await {
            Reply::Metadata(Ok(Outcome::Recorded(outcome, changes))) => {
                shard.map(changes, |change| access.log_change(&signature.author, &change)).await;
                Reply::Metadata(Ok(*outcome))
            }
            reply => reply,
        };
        if let Some((limit, why)) = Limit::of_metadata(&reply) {
            self.log_limit(limit, why);
        }
        reply
    }

    /// Runs a function on the work thread. The charge goes with it, since the function runs to its
    /// end even if the client has gone.
    pub(crate) async fn offload<T: Send + 'static>(
        self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> (Call, T) {
        let charge = self.charge;
        let (result, charge) = self.broker.shard.offload(move || (work(), charge)).await;
        (Call { charge, ..self }, result)
    }

    /// Charges for so many more bytes of the response, once there is memory.
    pub(crate) async fn grow(&mut self, bytes: u64) {
        self.grow_after(bytes, || ()).await;
    }

    /// The same, but calls `free` before it waits, which drops what is not charged for.
    pub(crate) async fn grow_after(&mut self, bytes: u64, free: impl FnOnce()) {
        self.broker.shard.yield_if_needed().await;
        self.grown = self.grown.saturating_add(bytes);
        if !self.charge.grow(bytes) {
            free();
            self.broker.shard.grow_work(&mut self.charge, bytes).await;
        }
    }

    /// Gives back what was charged too much.
    pub(crate) fn shrink(&mut self, bytes: u64) {
        self.grown = self.grown.saturating_sub(bytes);
        self.charge.settle(self.charge.bytes().saturating_sub(bytes));
    }

    /// For how long the client's quotas want it to send nothing.
    pub(crate) fn throttle_time_ms(&self) -> i32 {
        self.client.throttle.time_ms()
    }

    /// Responds with this body.
    pub(crate) async fn respond<R: Response>(self, mut body: R) -> Result<Answer, Close> {
        self.broker.shard.label_task(R::API.name());
        body.set_throttle_time(self.throttle_time_ms());
        match self.is_quick() {
            true => self.header.answer(&body, self.charge),
            false => Box::pin(self.respond_offloaded(move || body)).await,
        }
    }

    /// Responds with a body that takes milliseconds to make: the work thread makes and encodes it.
    /// The charge goes with it, since it is made to its end even if the client has gone.
    pub(crate) async fn respond_offloaded<R: Response>(
        self,
        body: impl FnOnce() -> R + Send + 'static,
    ) -> Result<Answer, Close> {
        let throttle_time_ms = self.throttle_time_ms();
        let body = move || {
            let mut body = body();
            body.set_throttle_time(throttle_time_ms);
            body
        };
        let Call { broker, header, charge, .. } = self;
        broker.shard.offload(move || header.answer(&body(), charge)).await
    }
}
