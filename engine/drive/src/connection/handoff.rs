//! The state of a connection on its way to another shard.
//!
//! A connection moves between two requests, once all its responses have left and its shard's ring
//! has no operation on its socket. Dropping the state closes the connection.

use std::net::SocketAddr;
use std::sync::Arc;

use crate::connection::context::Listener;
use crate::connection::registry::ConnectionSlot;
use crate::transport::Transport;

/// The part of a connection that belongs to no shard.
pub(crate) struct OpenConnection {
    pub(crate) transport: Transport,
    pub(crate) listener: Arc<Listener>,
    pub(crate) peer: SocketAddr,
    pub(crate) local: SocketAddr,
    pub(crate) _slot: ConnectionSlot,
}

/// Everything that the new shard needs. It holds no charge on the old shard's budgets.
pub(crate) struct MovedConnection<M> {
    pub(crate) connection: OpenConnection,
    /// Received bytes whose requests have not begun: at most those of one receive.
    pub(crate) unread: Vec<u8>,
    /// [`Session::Moved`](crate::Session::Moved).
    pub(crate) session: M,
}
