//! Connections that a program does not open with credentials of its own.

use std::fmt::Debug;
use std::time::Duration;

use crate::connection::Connection;
use crate::error::ClientError;

/// The address under which a [`Dialer`] reaches the node that it runs on.
pub const THIS_NODE: &str = "this node";

/// Opens the connections of one command, for the caller of a service.
pub trait Dialer: Debug + Send + Sync {
    /// Connects to [`THIS_NODE`], or to the `HOST:PORT` of a node of its cluster. The connection
    /// keeps this timeout.
    fn open(&self, address: &str, timeout: Duration) -> Result<Connection, ClientError>;

    /// Shuts down the open connections, and refuses new ones with an error that is not retried.
    fn cancel(&self);
}
