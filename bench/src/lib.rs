//! Load generator for Kafka-compatible brokers. `METHOD.md` says what is measured and how.
//!
//! From the top: `compare` starts a `rival` for a `scenario` that it has `run`. That,
//! or whoever writes it on a command line, names a `measurement` (`closed`, `open`,
//! `fetch`, `tail`, `fanout`, `mixed`, `cleaning`, `ramp`, `groups`, `queue`, `transactions`,
//! `churn`, `raw`, `bound`, `start`, `kafka_tools`)
//! that reads its flags, lets `produce` divide a topic among connections, each of which is a
//! `load` that follows its `pace` with requests prepared by `request`, and puts what was
//! counted into a `report`.
//!
//! `table` and `page` show a `comparison` of many such `results` with what was claimed.
//!
//! [`suite`] is the library behind `corelog bench`.

mod compare;
mod echo;
mod run;
pub mod suite;

mod measurement;

mod acls;
mod bound;
mod churn;
mod cleaning;
mod closed;
mod fanout;
mod fetch;
mod groups;
mod kafka_tools;
mod mixed;
mod open;
mod overwrite;
mod queue;
mod ramp;
mod raw;
mod start;
mod tail;
mod transactions;

mod rival;
mod scenario;
mod tls;
mod warm;

mod follow;
mod produce;

mod load;
mod pace;
mod steady;
mod threads;

mod batch;
mod keys;
mod request;
mod supply;

mod broker;
mod client;
mod held;
mod offsets;
mod topic;

mod claims;
mod comparison;
mod grid;
mod page;
mod results;
mod scale;
mod table;

mod memory;
mod report;
mod timeline;

mod failure;

use std::process::ExitCode;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use corelog_client::{ClientSettings, SecurityFlags, with_bootstrap};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::failure::Failure;
use crate::measurement::Measurement;

/// Load generator for Kafka-compatible brokers.
#[derive(Debug, Parser)]
#[command(name = "corelog-bench", version)]
struct Cli {
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    security: SecurityFlags,
}

#[derive(Debug, Subcommand)]
enum Command {
    #[command(flatten)]
    Measure(Box<Measurement>),
    /// Be a broker that keeps nothing and answers at once, to see what a load itself costs
    Echo(echo::EchoArgs),
    /// Run a scenario against a broker
    Run(run::RunArgs),
    /// Run scenarios against Corelog and its rivals in turn
    Compare(compare::CompareArgs),
    /// Show a comparison as text
    Table(table::TableArgs),
    /// Show a comparison as a page of HTML, with plots
    Page(page::PageArgs),
    /// Draw the ratios to Kafka as a small SVG
    Chart(page::chart::ChartArgs),
}

/// Runs the command line of `corelog-bench`.
pub fn run() -> ExitCode {
    let Cli { mut command, security } = Cli::parse();
    // `compare` starts its own brokers, and gives each load the settings for them.
    let is_own = matches!(command, Command::Compare(_));
    let secured = if is_own { Ok(()) } else { security.install().map_err(Failure::Security) };
    // A load takes one address.
    if !is_own && let Some(servers) = ClientSettings::current().bootstrap_servers() {
        let first = servers.split_once(',').map_or(servers, |(first, _)| first);
        let matches = with_bootstrap(Cli::command(), first).get_matches();
        command = Cli::from_arg_matches(&matches).unwrap_or_else(|error| error.exit()).command;
    }
    match secured.and_then(|()| prepare(&command)).and_then(|()| execute(&command)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            eprintln!("corelog-bench: {failure}");
            ExitCode::FAILURE
        }
    }
}

/// Lets signals end what is started, and allows as many connections as the system does.
fn prepare(command: &Command) -> Result<(), Failure> {
    let patience = match command {
        // What it starts ends brokers itself, which takes as long as that is given.
        Command::Compare(_) => held::PATIENCE * 2,
        _ => held::PATIENCE,
    };
    held::end_on_signals(patience).map_err(Failure::Signals)?;
    let limit = getrlimit(Resource::Nofile);
    // Where it stays lower, connections fail and say so.
    let _ = setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit });
    Ok(())
}

