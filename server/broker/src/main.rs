//! Corelog, a Kafka-compatible broker: the daemon and its command line.
//!
//! `cli` reads the command line; `config` says what settings there are and mean; `daemon` is the
//! broker as a process; `requests` answers Kafka's requests; `metrics` counts them, and `http`
//! serves the counts.

mod cli;
mod config;
mod daemon;
mod http;
mod loggers;
mod metrics;
mod requests;

use std::process::ExitCode;

fn main() -> ExitCode {
    cli::run()
}
