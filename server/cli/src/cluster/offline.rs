//! `corelog cluster grow` and `recover`, which change the files of a stopped node.

use std::fmt;
use std::io::{self, IsTerminal, Write};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, UNIX_EPOCH};

use clap::{Args, Subcommand};
use corelog_client::shell;
use corelog_config::load::{CONFIG_FILE_VARIABLE, Flags, load, load_voter};
use corelog_daemon::{Recovery, Refusal, VoterState};
use serde::Serialize;

use crate::escape::Escaped;
use crate::failure::Failure;
use crate::output::{self, OutputFormat, Table, print_error};
use crate::start;

#[derive(Debug, Subcommand)]
pub(crate) enum Offline {
    /// Make a stopped single node the founder of a cluster, with its topics, offsets and groups.
    Grow(StoppedNode),
    /// Make a stopped voter the only one, after a majority of the voters is lost for good.
    Recover {
        #[command(flatten)]
        node: StoppedNode,
        /// Do not ask for confirmation
        #[arg(long)]
        yes: bool,
    },
}

#[derive(Debug, Args)]
pub(crate) struct StoppedNode {
    /// The node's settings in the cluster: TOML, or a Kafka server.properties as it is
    #[arg(long, value_name = "FILE", env = CONFIG_FILE_VARIABLE)]
    config: Option<PathBuf>,
    /// The directory that holds everything, or one for each disk [default: ./corelog-data]
    #[arg(long, value_name = "DIR[,DIR...]")]
    data_dir: Option<String>,
    /// Any setting of `corelog config list`; may be repeated
    #[arg(long, value_name = "KEY=VALUE")]
    set: Vec<String>,
    /// How to print
    #[arg(short, long, value_enum, default_value_t = OutputFormat::Text)]
    output: OutputFormat,
}

pub(crate) fn run(command: Offline) -> Result<ExitCode, Failure> {
    let (StoppedNode { config, data_dir, set, output }, confirmed) = match command {
        Offline::Grow(node) => (node, None),
        Offline::Recover { node, yes } => (node, Some(yes)),
    };
    let sources =
        start::read_sources(config.as_deref(), Flags { set, data_dir, ..Flags::default() });
    let load = if confirmed.is_none() { load_voter } else { load };
    let config = match sources.and_then(|sources| load(&sources)) {
        Ok(loaded) => loaded.config,
        Err(rejected) => return Ok(start::refuse(&rejected)),
    };
    if let Some(confirmed) = confirmed {
        return match Recovery::prepare(&config) {
            Ok(recovery) => recover(recovery, confirmed, output),
            Err(refusals) => Ok(refuse(&refusals)),
        };
    }
    match corelog_daemon::grow(&config) {
        Ok(grown) => output::print(output, &Grown::of(grown, config.node_id))?,
        Err(refusals) => return Ok(refuse(&refusals)),
    }
    Ok(ExitCode::SUCCESS)
}

fn refuse(refusals: &[Refusal]) -> ExitCode {
    refusals.iter().for_each(print_error);
    ExitCode::FAILURE
}

#[derive(Debug, Serialize)]
struct Grown {
    cluster_id: String,
    node_id: i32,
    directory: String,
    topics: usize,
    voters: Vec<i32>,
    controller: String,
}

impl Grown {
    fn of(grown: corelog_daemon::Grown, node_id: i32) -> Grown {
        let corelog_daemon::Grown { directory, cluster_id, topics, voters, controller } = grown;
        let (directory, controller) = (directory.display().to_string(), controller.to_string());
        Grown { cluster_id, node_id, directory, topics, voters, controller }
    }
}

impl fmt::Display for Grown {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Grown { node_id, topics, voters, controller, .. } = self;
        let (cluster, topics) = (Escaped(&self.cluster_id), output::counted(*topics, "topic"));
        writeln!(f, "Node {node_id} is the founder of cluster {cluster}, with {topics}.")?;
        match voters.len() {
            1 => writeln!(
                f,
                "1. Start it. It is the only voter, at {controller}.\n2. Format other nodes with \
                 `corelog format {} --no-initial-controllers`, and start \
                 them. Each controller logs the command that makes it a voter.",
                shell::flag("cluster-id", &self.cluster_id)
            )?,
            _ => writeln!(
                f,
                "1. Start it.\n2. Start the other voters with empty directories. Nothing is \
                 served until all of {voters:?} run."
            )?,
        }
        write!(
            f,
            "3. Every topic has one replica, __consumer_offsets and __transaction_state too. Run \
             `corelog topic alter TOPIC --replication-factor 3` for each."
        )
    }
}