fn execute(command: &Command) -> Result<(), Failure> {
    match command {
        Command::Measure(measurement) => measurement.run(),
        Command::Echo(args) => echo::run(args),
        Command::Run(args) => run::run(args),
        Command::Compare(args) => compare::run(args),
        Command::Table(args) => table::run(args),
        Command::Page(args) => page::run(args),
        Command::Chart(args) => page::chart::run(args),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_contradicts_itself_nowhere() {
        Cli::command().debug_assert();
    }

    #[test]
    fn command_lines() {
        for (line, valid) in [
            ("produce", true),
            ("produce --topic t --partitions 4 --connections 2 --in-flight 5", true),
            ("produce --record-size 100 --batch-bytes 16KiB --compression lz4 --acks 1", true),
            ("produce --records-per-batch 3 --partitions-per-request 10 --idempotent", true),
            ("produce --bytes 1GB --json out.json --broker-pid 1", true),
            ("produce --bytes 1GB --seconds 3", false),
            ("produce --records-per-batch 3 --batch-bytes 1KiB", false),
            ("produce --command-config f --sasl-user u --tls-ca c", true),
            ("produce --sasl-password p", false),
            ("acls --count 10000", true),
            ("produce --acks 0 --keys 1000", true),
            ("produce --bootstrap localhost", false),
            ("produce --topic-config flush.messages=1", true),
            ("produce --topic-config flush.messages", false),
            ("open --rate 2000 --order random --warm-up 500ms --acks -1", true),
            ("open --rate 0", false),
            ("open --replicas 3", true),
            ("open --replicas 0", false),
            ("fetch --fill 1GB --max-bytes 8MiB --check-crc --seconds 5", true),
            ("tail --rate 100 --record-size 16", true),
            ("groups --members 50 --groups 5 --rebalancing 10 --rebalances 3 --seconds 1s", true),
            ("raw --dir /tmp --rate 2000 --writes 100", true),
            ("start --broker corelog --dir d --fill 10GB --partitions 1000", true),
            ("start --broker=a --broker={port} --dir d", true),
            ("start --dir d", false),
            ("fetch --warm-up 1s", false),
            ("fetch --seconds 3 --warm-up 1s --cold --data-dir d", true),
            ("fetch --cold", false),
            ("mixed --fill 1GB --of-peak 0.5 --readers 2 --tails 3", true),
            ("mixed --rate 5 --of-peak 0.5", false),
            ("ramp --rate 500 --p99 2ms --halvings 3 --connections 8", true),
            ("run f.toml --system kafka --round 2 --quick", true),
            ("compare --parent p --json f --quick open-16 tail", true),
            ("compare --json f", false),
            ("compare --parent p --json f --keep-warm --scale 0.3 --system kafka,echo tail", true),
            ("compare --parent p --json f --scale 0", false),
            ("compare --parent p --json f --quick --keep-warm", false),
            ("produce --partitions-per-request all --byte-limit 1GB", true),
            ("produce --partitions-per-request some", false),
            ("bound --bytes-in-flight 500KiB --replicas 3", true),
            ("bound --bytes-in-flight 500KiB --replicas 0", false),
            ("producer-perf-test --records 1000 --property linger.ms=0", true),
            ("e2e-latency --records 0", false),
            ("compare --parent p --json f --rounds 0", false),
            ("table --results f --scenarios d --markdown", true),
            ("table --results f", false),
            ("page --results f --scenarios d --out f.html", true),
            ("page --results f --scenarios d", false),
            ("produce --follow --consumers 4", true),
            ("produce --consumers 4", false),
            ("chart --ratios f --out f.svg", true),
            ("chart --out f.svg", false),
            ("chart --results f --scenarios d --cluster c --out f.svg tail keyed", true),
        ] {
            let arguments = ["corelog-bench"].into_iter().chain(line.split(' '));
            assert_eq!(Cli::try_parse_from(arguments).is_ok(), valid, "{line}");
        }
    }

    #[test]
    fn a_queue_releases_some_jobs_and_not_all() {
        for (every, valid) in [("100", true), ("1", false)] {
            let line = ["corelog-bench", "queue", "--group-config=a=1", "--release-every", every];
            assert_eq!(Cli::try_parse_from(line).is_ok(), valid, "{every}");
        }
    }
}
