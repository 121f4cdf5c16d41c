//! The state of the process that runs the schema registry and the REST proxy.

use std::sync::atomic::{AtomicBool, AtomicU64};

/// Whether the process serves.
pub static IS_RUNNING: AtomicBool = AtomicBool::new(false);

/// How often the process has ended, or has failed to start.
pub static RESTARTS: AtomicU64 = AtomicU64::new(0);
