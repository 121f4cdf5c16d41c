//! A small blocking Kafka client: one connection per broker, one request at a time on each.
//!
//! - [`connection`]: a broker, and which versions it speaks
//! - [`cluster`]: which broker to ask
//! - [`coordinator`]: which broker to ask about a group or a transactional id
//! - [`configs`]: settings of topics, brokers and groups
//! - [`features`]: the cluster's feature levels
//! - [`offsets`]: where a partition begins and ends
//! - [`producers`]: who has written to it
//! - [`fetch`]: its records
//! - [`propagation`]: when all brokers know of a change
//! - [`retries`]: when to retry
//! - [`units`]: config values such as `7d`

#[path = "../../../client/src/blocking/cluster.rs"]
mod cluster;
#[path = "../../../client/src/blocking/configs.rs"]
mod configs;
#[path = "../../../client/src/blocking/connection.rs"]
mod connection;
#[path = "../../../client/src/blocking/coordinator.rs"]
mod coordinator;
#[path = "../../../client/src/blocking/features.rs"]
mod features;
#[path = "../../../client/src/blocking/fetch.rs"]
mod fetch;
#[path = "../../../client/src/blocking/offsets.rs"]
mod offsets;
#[path = "../../../client/src/blocking/producers.rs"]
mod producers;
#[path = "../../../client/src/blocking/propagation.rs"]
mod propagation;
#[path = "../../../client/src/blocking/retries.rs"]
mod retries;
#[path = "../../../client/src/blocking/units.rs"]
mod units;

pub(super) use cluster::{Cluster, Partition, Topic, address, topics_at};
pub(super) use configs::{Changes, Config, Resource};
pub(super) use connection::{Connection, open_within};
pub(super) use features::feature_levels;
pub(super) use fetch::{Refusal, Start, committed_at, records};
pub(super) use offsets::{EARLIEST, Found, LATEST, log_end_offsets, replica_offsets};
pub(super) use producers::producers_at;
pub(super) use retries::{Retries, is_transient};
pub(super) use units::plain_value;

use clap::Args;
use corelog_client::SecurityFlags;

use super::output::OutputFormat;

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
