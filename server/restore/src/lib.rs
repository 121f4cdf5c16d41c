//! Restores a cluster or a part of it from the object store.
//! `docs/design/tiering.md` describes the design.
//!
//! `plan` decides, and has no I/O. `run` reads the store and writes to the cluster.

mod error;
pub mod host;
mod jobs;
pub mod listing;
pub mod order;
mod plan;
pub mod report;
mod run;
pub mod undo;

pub use jobs::Jobs;
