//! `corelog start`: reads the settings from all their sources, and runs the broker.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Args, value_parser};

use super::client::BOOTSTRAP_VARIABLE;
use super::host_names::{for_start, load_resolved};
use super::output::print_error;
use crate::registry::REGISTRY_VARIABLE;
use corelog_config::load::{
    CONFIG_FILE_VARIABLE, ConfigFile, Flags, Mode, Sources, UnknownNames, load,
};
use corelog_config::problem::Rejected;
use corelog_config::security;
use corelog_daemon::{DevSecurity, Doctor, MISCONFIGURED, start_dev_cluster};

/// Variables of the client commands, which are no settings.
const CLIENT_VARIABLES: [&str; 5] = [
    BOOTSTRAP_VARIABLE,
    REGISTRY_VARIABLE,
    "CORELOG_COMMAND_CONFIG",
    "CORELOG_NEW_PASSWORD",
    "CORELOG_SASL_PASSWORD",
];

/// Flags win over the environment (CORELOG_NUM_PARTITIONS, then KAFKA_NUM_PARTITIONS, is
/// num.partitions), which wins over the file.
#[derive(Debug, Args)]
pub(super) struct StartArguments {
    /// Settings: TOML, or a Kafka server.properties as it is
    #[arg(long, value_name = "FILE", env = CONFIG_FILE_VARIABLE)]
    config: Option<PathBuf>,
    /// The directory that holds everything, or one for each disk [default: ./corelog-data]
    #[arg(long, value_name = "DIR[,DIR...]")]
    data_dir: Option<String>,
    /// Where to listen; an empty host is every address, port 0 a free port
    #[arg(long, value_name = "HOST:PORT")]
    listen: Option<String>,
    /// Where clients are told to connect, when it is not where the broker listens
    #[arg(long, value_name = "HOST:PORT")]
    advertise: Option<String>,
    /// The cores to run on, such as 0,1,4-7 [default: all]
    #[arg(long, value_name = "LIST|all")]
    cores: Option<String>,
    /// For trying things out on one machine: advertises localhost, clamps replication
    #[arg(long)]
    dev: bool,
    /// With --dev: run a cluster of so many nodes, on consecutive ports and in subdirectories
    #[arg(long, value_name = "N", requires = "dev", value_parser = value_parser!(u16).range(1..=9))]
    nodes: Option<u16>,
    /// With --dev: use TLS, SASL and ACLs, with a CA and an admin user in the data directory
    #[arg(long, requires = "dev")]
    secure: bool,
    /// For the nodes of --nodes
    #[arg(long, hide = true)]
    stop_with_parent: bool,
    /// Refuse a server.properties with names that neither Kafka nor Corelog has
    #[arg(long)]
    strict: bool,
    /// Any setting of `corelog config list` but a secret; may be repeated
    #[arg(long, value_name = "KEY=VALUE")]
    set: Vec<String>,
}

/// `doctor` makes the node's report about its host.
pub(super) fn run(arguments: StartArguments, doctor: Doctor) -> ExitCode {
    if arguments.stop_with_parent {
        corelog_daemon::stop_with_parent();
    }
    start(arguments, doctor).unwrap_or_else(|rejected| refuse(&rejected))
}

fn start(arguments: StartArguments, doctor: Doctor) -> Result<ExitCode, Rejected> {
    let (nodes, secure) = (arguments.nodes, arguments.secure);
    let mut sources = sources(arguments)?;
    let mut loaded = match load_resolved(|| load(&sources), refuse, for_start) {
        Ok(loaded) => loaded,
        Err(code) => return Ok(code),
    };
    let dev = match secure.then(|| DevSecurity::prepare(&mut sources, &loaded.config)) {
        None => None,
        Some(Ok(dev)) => {
            loaded = load(&sources)?;
            Some(dev)
        }
        Some(Err(refusal)) => {
            print_error(&refusal);
            return Ok(ExitCode::from(MISCONFIGURED));
        }
    };
    Ok(match nodes {
        None => corelog_daemon::start(loaded, dev, doctor),
        Some(nodes) => start_dev_cluster(&sources, &loaded, nodes, dev),
    })
}

fn sources(arguments: StartArguments) -> Result<Sources, Rejected> {
    let StartArguments { config, data_dir, listen, advertise, cores, dev, strict, set, .. } =
        arguments;
    let sources =
        read_sources(config.as_deref(), Flags { set, data_dir, listen, advertise, cores })?;
    let mode = if dev { Mode::Dev } else { Mode::Production };
    Ok(Sources { mode, unknown: unknown_names(strict), ..sources })
}

/// The sources of a start without `--dev` and `--strict`.
pub(super) fn read_sources(config: Option<&Path>, flags: Flags) -> Result<Sources, Rejected> {
    security::check_arguments(&flags.set)?;
    Ok(Sources {
        mode: Mode::Production,
        file: config.map(ConfigFile::read).transpose()?,
        environment: environment(),
        unknown: UnknownNames::Ignored,
        flags,
        host_name: host_name(),
        machine: corelog_daemon::machine(),
    })
}

/// What `--strict` says.
pub(super) fn unknown_names(strict: bool) -> UnknownNames {
    match strict {
        true => UnknownNames::Refused,
        false => UnknownNames::Ignored,
    }
}

/// Printed, not logged: the log level is one of the settings.
pub(super) fn refuse(rejected: &Rejected) -> ExitCode {
    for problem in &rejected.problems {
        print_error(problem);
    }
    ExitCode::from(MISCONFIGURED)
}

/// The environment, as far as it is text and for the broker.
pub(super) fn environment() -> Vec<(String, String)> {
    std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
        .filter(|(name, _)| !CLIENT_VARIABLES.contains(&name.as_str()))
        .collect()
}

/// What the machine calls itself.
pub(super) fn host_name() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}
