//! `corelog migrate`: takes over a running Kafka cluster (docs/migration.md).

mod check;
mod controllers;

use std::process::ExitCode;

use clap::Subcommand;

use crate::failure::Failure;

#[derive(Debug, Subcommand)]
pub(super) enum MigrateCommand {
    /// List what would stop or differ, and change nothing; exit code 10 if a step would stop.
    Check(check::CheckArguments),
    /// Replace stopped Apache controllers with Corelog's, or the reverse; run it for each new one.
    Controllers(controllers::ControllersArguments),
}

pub(super) fn run(command: &MigrateCommand) -> Result<ExitCode, Failure> {
    match command {
        MigrateCommand::Check(arguments) => check::run(arguments),
        MigrateCommand::Controllers(arguments) => controllers::run(arguments),
    }
}
