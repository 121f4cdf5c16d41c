//! The HTTP listener for metrics and health, on the control thread. `docs/metrics.md` describes it.

mod routes;
mod server;

pub use server::serve;
