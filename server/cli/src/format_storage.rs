//! `corelog format`: gives data directories their cluster id and node id before the first start.

use std::fmt;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use corelog_config::load::{CONFIG_FILE_VARIABLE, Flags, load_to_format, load_voter};
use corelog_core::id::TopicId;
use corelog_daemon::{QuorumFlag, VoterFlags};
use serde::Serialize;

use super::escape::Escaped;
use super::failure::Failure;
use super::host_names::{for_format, load_resolved};
use super::output::{self, OutputFormat, print_error};
use super::{progress, start};

#[derive(Debug, Args)]
pub(super) struct FormatArguments {
    /// The cluster's id, the same on every node; `corelog random-uuid` prints a new one
    #[arg(short = 't', long, value_name = "ID", allow_hyphen_values = true)]
    cluster_id: String,
    /// Settings: TOML, or a Kafka server.properties as it is
    #[arg(short, long, value_name = "FILE", env = CONFIG_FILE_VARIABLE)]
    config: Option<PathBuf>,
    /// Skip directories that are formatted for this cluster
    #[arg(short = 'g', long)]
    ignore_formatted: bool,
    /// The directory that holds everything, or one for each disk [default: ./corelog-data]
    #[arg(long, value_name = "DIR[,DIR...]")]
    data_dir: Option<String>,
    /// Any setting of `corelog config list`; may be repeated
    #[arg(long, value_name = "KEY=VALUE")]
    set: Vec<String>,
    /// A first user, as SCRAM-SHA-256=[name=NAME,password=PASSWORD]; may be repeated. @FILE has
    /// one on each line, which keeps passwords out of the process list; @- is standard input
    #[arg(short = 'S', long, value_name = "CREDENTIAL")]
    add_scram: Vec<String>,
    /// How to print
    #[arg(short, long, value_enum, default_value_t = OutputFormat::Text)]
    output: OutputFormat,
    #[command(flatten)]
    voter: ControllerFlags,
}

/// Flags of `kafka-storage format` for a node with the controller role.
#[derive(Debug, Args)]
struct ControllerFlags {
    /// Found a quorum whose only voter is this node
    #[arg(short, long, group = "quorum")]
    standalone: bool,
    /// Found a quorum together with these nodes, which all get the same list
    #[arg(short = 'I', long, value_name = "ID@HOST:PORT:DIRECTORY,...", group = "quorum")]
    initial_controllers: Option<String>,
    /// Wait to be added to an existing quorum
    #[arg(short = 'N', long, group = "quorum")]
    no_initial_controllers: bool,
    /// The metadata version of a new cluster; 4.3 if lower. No effect without a controller
    #[arg(short, long, value_name = "VERSION")]
    release_version: Option<String>,
    /// A feature's level in a new cluster; may be repeated. No effect without a controller
    #[arg(short, long, value_name = "NAME=LEVEL")]
    feature: Vec<String>,
}

impl From<ControllerFlags> for VoterFlags {
    fn from(flags: ControllerFlags) -> VoterFlags {
        let quorum = (flags.initial_controllers.map(QuorumFlag::InitialControllers))
            .or(flags.standalone.then_some(QuorumFlag::Standalone))
            .or(flags.no_initial_controllers.then_some(QuorumFlag::NoInitialControllers));
        VoterFlags { quorum, release_version: flags.release_version, features: flags.feature }
    }
}

#[derive(Debug, Args)]
pub(super) struct RandomUuidArguments {
    /// How to print
    #[arg(short, long, value_enum, default_value_t = OutputFormat::Text)]
    output: OutputFormat,
}

pub(super) fn random_uuid(arguments: &RandomUuidArguments) -> Result<(), Failure> {
    output::print(arguments.output, &TopicId(corelog_drive::random_id()).to_string())
}

#[derive(Debug, Serialize)]
struct Report {
    cluster_id: String,
    node_id: i32,
    formatted: Vec<Directory>,
}

#[derive(Debug, Serialize)]
struct Directory {
    path: String,
    directory_id: String,
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (node, cluster) = (self.node_id, Escaped(&self.cluster_id));
        if self.formatted.is_empty() {
            return writeln!(f, "All directories are formatted for cluster {cluster}.");
        }
        self.formatted.iter().try_for_each(|directory| {
            let path = Escaped(&directory.path);
            writeln!(f, "Formatted {path} for node {node} of cluster {cluster}.")
        })
    }
}

pub(super) fn run(arguments: FormatArguments) -> Result<ExitCode, Failure> {
    let FormatArguments {
        cluster_id,
        config,
        ignore_formatted,
        data_dir,
        set,
        add_scram,
        output,
        voter,
    } = arguments;
    let flags = Flags { set, data_dir, ..Flags::default() };
    let sources = start::read_sources(config.as_deref(), flags);
    let voter = VoterFlags::from(voter);
    let load = if voter.quorum.is_some() { load_voter } else { load_to_format };
    let config = match load_resolved(|| load(&sources.clone()?), start::refuse, for_format) {
        Ok(loaded) => loaded.config,
        Err(code) => return Ok(code),
    };
    let credentials = match corelog_daemon::scram_credentials(&add_scram) {
        Ok(credentials) => credentials,
        Err(message) => {
            print_error(&message);
            return Ok(ExitCode::from(corelog_daemon::MISCONFIGURED));
        }
    };
    if add_scram.iter().any(|credential| !credential.starts_with('@')) {
        progress::warn(format_args!(
            "arguments show in the process list; give --add-scram a file, as @FILE"
        ));
    }
    let is_new = corelog_daemon::takes_credentials(&config);
    let done = corelog_daemon::format(&config, &cluster_id, ignore_formatted, &voter, &credentials);
    let formatted = match done {
        Ok(formatted) => formatted,
        Err(messages) => {
            messages.iter().for_each(print_error);
            return Ok(ExitCode::FAILURE);
        }
    };
    for warning in voter.warnings(&config).iter().filter(|_| is_new) {
        progress::warn(Escaped(warning));
    }
    if !is_new && !credentials.is_empty() {
        print_error(
            "warning: --add-scram has no effect on a node that was formatted before, or that is \
             only a broker; add users with `corelog user add`",
        );
    }
    let formatted = formatted.into_iter().map(|one| Directory {
        path: one.path.display().to_string(),
        directory_id: TopicId(one.id).to_string(),
    });
    let report = Report { cluster_id, node_id: config.node_id, formatted: formatted.collect() };
    output::print(output, &report)?;
    Ok(ExitCode::SUCCESS)
}
