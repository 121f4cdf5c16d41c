//! The HTTP listener for metrics and health, on the control thread. `docs/reference/metrics.md`
//! describes it. The listeners of the services are in [`service`].

mod access;
mod log_gate;
mod routes;
mod server;
pub mod service;

pub use access::Access;
pub use server::serve;
