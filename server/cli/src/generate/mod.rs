//! `corelog generate`: files for other programs.

mod dashboard;
mod panels;

use std::io::{self, Write};

use clap::Subcommand;

use super::failure::Failure;

#[derive(Debug, Subcommand)]
pub(super) enum GenerateCommand {
    /// Print a Grafana dashboard for the broker's metrics, as JSON.
    Dashboard,
    /// Print alert rules for Prometheus, as YAML.
    Alerts,
}

pub(super) fn run(command: &GenerateCommand) -> Result<(), Failure> {
    let mut out = io::stdout().lock();
    Ok(match command {
        GenerateCommand::Dashboard => writeln!(out, "{:#}", dashboard::dashboard()),
        GenerateCommand::Alerts => out.write_all(include_bytes!("alerts.yml")),
    }?)
}
