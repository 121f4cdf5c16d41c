//! Which connection it is: known from its accept on, for the service and for the log.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use crate::connection::framing::Framing;

/// Something that clients connect to: an address, and the protocol that is spoken there.
#[derive(Debug, PartialEq, Eq)]
pub struct Listener {
    /// Which of the addresses that the broker was started with it is, from 0.
    pub index: usize,
    /// Where it listens, port 0 resolved.
    pub address: SocketAddr,
    pub(crate) framing: Framing,
}

/// A connection's listener and its two ends. Displayed as the log names a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConnectionContext {
    /// What accepted it.
    pub listener: Arc<Listener>,
    /// The client's address.
    pub peer: SocketAddr,
    /// The address that the client has reached: one of this host's when the listener's is any.
    pub local: SocketAddr,
}

impl fmt::Display for ConnectionContext {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.peer.fmt(f)
    }
}
