//! The protocol of outbound connections, which the [`Service`](crate::Service) supplies.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use corelog_core::io::peer::{Channel, PeerFailure, PeerRequest, PeerResponse};

use crate::peer::link::PeerLink;

/// A step of the protocol. The driver drops it at the request's timeout.
pub type PeerFuture<'a, T> = Pin<Box<dyn Future<Output = Result<T, PeerFailure>> + 'a>>;

/// One for each shard, on the shard's thread.
pub trait PeerProtocol {
    /// Performs the handshake of a new connection.
    fn open<'a>(
        &'a self,
        channel: Channel,
        link: &'a mut PeerLink,
    ) -> PeerFuture<'a, Box<dyn PeerSession>>;

    /// The hosts of all brokers and controllers.
    fn hosts(&self) -> Vec<Arc<str>>;
}

/// One for each outbound connection.
pub trait PeerSession {
    /// Sends a request and decodes its response. Every failure but [`PeerFailure::Refused`] closes
    /// the connection.
    fn call<'a>(
        &'a mut self,
        request: PeerRequest,
        link: &'a mut PeerLink,
    ) -> PeerFuture<'a, PeerResponse>;

    /// Whether the responses suggest that the address has led to the wrong node. The driver then
    /// closes the connection, so the next request resolves the name again.
    fn is_misrouted(&self) -> bool;
}
