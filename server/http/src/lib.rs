//! The HTTP listener for metrics and health, on the control thread. `docs/reference/metrics.md`
//! describes it.

mod access;
mod routes;
mod server;

pub use access::Access;
pub use server::serve;
