//! Blocking connections to Kafka brokers: the one connection layer of the command line, the load
//! generator and the tests.
//!
//! - [`Socket`] carries bytes, with or without TLS.
//! - [`Stream`] owns the socket: timeouts, frames, correlation ids and the SASL login. Its caller
//!   chooses API versions, and may send raw bytes.
//! - [`Connection`] adds name lookup, version negotiation, and errors that name the broker.
//! - [`SecurityFlags`] are the TLS and SASL settings of a command.

mod bootstrap;
mod connection;
mod error;
mod password;
mod settings;
mod socket;
mod stream;

pub use bootstrap::with_bootstrap;
pub use connection::{Connection, Options, Pending};
pub use corelog_security::endpoint::ClientSecurity;
pub use error::ClientError;
pub use password::{PasswordSource, read_properties};
pub use settings::{ClientSettings, SecurityFlags};
pub use socket::{Socket, tls_error};
pub use stream::{Stream, StreamError};
