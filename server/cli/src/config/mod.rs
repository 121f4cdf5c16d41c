//! `corelog config`: what is set in a cluster, what can be set, and whether a file is right.

mod get;
pub(crate) mod set;

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Subcommand, ValueEnum};

use super::failure::Failure;
use super::output::OutputFormat;
use super::start::{environment, host_name, unknown_names};
use corelog_config::check;
use corelog_config::keys;
use corelog_config::list::{ListFormat, list};
use corelog_config::load::{ConfigFile, Flags, Loaded, Mode, Sources, load};
use corelog_config::problem::Rejected;
use corelog_daemon::MISCONFIGURED;

#[derive(Debug, Subcommand)]
pub(super) enum ConfigCommand {
    /// Show the settings of a topic, broker or group, and where each value comes from.
    Get(get::GetArguments),
    /// Change settings of a topic, broker or group while the broker runs.
    Set(set::SetArguments),
    /// Show every setting with its type, default and meaning.
    List {
        /// How to print them
        #[arg(short, long, value_enum, default_value_t = TableFormat::Text)]
        output: TableFormat,
    },
    /// Say what a file, with the environment over it, adds up to, or all that is wrong with it.
    Check {
        /// TOML, or a Kafka server.properties as it is
        file: PathBuf,
        /// Refuse a server.properties with names that neither Kafka nor Corelog has
        #[arg(long)]
        strict: bool,
        /// How to print
        #[arg(short, long, value_enum, default_value_t = OutputFormat::Text)]
        output: OutputFormat,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum TableFormat {
    Text,
    Json,
    Markdown,
}

pub(super) fn run(command: ConfigCommand) -> Result<ExitCode, Failure> {
    match command {
        ConfigCommand::Get(arguments) => get::run(&arguments).map(|()| ExitCode::SUCCESS),
        ConfigCommand::Set(arguments) => set::run(&arguments).map(|()| ExitCode::SUCCESS),
        ConfigCommand::List { output } => {
            let format = match output {
                TableFormat::Text => ListFormat::Text,
                TableFormat::Json => ListFormat::Json,
                TableFormat::Markdown => ListFormat::Markdown,
            };
            print(&list(format))
        }
        ConfigCommand::Check { file, strict, output: OutputFormat::Json } => {
            let outcome = outcome(&file, strict);
            let printed = print(&format!("{:#}", check::json(&outcome)));
            if outcome.is_ok() { printed } else { Ok(MISCONFIGURED.into()) }
        }
        ConfigCommand::Check { file, strict, output: OutputFormat::Text } => {
            let outcome = outcome(&file, strict);
            let report = check::report(&outcome);
            match outcome {
                Ok(_) => print(&report),
                Err(_) => {
                    let _ = io::stderr().lock().write_all(report.as_bytes());
                    Ok(MISCONFIGURED.into())
                }
            }
        }
    }
}

fn outcome(file: &Path, strict: bool) -> Result<Loaded, Rejected> {
    let mut loaded = load(&Sources {
        mode: Mode::Production,
        file: Some(ConfigFile::read(file)?),
        environment: environment(),
        unknown: unknown_names(strict),
        flags: Flags::default(),
        host_name: host_name(),
        machine: corelog_daemon::machine(),
    })?;
    match keys::load(&mut loaded) {
        Ok(_) => Ok(loaded),
        Err(problems) => Err(Rejected { problems, notices: loaded.notices }),
    }
}

fn print(text: &str) -> Result<ExitCode, Failure> {
    writeln!(io::stdout().lock(), "{}", text.trim_end())?;
    Ok(ExitCode::SUCCESS)
}
