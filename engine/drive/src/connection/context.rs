//! Which connection it is: known from its accept on, for the service and for the log.

use std::fmt;
use std::net::SocketAddr;
use std::rc::Weak;
use std::sync::Arc;

use corelog_core::connection::late_requests::Silence;

use crate::connection::framing::Framing;
use crate::connection::state::ConnectionState;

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
#[derive(Clone, Debug)]
pub struct ConnectionContext {
    /// What accepted it.
    pub listener: Arc<Listener>,
    /// The client's address.
    pub peer: SocketAddr,
    /// The address that the client has reached: one of this host's when the listener's is any.
    pub local: SocketAddr,
    /// Tells whether the client still waits for responses.
    pub liveness: Liveness,
}

/// A view of a connection that does not keep it open.
#[derive(Clone, Debug)]
pub struct Liveness(pub(crate) Weak<ConnectionState>);

impl Liveness {
    /// The time since the last response. Costs a system call on a connection that has been silent.
    #[must_use]
    pub fn silence(&self) -> Silence {
        let closed = Silence { ms: u64::MAX, is_abandoned: true };
        self.0.upgrade().map_or(closed, |state| state.silence())
    }

    /// Lets the serial request in progress run to its end even if the client hangs up. The
    /// connection keeps its slot and its memory until then.
    pub fn finish_request(&self) {
        if let Some(state) = self.0.upgrade() {
            state.set_must_finish();
        }
    }
}

impl fmt::Display for ConnectionContext {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.peer.fmt(f)
    }
}
