//! The interface through which a listener has Kafka's requests answered and its peers authorized.

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use corelog_core::metadata::record::BrokerId;
use corelog_core::quorum::io::ConnectionId;
use corelog_security::principal::Principal;
use corelog_security::sasl::Credentials;

use crate::platform::Boxed;

/// The Kafka front of a controller.
pub trait Front: Send + Sync {
    /// Answers a Kafka request; neither frame has its length. An error closes the connection, and
    /// says why. The future runs on the controller's thread.
    ///
    /// `closed` completes when the peer has closed the connection. The future must then end as soon
    /// as it can, with any result: the listener reports the close only afterwards.
    fn respond(
        self: Arc<Self>,
        peer: Peer,
        frame: Bytes,
        closed: Boxed<()>,
    ) -> Boxed<Result<Bytes, String>>;

    /// Checks that a peer may send the quorum's own requests. It runs on the quorum's thread.
    ///
    /// # Errors
    /// The cause and the remedy, for the logs of both nodes.
    fn authorize_voter(&self, peer: &Peer) -> Result<(), String>;

    /// Checks that a peer may send such a request under this node id.
    ///
    /// # Errors
    /// The cause, for the logs of both nodes.
    fn authorize_node(&self, peer: &Peer, node: BrokerId) -> Result<(), String>;

    /// The current SCRAM credentials and delegation tokens.
    fn credentials(&self) -> Box<dyn Credentials>;
}

/// The front that all connections share.
pub type Service = Arc<dyn Front>;

/// The sender of a request.
#[derive(Clone, Debug)]
pub struct Peer {
    /// Its connection.
    pub connection: ConnectionId,
    /// Its address.
    pub address: SocketAddr,
    /// The position of the listener in [`Listeners::addresses`](super::Listeners::addresses).
    pub listener: usize,
    /// Its principal. ANONYMOUS until it has authenticated, when it can send only ApiVersions.
    pub principal: Principal,
}
