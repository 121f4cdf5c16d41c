//! Configurations for rustls from Kafka's `ssl.*` settings. `docs/reference/tls.md` describes them.
//!
//! ```text
//! settings ── source (files) ── store (pem) ── identity, trust ── server, client
//! ```

pub mod authority;
mod certificate;
mod client;
mod der;
mod explain;
mod hosts;
mod identity;
mod mapping;
mod pem;
mod pkcs12;
mod protocols;
mod reload;
mod revocation;
mod server;
mod signature;
mod source;
mod store;
mod stores;
mod subject;
#[cfg(test)]
mod tests;
mod trust;
mod watch;

pub use client::{TlsClient, server_name};
pub use explain::explain;
pub use reload::{Commit, Expiry, Reload, Reloadable};
pub use rustls;
pub use server::{ClientAuth, TlsServer};
pub use source::{DEFAULT_TRUST, Fingerprint, fingerprint};
pub use stores::Stores;
pub use watch::RevocationWatch;
