//! The HTTP listener, and the commands that read it.

mod cluster_status;
mod commands;
mod core_settings;
mod cores;
mod erasure;
mod handoff;
mod health;
mod io_backend;
mod lag;
mod metrics;
mod recycling;
mod remote;
pub(crate) mod watched;
