//! TLS and SASL with Kafka's settings, for servers and clients. The caller owns the socket.
//!
//! [`endpoint`] builds a listener's or a client's security from its [`properties`]. [`tls`] gives
//! configurations for rustls, [`sasl`] has the mechanisms, and [`session`] exchanges their tokens
//! in Kafka's frames. Authorization is in the engine's core.

pub mod clock;
pub mod endpoint;
pub mod groups;
pub mod nodes;
mod pattern;
pub mod principal;
pub mod properties;
pub mod protocol;
pub mod sasl;
pub mod secret;
pub mod session;
pub mod tls;