#[derive(Debug, Serialize)]
struct Survey {
    cluster_id: Option<String>,
    node_id: i32,
    directory: String,
    controller: String,
    epoch: i32,
    end_offset: u64,
    /// Null if it is unknown.
    last_record: Option<String>,
    topics: usize,
    brokers: Vec<i32>,
    voters: Vec<OldVoter>,
    recovered: bool,
}

#[derive(Debug, Serialize)]
struct OldVoter {
    node_id: i32,
    address: String,
    state: &'static str,
}

impl Survey {
    fn of(recovery: &Recovery) -> Survey {
        let Recovery { path, voters, survivor, options } = recovery;
        let voter = |one: &corelog_daemon::OldVoter| OldVoter {
            node_id: one.node,
            address: one.address.to_string(),
            state: match one.state {
                VoterState::Survivor => "this node",
                VoterState::Running | VoterState::Leading => "running",
                VoterState::Gone => "silent or wiped",
            },
        };
        // The formatter ends with the year 9999.
        let ms = u64::try_from(survivor.last_record.0).ok().filter(|ms| (1..1 << 47).contains(ms));
        let time = |ms| humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_millis(ms));
        Survey {
            cluster_id: options.cluster_id.as_deref().map(str::to_owned),
            node_id: options.node.0,
            directory: path.display().to_string(),
            controller: options.endpoints[0].1.to_string(),
            epoch: survivor.epoch.0,
            end_offset: survivor.image.version(),
            last_record: ms.map(|ms| time(ms).to_string()),
            topics: survivor.image.topics().filter(|topic| !topic.is_internal()).count(),
            brokers: survivor.image.brokers().map(|broker| broker.id.0).collect(),
            voters: voters.iter().map(voter).collect(),
            recovered: false,
        }
    }

    fn next_steps(&self) -> String {
        format!(
            "Node {} is now the only voter of a new quorum.\n\
             1. Stop the other old voters, and remove `quorum` from their data directories before \
             they start again. With it they could form a second quorum.\n\
             2. Start this node. Other nodes must list {} among their controllers.\n\
             3. Start the other controllers. Each logs the `corelog cluster add-voter` command \
             that makes it a voter. Remove those that are gone from this node's settings, or its \
             next start waits for them.\n\
             4. Run `corelog cluster status` for partitions that need an election.",
            self.node_id,
            Escaped(&self.controller)
        )
    }
}

impl fmt::Display for Survey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Survey { epoch, end_offset, topics, brokers, .. } = self;
        let topics = output::counted(*topics, "topic");
        let time = self.last_record.as_deref().unwrap_or("an unknown time");
        writeln!(
            f,
            "{} has the metadata up to offset {end_offset} and epoch {epoch}: {topics} and \
             the brokers {brokers:?}. Its last record is from {time}.\n",
            Escaped(&self.directory)
        )?;
        let row =
            |one: &OldVoter| vec![one.node_id.to_string(), one.address.clone(), one.state.into()];
        let head = ["voter", "address", "state"].map(str::to_owned).into();
        writeln!(
            f,
            "{}\n",
            Table([head].into_iter().chain(self.voters.iter().map(row)).collect())
        )?;
        write!(
            f,
            "Changes that the other voters committed after that record will be lost:\n\
             - Topics, partitions and configs that were created, changed or deleted return to \
             this state.\n\
             - A replica that has left an ISR since may be elected, which loses acknowledged \
             records.\n\
             If several voters survive, stop them and recover the one with the highest epoch, \
             then offset."
        )
    }
}

fn recover(recovery: Recovery, confirmed: bool, format: OutputFormat) -> Result<ExitCode, Failure> {
    let survey = Survey::of(&recovery);
    if format == OutputFormat::Text || !confirmed {
        output::print(format, &survey)?;
    }
    if !confirmed && (format == OutputFormat::Json || !ask()?) {
        print_error("nothing was changed; to recover from this node, add --yes");
        return Ok(ExitCode::FAILURE);
    }
    if let Err(refusals) = recovery.commit() {
        return Ok(refuse(&refusals));
    }
    match format {
        OutputFormat::Text => output::print(format, &format!("\n{}", survey.next_steps()))?,
        OutputFormat::Json => output::print(format, &Survey { recovered: true, ..survey })?,
    }
    Ok(ExitCode::SUCCESS)
}

/// Only a person at a terminal can confirm.
fn ask() -> Result<bool, Failure> {
    if !io::stdin().is_terminal() {
        return Ok(false);
    }
    write!(io::stderr(), "\nType `recover` to make this node the only voter: ")?;
    let mut line = String::new();
    io::stdin().read_line(&mut line).map_err(Failure::Input)?;
    Ok(line.trim() == "recover")
}
