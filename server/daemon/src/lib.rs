//! The broker as a process: start, output, signals, exit code.
//!
//! ```text
//! settings (checked) -> logging -> signals -> HTTP -> controller -> broker -> exit code
//! ```
//!
//! One line goes to standard output, when the broker is ready; everything else is a log line on
//! standard error. Exit code 0: stopped as asked. 1: could not start or go on, or was stopped at
//! once by a second signal. 2: wrong flags or settings. SIGABRT: a panic, for example since an
//! invariant is broken.

mod bootstrap;
mod cores;
mod dev_cluster;
mod dev_security;
mod format;
mod grow;
pub mod migrate;
mod preflight;
mod recover;
mod services;
mod start;
pub use cores::machine;
pub use dev_cluster::{start_dev_cluster, stop_with_parent};
pub use dev_security::DevSecurity;
pub use format::{QuorumFlag, VoterFlags, format, scram_credentials, takes_credentials};
pub use grow::{Grown, grow};
pub use node_report::{Doctor, Patient};
pub use preflight::{Preflight, Requirement, preflight, preflight_directory};
pub use recover::{OldVoter, Recovery, VoterState};
pub use refusal::{MISCONFIGURED, Refusal};
pub use remedy::shell_word;
pub use services::{
    MIRRORS_COMMAND, SCHEDULER_COMMAND, SERVICES_COMMAND, run_mirrors, run_scheduler, run_services,
};
pub use start::start;

mod control;
mod controller;
mod directories;
mod former_cluster;
mod initial_topics;
mod join;
mod node_report;
mod ownership;
mod probe;
mod ready;
mod recorder;
mod reload;
mod remote_notice;
mod repair_notice;
mod restore;
mod run_settings;
mod schema_index;
mod storage;
mod voter_features;

mod escape;
mod json_lines;
mod lines;
mod logging;
mod panic_hook;
mod recent_lines;
mod signals;
mod store;
mod systemd;

mod cluster_notice;
mod dead_letter_notice;
mod limit_log;
mod notice;
mod refusal;
mod remedy;
mod salvage;
mod scrub;
mod severity;
mod share_loss_notice;
mod truncated;
