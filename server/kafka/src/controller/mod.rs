//! Answers Kafka's requests on a controller listener, on any executor.
//!
//! ```text
//! frame → header → (envelope → header →) decode → limit → rights → handler → controller → response
//! ```

mod access;
mod admin;
mod api_versions;
mod brokers;
mod call;
mod describe;
mod dispatch;
mod endpoints;
mod envelope;
mod fetch;
mod refusal_log;
mod replicas;
#[cfg(test)]
pub(crate) mod tests;
mod voters;

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use corelog_config::broker::Config;
use corelog_core::quorum::io::ConnectionId;
use corelog_security::principal::Principal;
use corelog_wire::api::ApiKey;
use corelog_wire::header::{HeaderError, RequestHeader};
use corelog_wire::reader::Reader;
use futures_lite::future;

pub use access::Committed;
use call::{ControllerCall, HangUp};
pub use call::{Pending, Quorum};
use dispatch::{Exchange, Failure, dispatch, encode};
use refusal_log::RefusalLog;

use crate::authorization::audit_denial;
use crate::quotas::controller::ControllerLimits;

/// The Kafka front of a controller.
pub struct ControllerService {
    config: Arc<Config>,
    listeners: Vec<Arc<str>>,
    quorum: Arc<dyn Quorum>,
    limits: Arc<ControllerLimits>,
    log: RefusalLog,
}

impl ControllerService {
    /// A front whose controller listeners have these names.
    #[must_use]
    pub fn new(config: Arc<Config>, listeners: Vec<Arc<str>>, quorum: Arc<dyn Quorum>) -> Self {
        ControllerService {
            config,
            listeners,
            quorum,
            limits: Arc::default(),
            log: RefusalLog::default(),
        }
    }

    /// Checks that a peer may send the quorum's own requests, which need CLUSTER_ACTION.
    ///
    /// # Errors
    /// The cause and the remedy.
    pub fn authorize_voter(&self, peer: SocketAddr, principal: &Principal) -> Result<(), String> {
        let Some(policy) = &self.config.security.authorizer else { return Ok(()) };
        if policy.is_super_user(principal.as_str(), principal.groups.principals()) {
            return Ok(());
        }
        self.quorum.committed().check_voter(policy, (principal, peer.ip()))?;
        self.log.note_plain_voter(self.quorum.now(), peer, principal);
        Ok(())
    }

    /// Checks that a peer may send a request of the quorum under a node id.
    ///
    /// # Errors
    /// The cause.
    pub fn authorize_node(
        &self,
        peer: SocketAddr,
        principal: &Principal,
        node: i32,
    ) -> Result<(), String> {
        let checked = self.config.security.nodes.check(principal, node);
        checked.inspect_err(|why| audit_denial((principal, peer.ip()), ApiKey::Vote, why))
    }

    /// The response to a request on the listener at this position. Neither frame has its length.
    /// When `closed` completes, the request is cancelled, unless it has begun a change that the
    /// audit log must report.
    ///
    /// # Errors
    /// Why the connection must be closed.
    pub async fn respond(
        &self,
        connection: ConnectionId,
        (peer, principal): (SocketAddr, Principal),
        listener: usize,
        frame: Bytes,
        closed: impl Future<Output = ()>,
    ) -> Result<Bytes, String> {
        let mut body = Reader::new(frame);
        let header = match RequestHeader::decode_for_controller(&mut body) {
            Ok(header) => header,
            Err(error) => return refuse_header(error),
        };
        let hang_up = Arc::new(HangUp::default());
        let call = ControllerCall {
            config: self.config.clone(),
            quorum: self.quorum.clone(),
            connection,
            listener: self.listeners[listener].clone(),
            api: header.api,
            version: header.version,
            client_id: header.client_id,
            peer,
            peer_principal: principal.clone(),
            principal,
            address: peer.ip(),
            is_forwarded: false,
            limits: self.limits.clone(),
            hang_up: hang_up.clone(),
        };
        let correlation_id = header.correlation_id;
        let exchange = Exchange { call, correlation_id, log: &self.log };
        let cancelled = async {
            closed.await;
            if hang_up.must_finish.load(Ordering::Relaxed) {
                hang_up.is_closed.store(true, Ordering::Relaxed);
                self.quorum.disconnected(connection);
                future::pending::<()>().await;
            }
            Err(Failure::Request("the peer has closed the connection".to_owned()))
        };
        let answer = future::or(cancelled, dispatch(header.api, body, exchange)).await;
        answer.map(|answer| answer.frame).map_err(|failure| failure.to_string())
    }
}

/// As in Kafka, only an unknown version of ApiVersions gets a response.
fn refuse_header(error: HeaderError) -> Result<Bytes, String> {
    match error {
        HeaderError::NotServed { api: ApiKey::ApiVersions, correlation_id, .. } => {
            encode(0, correlation_id, &api_versions::unsupported()).map_err(|why| why.to_string())
        }
        HeaderError::NotServed { api, .. }
            if api.served().is_some() && api.served_by_controller().is_none() =>
        {
            Err(format!("a controller does not serve {api}; give the client a broker's address"))
        }
        error => Err(error.to_string()),
    }
}
