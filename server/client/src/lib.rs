//! Blocking connections to Kafka brokers: the one connection layer of the command line, the load
//! generator and the tests.
//!
//! - [`Stream`] owns the socket: timeouts, frames and correlation ids. Its caller chooses API
//!   versions, and may send raw bytes.
//! - [`Connection`] adds name lookup, version negotiation, and errors that name the broker.

mod connection;
mod error;
mod stream;

pub use connection::{Connection, Options, Pending};
pub use error::ClientError;
pub use stream::{Stream, StreamError};
