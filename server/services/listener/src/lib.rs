//! The listeners of the HTTP services, and what their routes share.
//!
//! ```text
//! accept -> TLS -> request head -> Host and Origin -> login -> router
//! ```
//!
//! A request that reaches a router has the extensions `Caller` and [`Scheme`]. The console logs
//! its users in itself, and gets a [`Visitor`] instead.

mod activity;
mod admission;
mod cache;
mod challenge;
mod compute;
mod connection;
mod cut;
mod encoding;
mod error;
mod fair;
mod listener;
mod log_gate;
mod memory;
mod origin;
mod request_login;
mod rights;
mod shares;
mod stage;
mod tenant;
mod visitor;
mod workers;

pub use admission::{Admission, Logins, Scheme};
pub use cache::BriefCache;
pub use challenge::add_challenges;
pub use compute::{COMPUTE_STACK_BYTES, compute, compute_threads, keep_compute_threads};
pub use encoding::{SIGNATURE_BYTES, text_start};
pub use error::ApiError;
pub use fair::{FairPermit, FairSemaphore};
pub use listener::Listener;
pub use log_gate::LogGate;
pub use memory::{
    Charged, FREE_BYTES, Reservation, charged_body, charged_bytes, read_body, reserve, set_budget,
};
pub use origin::OriginPolicy;
pub use rights::{Right, Rights};
pub use stage::Stage;
pub use tenant::{ANONYMOUS, Tenant, spawn, spawn_ahead};
pub use visitor::{LoginBy, Visitor};
pub use workers::Workers;
