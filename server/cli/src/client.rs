//! The client as the command line uses it: with the process's credentials, its progress line and
//! its failures.

use std::time::Duration;

use clap::Args;
pub(super) use corelog_client::Connection;
use corelog_client::blocking::{self, Context};
pub(super) use corelog_client::blocking::{
    Changes, Config, Found, Resource, Retries, committed_at, feature_levels, log_end_offsets,
    plain_value, producers_at, replica_offsets, topics_at,
};
pub(super) use corelog_client::fetch::{EARLIEST, LATEST, Refusal, Start, records};
pub(super) use corelog_client::topic::{Partition, Topic, address};
use corelog_client::{ClientError, ClientSettings, Options, SecurityFlags};

use super::embedded;
use super::failure::Failure;
use super::output::OutputFormat;
use super::progress;

/// More than any request made here lets a broker wait.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);

/// In the console a person waits for a page, which asks again by itself.
const CONSOLE_PATIENCE: Duration = Duration::from_secs(4);
/// Records outlast the session of a dead leader.
const CONSOLE_RECORDS_PATIENCE: Duration = Duration::from_secs(15);

pub(super) type Cluster = blocking::Cluster<Failure>;

/// Names the default of `--bootstrap`.
pub(super) const BOOTSTRAP_VARIABLE: &str = "CORELOG_BOOTSTRAP";

/// What every client command is told.
#[derive(Debug, Args)]
pub(super) struct ClientArguments {
    /// A broker of the cluster, or several separated by commas; bootstrap.servers in the file of
    /// --command-config replaces the default
    #[arg(
        long,
        alias = "bootstrap-server",
        value_name = "HOST:PORT",
        env = BOOTSTRAP_VARIABLE,
        default_value = "127.0.0.1:9092"
    )]
    pub(super) bootstrap: String,
    /// How to print
    #[arg(short, long, value_enum, default_value_t = OutputFormat::Text)]
    pub(super) output: OutputFormat,
    // Installed for the whole process before the command runs.
    #[command(flatten)]
    _security: SecurityFlags,
}

/// Connects to the first broker of `HOST:PORT[,HOST:PORT...]` that answers.
pub(super) fn connect(bootstrap: &str) -> Result<Cluster, ClientError> {
    Cluster::open(bootstrap, context())
}

/// Connects to a node that may be down. The connection keeps this timeout.
pub(super) fn open_within(address: &str, timeout: Duration) -> Result<Connection, ClientError> {
    context().open_within(address, timeout)
}

fn context() -> Context {
    let security = &ClientSettings::current().security;
    let context = Context {
        progress: |text| progress::set(text),
        retry: |why| progress::retry(why),
        warn: |text| progress::warn(text),
        ..Context::new(Options::new("corelog-cli", ANSWER_TIMEOUT).secured(security))
    };
    let Some(invocation) = embedded::current() else { return context };
    Context {
        dialer: Some(invocation.dialer.clone()),
        request_patience: CONSOLE_PATIENCE,
        records_patience: CONSOLE_RECORDS_PATIENCE,
        ..context
    }
}
