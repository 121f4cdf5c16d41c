//! The web console. Its page, in `web`, sends the words of a `corelog` command. This crate runs
//! that command for the logged-in user, and streams the command's JSON back.
//!
//! ```text
//! routes -> user (sessions) -> launch -> pool (slots) -> the command -> run (output) -> browser
//! ```
//!
//! `sessions`, `jobs`, `slots` and `output` decide without I/O. `sso` logs users in through an
//! OpenID provider. `docs/design/services.md` describes the design.

mod routes;

mod launch;
mod services;
mod user;

mod console;
mod pool;
mod run;
mod sso;

mod assets;
mod commands;
mod cookie;
mod exports;
mod guard;
mod jobs;
mod limits;
mod messages;
mod output;
mod sessions;
mod slots;

pub use axum::http;
pub use commands::{Command, Commands, Dialers, Effect, Exit, Invocation, Services, Terminal};
pub use console::{Host, Settings};
pub use limits::{log_refusal, shortened};
pub use messages::{CommandError, FailureKind, NoteKind, Progress};
pub use routes::router;
pub use sso::SsoSettings;
