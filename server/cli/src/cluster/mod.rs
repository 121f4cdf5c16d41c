//! `corelog cluster`. Except for `offline`, the commands speak only Kafka's protocol and keep no
//! state outside the cluster, so an interrupted one continues when it is run again.

pub(super) mod activity;
mod autopilot;
mod balance;
mod bundle;
mod changes;
pub(super) mod configs;
mod decommission;
mod drain;
pub(super) mod each_broker;
mod elect;
#[cfg(test)]
mod fixture;
pub(super) mod moves;
pub(super) mod nodes;
mod offline;
pub(super) mod quorum;
mod reassignments;
mod resize;
mod restore;
mod status;
pub(super) mod survey;
mod verify;
pub(super) mod voters;

use std::fmt::Display;
use std::process::ExitCode;

use clap::{Args, Subcommand};
use corelog_metrics::report::is_internal_partition;
use serde::Serialize;

use crate::client::ClientArguments;
use crate::confirm::Unasked;
use crate::failure::Failure;
use crate::output::{OutputFormat, print};
use crate::progress;
use crate::status::UNHEALTHY;

#[derive(Debug, Subcommand)]
pub(super) enum ClusterCommand {
    /// Show the nodes, the quorum, and each problem with its remedy; exit code 10 if unhealthy.
    Status(status::StatusArguments),
    /// Show each broker's last hour, the load of its cores, the busiest topics and lagging groups.
    Activity(activity::ActivityArguments),
    /// List who changed what and when, with the old and the new values.
    Changes(changes::ChangesArguments),
    /// Show what the autopilot does, did, advises and declines; or pause or resume it.
    Autopilot(autopilot::AutopilotArguments),
    /// Collect status, settings, logs and metrics of all nodes into one file, for a bug report.
    Bundle(bundle::BundleArguments),
    /// Read all replicas from their disks and compare them; exit code 10 if one is wrong.
    Verify(verify::VerifyArguments),
    /// Bring a lost cluster back from its object store, into this empty one.
    Restore(restore::RestoreArguments),
    /// Move all leaderships off a node; exit code 10 if stopping it is still unsafe.
    Drain(drain::StopArguments),
    /// Let a drained node lead again.
    Undrain(drain::DrainArguments),
    /// Elect the preferred leaders, or with --unclean any leader for partitions that have none.
    Elect(elect::ElectArguments),
    /// Spread load, bytes, replicas and leaders evenly over brokers and racks.
    Balance(balance::BalanceArguments),
    /// Move all replicas off a node, and remove it from the cluster.
    Decommission(decommission::DecommissionArguments),
    /// Bring the voters and brokers in line with a number of nodes, for an orchestrator's hooks.
    Resize(resize::ResizeArguments),
    /// Make a running controller a voter, in place of its former identity if it has lost its disk.
    AddVoter(voters::AddArguments),
    /// Remove a voter from the quorum.
    RemoveVoter {
        #[command(flatten)]
        voter: voters::VoterArguments,
        #[command(flatten)]
        _yes: Unasked,
    },
    #[command(flatten)]
    Offline(offline::Offline),
}

#[derive(Debug, Args)]
pub(super) struct NodeArguments {
    /// The node's id
    #[arg(value_parser = clap::value_parser!(i32).range(0..))]
    node: i32,
    #[command(flatten)]
    client: ClientArguments,
}

pub(super) fn run(command: ClusterCommand) -> Result<ExitCode, Failure> {
    if !matches!(command, ClusterCommand::Offline(_)) {
        progress::start();
    }
    let done = match command {
        ClusterCommand::Offline(command) => return offline::run(command),
        ClusterCommand::Status(arguments) => return status::run(&arguments),
        ClusterCommand::Verify(arguments) => return verify::run(&arguments),
        ClusterCommand::Drain(arguments) => return drain::drain(&arguments),
        ClusterCommand::Resize(arguments) => return resize::run(&arguments),
        ClusterCommand::Activity(arguments) => activity::run(&arguments),
        ClusterCommand::Changes(arguments) => changes::run(&arguments),
        ClusterCommand::Autopilot(arguments) => autopilot::run(&arguments),
        ClusterCommand::Bundle(arguments) => bundle::run(&arguments),
        ClusterCommand::Undrain(arguments) => drain::undrain(&arguments),
        ClusterCommand::Restore(arguments) => restore::run(&arguments),
        ClusterCommand::Elect(arguments) => elect::run(&arguments),
        ClusterCommand::Balance(arguments) => balance::run(&arguments),
        ClusterCommand::Decommission(arguments) => decommission::run(&arguments),
        ClusterCommand::AddVoter(arguments) => voters::run_add(&arguments),
        ClusterCommand::RemoveVoter { voter, .. } => voters::run_remove(&voter),
    };
    done.map(|()| ExitCode::SUCCESS)
}

/// Prints a verdict. A closed pipe does not change its exit code.
pub(super) fn print_verdict(
    format: OutputFormat,
    verdict: &(impl Display + Serialize),
    is_good: bool,
) -> Result<ExitCode, Failure> {
    if let Some(invocation) = crate::embedded::current().filter(|_| !is_good) {
        invocation.terminal.verdict(&verdict.to_string());
    }
    match print(format, verdict) {
        Err(failure) if !failure.is_closed_pipe() => Err(failure),
        _ => Ok(if is_good { ExitCode::SUCCESS } else { UNHEALTHY.into() }),
    }
}

/// `1,2,3`, or `-` without any.
fn ids(nodes: impl IntoIterator<Item = i32>) -> String {
    let words: Vec<String> = nodes.into_iter().map(|node| node.to_string()).collect();
    if words.is_empty() { "-".to_owned() } else { words.join(",") }
}

/// `2 partitions (t-0, t-1)`, with the first few names, and users' topics first.
fn some_partitions(names: &[String]) -> String {
    const NAMED: usize = 5;
    let more = if names.len() > NAMED { ", ..." } else { "" };
    let count = crate::output::counted(names.len(), "partition");
    let mut names = Vec::from_iter(names.iter().map(String::as_str));
    names.sort_by_key(|name| is_internal_partition(name));
    format!("{count} ({}{more})", names[..names.len().min(NAMED)].join(", "))
}

/// A size for people.
fn size(bytes: u64) -> String {
    crate::output::size(i64::try_from(bytes).unwrap_or(i64::MAX))
}
