//! What the broker implements: a protocol on top of frames. It runs on the shard's thread and
//! awaits only what its [`ShardHandle`](crate::ShardHandle) gives it.

use std::any::Any;
use std::future::Future;
use std::pin::Pin;
use std::rc::Rc;

use bytes::Bytes;
use corelog_core::id::ShardId;
use corelog_core::io::effect::Notice;
use corelog_core::log::Piece;
use rustls::ServerConfig;
use rustls::pki_types::CertificateDer;

use crate::connection::close::Close;
use crate::connection::context::{ConnectionContext, Listener};
use crate::memory::budget::Charge;
use crate::memory::budgets::Payer;
use crate::peer::protocol::PeerProtocol;
use crate::transport::tls::TlsSettings;

/// One for each shard, on the shard's thread.
pub trait Service: 'static {
    /// Its connections.
    type Session: Session;

    /// Awaited for each listener once the shard has its metadata. Connections queue up meanwhile.
    fn before_accepting(&self) -> impl Future<Output = ()> {
        async {}
    }

    /// The TLS of a new connection, if its listener has TLS. Its session must not be
    /// [authenticated](Session::is_authenticated) before [`Session::tls_established`].
    fn tls(&self, _listener: &Listener) -> Option<TlsSettings<ServerConfig>> {
        None
    }

    /// A client has connected.
    fn connect(&self, context: &ConnectionContext) -> Self::Session;

    /// A [`LocalConnection`](crate::LocalConnection) has arrived, with its `client`.
    fn connect_local(&self, context: &ConnectionContext, _client: Box<dyn Any>) -> Self::Session {
        self.connect(context)
    }

    /// Another shard has handed over a connection.
    fn adopt(
        &self,
        context: &ConnectionContext,
        moved: <Self::Session as Session>::Moved,
    ) -> Self::Session;

    /// The core has something to tell the operator.
    fn notice(&self, notice: &Notice);

    /// The shard has a new image of the metadata.
    fn published(&self) {}

    /// A task of no connection, which runs from the shard's start until its end at most. It must
    /// submit nothing once a [stop is requested](crate::Stop::is_requested).
    fn background(&self) -> Pin<Box<dyn Future<Output = ()>>> {
        Box::pin(async {})
    }

    /// The protocol of connections to brokers and controllers. A single node needs none.
    fn peer_protocol(&self) -> Option<Rc<dyn PeerProtocol>> {
        None
    }
}

/// One for each connection.
pub trait Session: 'static {
    /// Its state on the way to another shard.
    type Moved: Send + 'static;

    /// How the request of a frame is executed.
    fn execution(frame: &[u8]) -> Execution;

    /// Whether the client's identity is known. Until then frames come one at a time, within
    /// [`LoginLimits`](crate::LoginLimits), each after the previous response has left. They may be
    /// empty. On a listener that those limits do not name, it must be true from the start.
    fn is_authenticated(&self) -> bool {
        true
    }

    /// The TLS handshake has completed, with this verified chain of the client.
    ///
    /// # Errors
    /// [`Close`] closes the connection.
    fn tls_established(&mut self, _peer: Option<&[CertificateDer<'static>]>) -> Result<(), Close> {
        Ok(())
    }

    /// The TLS handshake has failed for this reason, and the connection is closed.
    fn tls_failed(&mut self, why: &str) -> Close {
        Close::because(why.to_owned())
    }

    /// The client has left during its login. Returns the reason if the login had failed.
    fn login_abandoned(&mut self) -> Option<Close> {
        None
    }

    /// Takes one frame, without the header that tells its size, in the order of arrival.
    ///
    /// Stage one: decode, validate, submit to the core. It may wait for room
    /// ([`ready_for_appends`](crate::ShardHandle::ready_for_appends)); the connection's next frame
    /// comes after it has returned. Stage two is what it returns: the future of the response, or
    /// `None` when there is none. Responses leave in the order of the requests, and the stage two
    /// of a request is polled once those before it have left.
    ///
    /// # Errors
    /// [`Close`] closes the connection; responses that are not sent are dropped.
    fn request(&mut self, frame: Bytes) -> impl Future<Output = Result<Option<Response>, Close>>;

    /// Takes the first bytes of a frame of `size` bytes, whose rest was dropped
    /// ([`Settings::max_skipped_bytes`](crate::Settings::max_skipped_bytes)).
    ///
    /// # Errors
    /// [`Close`] closes the connection.
    fn oversized(&mut self, _head: Bytes, size: usize) -> Result<Response, Close> {
        Err(Close::because(format!("a frame of {size} bytes is too large")))
    }

    /// Milliseconds for which the connection is muted: nothing is received and no request begun,
    /// while responses still leave. It is asked again after them, until it says 0.
    ///
    /// # Errors
    /// [`Close`] closes the connection.
    fn muted_ms(&self) -> Result<u64, Close> {
        Ok(0)
    }

    /// The payer of the latest request, whose memory the next frame takes.
    fn payer(&self) -> Payer {
        Payer::Clients
    }

    /// The reserve that a frame with these first bytes may take. Asked before a frame waits for
    /// memory: a new connection has no latest request to go by.
    fn reserve_for(&self, _head: &[u8]) -> Option<Payer> {
        None
    }

    /// The shard that should serve the connection from its next request on, if that is another
    /// one. Asked once after each [`request`](Self::request).
    fn destination(&mut self) -> Option<ShardId>;

    /// Resolves when the core has passed on everything that the session has submitted, so that no
    /// request on the next shard can overtake it. Called when all responses have left.
    fn flush(&self) -> impl Future<Output = ()>;

    /// Ends the session on this shard. [`Service::adopt`] continues it.
    fn into_moved(self) -> Self::Moved;
}

/// How a request is executed beside others of its connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Execution {
    /// After those before it are answered, as in Kafka: its stage two does everything. Until then
    /// it is only a frame.
    Serial,
    /// Together with those before it, if they are all pipelined.
    Pipelined,
}

/// A response to come.
pub type Response = Pin<Box<dyn Future<Output = Result<Answer, Close>>>>;

/// A response.
#[derive(Debug)]
pub struct Answer {
    /// All its bytes, framed as the connection's protocol wants it.
    pub pieces: Vec<Piece>,
    /// Released when they are sent.
    pub charge: Option<Charge>,
}

impl From<Vec<Piece>> for Answer {
    fn from(pieces: Vec<Piece>) -> Answer {
        Answer { pieces, charge: None }
    }
}
