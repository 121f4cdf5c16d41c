//! The state of the broker's child processes.

use std::sync::atomic::{AtomicBool, AtomicU64};

/// The process of the schema registry, the REST proxy and the console.
pub static SERVICES: ChildState = ChildState::new();

/// The process of the mirrors.
pub static COPIER: ChildState = ChildState::new();

/// The process of the scheduler.
pub static SCHEDULER: ChildState = ChildState::new();

pub struct ChildState {
    /// Whether the process serves.
    pub is_running: AtomicBool,
    /// How often the process has ended, or has failed to start.
    pub restarts: AtomicU64,
}

impl ChildState {
    const fn new() -> ChildState {
        ChildState { is_running: AtomicBool::new(false), restarts: AtomicU64::new(0) }
    }
}
