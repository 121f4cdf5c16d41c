//! The broker as a process: start, output, signals, exit code.
//!
//! ```text
//! settings (checked) -> logging -> signals -> HTTP -> corelog_drive::run -> exit code
//! ```
//!
//! One line goes to standard output, when the broker is ready; everything else is a log line on
//! standard error. Exit code 0: stopped as asked. 1: could not start or go on, or was stopped at
//! once by a second signal. 2: wrong flags or settings. SIGABRT: a panic, for example since an
//! invariant is broken.

mod format;
mod start;
pub use format::format;
pub use start::{MISCONFIGURED, start};

mod control;
mod directories;
mod join;
mod ready;
mod run_settings;
mod storage;

pub mod escape;
mod json_lines;
mod lines;
mod logging;
mod panic_hook;
mod signals;

mod cluster_notice;
mod limit_log;
mod notice;
mod refusal;
mod remedy;
mod severity;
