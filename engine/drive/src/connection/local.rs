//! Connections that no listener has accepted: another thread hands a shard a connected socket.

use std::any::Any;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::sync::Arc;

use crate::runtime::mailbox::{Mailbox, MailboxMessage};

/// One end of a socket pair, to be served without TLS.
pub struct LocalConnection {
    /// A stream socket that is O_NONBLOCK.
    pub socket: OwnedFd,
    /// The index of the listener that the connection counts for. The shard must accept it.
    pub listener: usize,
    /// The address of the client behind the other end.
    pub peer: SocketAddr,
    /// For [`Service::connect_local`](crate::Service::connect_local).
    pub client: Box<dyn Any + Send>,
}

/// Hands local connections to one shard, from any thread.
#[derive(Clone)]
pub struct LocalAcceptor(pub(crate) Arc<Mailbox>);

impl LocalAcceptor {
    /// The shard closes the socket if it stops or has too many connections.
    pub fn accept(&self, connection: LocalConnection) {
        self.0.send(MailboxMessage::Connection(Box::new(connection)));
    }
}
