//! The autopilot, which keeps a cluster replicated, even and fast (docs/design/autopilot.md).
//!
//! - [`settings`]: the cluster's configs for it
//! - [`report`]: what each broker measures
//! - [`gauge`]: the load of one replica
//! - [`history`]: the lines that say what it does, and why
//! - [`round`]: the input and the output of the planner

pub mod gauge;
pub mod history;
pub mod report;
pub mod round;
pub mod settings;
