//! The web console.

mod commands;

pub use axum::http;
pub use commands::{Command, Commands, Dialers, Effect, Exit, Invocation, Services, Terminal};
