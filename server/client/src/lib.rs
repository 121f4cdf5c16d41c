//! The one Kafka client of the command line, the services, the load generator and the tests.
//!
//! [`blocking`] is for commands and admin queries, [`nonblocking`] for services on tokio. They
//! share what has no I/O: [`topic`], [`produce`], [`fetch`], [`retry`] and [`failure`].
//!
//! A blocking connection has these layers:
//!
//! - [`Socket`] carries bytes, with or without TLS.
//! - [`Stream`] owns the socket: timeouts, frames, correlation ids and the SASL login. Its caller
//!   chooses API versions, and may send raw bytes.
//! - [`Connection`] adds name lookup, version negotiation, and errors that name the broker.
//! - [`SecurityFlags`] are the TLS and SASL settings of a command.

pub mod blocking;
pub mod escape;
pub mod failure;
pub mod fetch;
pub mod isolation;
pub mod nonblocking;
pub mod produce;
pub mod retry;
pub mod topic;

mod bootstrap;
mod connection;
mod error;
mod lookup;
mod password;
mod settings;
mod socket;
mod stream;
mod versions;

pub use bootstrap::with_bootstrap;
pub use connection::{Connection, Options, Pending};
pub use corelog_config::shell;
pub use corelog_security::endpoint::ClientSecurity;
pub use error::ClientError;
pub use password::{PasswordSource, properties_from, read_properties};
pub use settings::{ClientSettings, SecurityFlags};
pub use socket::{Socket, tls_error};
pub use stream::{Stream, StreamError};
