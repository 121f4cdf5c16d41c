//! The broker's three child processes.

use corelog_metrics::services::{self, ChildState};

/// The only argument of the services' process. It is no command for users.
pub const SERVICES_COMMAND: &str = "run-services";

/// The same for the copier's process.
pub const MIRRORS_COMMAND: &str = "run-mirrors";

/// The same for the scheduler's process.
pub const SCHEDULER_COMMAND: &str = "run-scheduler";

pub(super) struct Kind {
    pub(super) command: &'static str,
    /// The process, for the log.
    pub(super) title: &'static str,
    /// What the process runs, for findings.
    pub(super) contents: &'static str,
    /// The kind of those findings.
    pub(super) finding: &'static str,
    /// Whether a new process takes up the work that has ended the last one.
    pub(super) resumes_work: bool,
    pub(super) state: &'static ChildState,
}

pub(super) static SERVICES: Kind = Kind {
    command: SERVICES_COMMAND,
    title: "the process of the services",
    contents: "the registry, the proxy and the console",
    finding: "services",
    resumes_work: false,
    state: &services::SERVICES,
};

pub(super) static COPIER: Kind = Kind {
    command: MIRRORS_COMMAND,
    title: "the process of the mirrors",
    contents: "the mirrors",
    finding: "mirror",
    resumes_work: true,
    state: &services::COPIER,
};

pub(super) static SCHEDULER: Kind = Kind {
    command: SCHEDULER_COMMAND,
    title: "the process of the scheduler",
    contents: "the scheduler",
    finding: "scheduler",
    resumes_work: true,
    state: &services::SCHEDULER,
};
