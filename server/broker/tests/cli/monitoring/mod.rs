//! The HTTP listener, and the commands that read it.

mod commands;
mod health;
mod lag;
mod metrics;
mod watched;
