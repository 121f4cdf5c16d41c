//! `corelog connect`: a client of Kafka Connect's REST API.
//!
//! - `workers`: which workers, their login, and requests with retries
//! - `secrets`: finds the secrets in a config, and hides them in any text
//! - `headers`: finds the values of headers, which all count as secrets
//! - `status`: the states of a connector and its tasks
//! - `input`: a config from flags and a file
//! - `lossy_defaults`: the plugins' defaults that a new connector must not have
//! - `validation`: a worker's verdict on a config
//! - `list`, `describe`, `offsets`, `plugins`, `configure`, `control`: the commands

mod configure;
mod control;
mod describe;
mod headers;
mod input;
mod list;
mod lossy_defaults;
mod offsets;
mod plugins;
mod secrets;
mod status;
mod validation;
mod workers;

use std::collections::BTreeMap;
use std::process::ExitCode;

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand};

use crate::failure::Failure;
use crate::rest::encoded;
use workers::WorkerArguments;

/// The setting that names a connector's plugin.
const CLASS: &str = "connector.class";

/// A connector's settings. Connect keeps a value of null.
type Config = BTreeMap<String, Option<String>>;

#[derive(Debug, Subcommand)]
pub(super) enum ConnectCommand {
    /// List the connectors with their states.
    List(WorkerArguments),
    /// Show a connector's tasks with their errors, and its config without the secrets.
    Describe(Target),
    /// List the installed plugins, or the settings of one.
    Plugins(plugins::PluginsArguments),
    /// Create a connector.
    Create(configure::CreateArguments),
    /// Change single settings of a connector, which restarts it.
    Alter(configure::AlterArguments),
    /// Pause a connector and its tasks.
    Pause(Target),
    /// Stop a connector and shut down its tasks. Its config and offsets stay.
    Stop(Target),
    /// Resume a paused or stopped connector.
    Resume(Target),
    /// Restart a connector and its tasks, only those that have failed, or one task.
    Restart(control::RestartArguments),
    /// Show the offsets that a connector has committed.
    Offsets(Target),
    /// Delete the offsets of a stopped connector, which then starts over.
    ResetOffsets(control::DeleteArguments),
    /// Delete a connector. Its topics and offsets stay.
    Delete(control::DeleteArguments),
}

#[derive(Debug, Args)]
pub(super) struct Target {
    /// The connector
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    name: String,
    #[command(flatten)]
    workers: WorkerArguments,
}

pub(super) fn run(command: &ConnectCommand) -> Result<ExitCode, Failure> {
    let done = match command {
        ConnectCommand::List(arguments) => list::run(arguments),
        ConnectCommand::Describe(target) => describe::run(target),
        ConnectCommand::Plugins(arguments) => plugins::run(arguments),
        ConnectCommand::Create(arguments) => return configure::create(arguments),
        ConnectCommand::Alter(arguments) => return configure::alter(arguments),
        ConnectCommand::Pause(target) => control::pause(target),
        ConnectCommand::Stop(target) => control::stop(target),
        ConnectCommand::Resume(target) => control::resume(target),
        ConnectCommand::Restart(arguments) => control::restart(arguments),
        ConnectCommand::Offsets(target) => offsets::run(target),
        ConnectCommand::ResetOffsets(arguments) => control::reset_offsets(arguments),
        ConnectCommand::Delete(arguments) => control::delete(arguments),
    };
    done.map(|()| ExitCode::SUCCESS)
}

/// The path of a connector's resource, such as `/status`.
fn connector_path(name: &str, resource: &str) -> String {
    format!("/connectors/{}{resource}", encoded(name))
}

fn value<'a>(config: &'a Config, name: &str) -> Option<&'a str> {
    config.get(name)?.as_deref()
}
