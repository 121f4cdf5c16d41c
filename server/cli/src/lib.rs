//! The command line. `start` is the broker; `log` and `metadata` read its files; most other
//! commands are a small Kafka client, for any cluster that speaks the protocol.
//!
//! Exit code 0: done. 1: not done, standard error says why. 2: wrong flags or settings. What a
//! command found is printed to standard output: one value of one type, as text or as JSON.

mod config;
mod format_storage;
mod start;

mod adjustment;
mod deployment;
mod doctor;
mod finding;
mod tune;

mod bulk;
mod client;
mod clock;
mod confirm;
mod embedded;
mod escape;
mod failure;
mod format;
mod holding;
mod host_names;
mod http_client;
mod names;
mod orders;
mod output;
mod place;
mod progress;
mod rates;
mod registry;
mod remote;
mod rest;
mod rights;
mod separator;
mod shortcut;
mod stakes;
mod unread;

mod acl;
mod bench;
mod clients;
mod cluster;
mod connect;
mod consume;
mod declared;
mod feature;
mod generate;
mod group;
mod log;
mod manual;
mod metadata;
mod migrate;
mod mirror;
mod produce;
mod queue;
mod quota;
mod schema;
mod status;
mod top;
mod topic;
mod transaction;
mod user;

use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::{Arc, OnceLock};

use clap::{ArgMatches, CommandFactory, FromArgMatches, Parser, Subcommand};
use clap_complete::Shell;
use corelog_client::{ClientSettings, SecurityFlags, with_bootstrap};
use corelog_metrics::version;

use failure::Failure;

/// The exit code for wrong flags or settings.
const USAGE: u8 = 2;

/// The running command, such as `topic create`.
static COMMAND: OnceLock<String> = OnceLock::new();

/// A Kafka-compatible broker in one binary: durable, a thread per core.
#[derive(Debug, Parser)]
#[command(name = "corelog", version = version::with_commit(), max_term_width = 100)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run the broker.
    Start(start::StartArguments),
    /// Give data directories their cluster id before the first start, as kafka-storage does.
    Format(format_storage::FormatArguments),
    /// Print a new id for a cluster or a directory.
    RandomUuid(format_storage::RandomUuidArguments),
    /// Check this host, and print a remedy for each finding; exit code 10 if a start would fail.
    Doctor(doctor::DoctorArguments),
    /// Write a per-core configuration for this host; change and restore its kernel settings.
    Tune(tune::TuneArguments),
    /// Show how a broker is, and what to do; exit code 10 if it is unhealthy.
    Status(http_client::WatchArguments),
    /// Show a broker's busiest clients, topics and cores.
    Top(top::TopArguments),
    /// Print a dashboard or alert rules.
    #[command(subcommand)]
    Generate(generate::GenerateCommand),
    /// Get and set the settings of topics, brokers and groups; list them; check a file.
    #[command(subcommand)]
    Config(config::ConfigCommand),
    /// Show a cluster's health; drain, balance and remove nodes; elect leaders; change the voters.
    #[command(subcommand)]
    Cluster(cluster::ClusterCommand),
    /// List, raise and lower the levels of features, such as metadata.version.
    #[command(subcommand)]
    Feature(feature::FeatureCommand),
    /// Check a Kafka cluster for a migration; replace its controllers.
    #[command(subcommand)]
    Migrate(migrate::MigrateCommand),
    /// Copy another cluster's topics and groups with the same offsets; promote or fail over.
    #[command(subcommand)]
    Mirror(mirror::MirrorCommand),
    /// Create, list, describe, alter, grow and delete topics; delete their records.
    #[command(subcommand)]
    Topic(topic::TopicCommand),
    /// List, describe, delete and reset groups; send dead letters back.
    #[command(subcommand)]
    Group(group::GroupCommand),
    /// Create a work queue, with a back-off and dead letters.
    #[command(subcommand)]
    Queue(queue::QueueCommand),
    /// List the clients with their rates, topics and harmful habits.
    #[command(subcommand)]
    Client(clients::ClientCommand),
    /// List, describe and abort transactions.
    #[command(subcommand)]
    Transaction(transaction::TransactionCommand),
    /// List, add and remove ACLs; explain why an operation is allowed or denied.
    #[command(subcommand)]
    Acl(acl::AclCommand),
    /// List, add and remove users with SCRAM passwords.
    #[command(subcommand)]
    User(user::UserCommand),
    /// List, set and remove the quotas of users, client ids and addresses.
    #[command(subcommand)]
    Quota(quota::QuotaCommand),
    /// Print the topics, configs, ACLs and quotas as one file; exit code 10 if it is incomplete.
    Export(declared::ExportArguments),
    /// Show how the cluster differs from a file of `export`, and make it match.
    ///
    /// The whole file is checked before the first change, and has exit code 2 if it cannot be
    /// applied. Nothing is deleted without --prune. An interrupted run can be repeated.
    Apply(declared::ApplyArguments),
    /// List, show, register, check, compare, delete, export and import schemas; print SQL tables.
    #[command(subcommand)]
    Schema(schema::SchemaCommand),
    /// List, describe, create, alter, pause, restart and delete the connectors of Kafka Connect.
    #[command(subcommand)]
    Connect(connect::ConnectCommand),
    /// Write each line of standard input to a topic, as one record.
    Produce(produce::ProduceArguments),
    /// Print the records of a topic, or work on them as a queue.
    Consume(consume::ConsumeArguments),
    /// Benchmark any cluster for five minutes, and write an HTML report.
    ///
    /// It saturates the brokers, so their other clients are slower meanwhile. It writes only to
    /// topics that it creates, named `corelog-bench-ID-*`, and deletes them, also on Ctrl-C.
    Bench(bench::BenchArguments),
    /// Look into the files of a data directory.
    #[command(subcommand)]
    Log(log::LogCommand),
    /// Look into the cluster metadata on a disk, Corelog's or Apache Kafka's.
    #[command(subcommand)]
    Metadata(metadata::MetadataCommand),
    /// Print the script with which a shell completes commands and flags.
    Completion {
        /// The shell
        shell: Shell,
    },
    /// Write a man page for each command.
    Man {
        /// Where to, such as ~/.local/share/man/man1
        directory: PathBuf,
    },
}

impl Command {
    /// The others are quick, or have another use for the terminal.
    fn shows_progress(&self) -> bool {
        use Command::{Bench, Config, Consume, Group, Log, Produce, Topic, Transaction, Tune};
        matches!(
            self,
            Bench(_)
                | Config(_)
                | Topic(_)
                | Group(_)
                | Transaction(_)
                | Produce(_)
                | Consume(_)
                | Log(_)
                | Tune(_)
                | Command::Apply(_)
                | Command::Connect(_)
                | Command::Export(_)
                | Command::Feature(_)
                | Command::Mirror(_)
                | Command::Queue(_)
                | Command::Quota(_)
                | Command::Schema(_)
        )
    }
}

/// Does what the command line says. Ends the process itself for wrong flags, `--help` and
/// `--version`. `commit` is the one that the binary was built from.
pub fn run(commit: Option<&'static str>) -> ExitCode {
    if let Some(commit) = commit {
        version::set_commit(commit);
    }
    if std::env::args_os().nth(1).is_some_and(|word| word == corelog_daemon::SERVICES_COMMAND) {
        embedded::forbid_terminal();
        return corelog_daemon::run_services(Arc::new(embedded::CommandLine::new()));
    }
    if std::env::args_os().nth(1).is_some_and(|word| word == corelog_daemon::MIRRORS_COMMAND) {
        return corelog_daemon::run_mirrors();
    }
    if std::env::args_os().nth(1).is_some_and(|word| word == corelog_daemon::SCHEDULER_COMMAND) {
        return corelog_daemon::run_scheduler();
    }
    let line = consume::short_flag::resolve(std::env::args_os().collect());
    let (root, mut matches) = shortcut::parse(&line);
    if let Err(failure) = prepare(&root, &matches) {
        return report(failure);
    }
    if let Some(servers) = ClientSettings::current().bootstrap_servers() {
        matches = with_bootstrap(Cli::command(), servers).get_matches_from(line);
    }
    let command = Cli::from_arg_matches(&matches).unwrap_or_else(|error| error.exit()).command;
    if command.shows_progress() {
        progress::start();
    }
    let done = execute(command);
    progress::stop();
    done.unwrap_or_else(report)
}

/// Runs a command, at a terminal or for the console.
fn execute(command: Command) -> Result<ExitCode, Failure> {
    let done = match command {
        Command::Start(arguments) => return Ok(start::run(arguments, doctor::of_running_node)),
        Command::Format(arguments) => return format_storage::run(arguments),
        Command::RandomUuid(arguments) => format_storage::random_uuid(&arguments),
        Command::Doctor(arguments) => return doctor::run(&arguments),
        Command::Tune(arguments) => return tune::run(&arguments),
        Command::Status(arguments) => return status::run(&arguments),
        Command::Top(arguments) => top::run(&arguments),
        Command::Generate(command) => generate::run(&command),
        Command::Config(command) => return config::run(command),
        Command::Cluster(command) => return cluster::run(command),
        Command::Migrate(command) => return migrate::run(&command),
        Command::Mirror(command) => return mirror::run(&command),
        Command::Feature(command) => feature::run(command),
        Command::Topic(command) => topic::run(command),
        Command::Group(command) => group::run(command),
        Command::Queue(command) => queue::run(&command),
        Command::Client(command) => clients::run(&command),
        Command::Transaction(command) => transaction::run(command),
        Command::Acl(command) => return acl::run(command),
        Command::User(command) => user::run(command),
        Command::Quota(command) => quota::run(command),
        Command::Export(arguments) => return declared::export(&arguments),
        Command::Apply(arguments) => return declared::apply(&arguments),
        Command::Schema(command) => return schema::run(&command),
        Command::Connect(command) => return connect::run(&command),
        Command::Produce(arguments) => produce::run(&arguments),
        Command::Consume(arguments) => consume::run(&arguments),
        Command::Bench(arguments) => bench::run(&arguments),
        Command::Log(command) => log::run(&command),
        Command::Metadata(command) => metadata::run(&command),
        Command::Completion { shell } => manual::completion(Cli::command(), shell),
        Command::Man { directory } => manual::pages(Cli::command(), &directory),
    };
    done.map(|()| ExitCode::SUCCESS)
}

/// Notes the command's name, and loads its TLS and SASL settings if it has those flags. A prompt
/// for a password thus precedes the progress line.
fn prepare(mut command: &clap::Command, mut matches: &ArgMatches) -> Result<(), Failure> {
    let mut names = Vec::new();
    while let Some((name, inner)) = matches.subcommand() {
        (command, matches) = (command.find_subcommand(name).expect("it has matched"), inner);
        names.push(name);
    }
    COMMAND.get_or_init(|| names.join(" "));
    if !command.get_arguments().any(|flag| flag.get_id() == "command_config") {
        return Ok(());
    }
    let flags = SecurityFlags::from_arg_matches(matches).unwrap_or_else(|error| error.exit());
    flags.install().map_err(Failure::Usage)
}

/// A closed pipe is no error: its reader has read enough.
fn report(failure: Failure) -> ExitCode {
    if failure.is_closed_pipe() {
        return ExitCode::SUCCESS;
    }
    output::print_error(explained(COMMAND.get().map_or("", String::as_str), &failure));
    failure_code(&failure).into()
}

/// The message for a failure of `command`, such as `topic create`.
fn explained(command: &str, failure: &Failure) -> String {
    match rights::remedy(command, failure) {
        Some(remedy) => format!("{failure}; {remedy}"),
        None => failure.to_string(),
    }
}

fn failure_code(failure: &Failure) -> u8 {
    if matches!(failure, Failure::Usage(_)) { USAGE } else { 1 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_definition_is_consistent() {
        Cli::command().debug_assert();
    }

    #[test]
    fn every_command_that_connects_has_the_security_flags() {
        let root = Cli::command();
        let mut commands = vec![&root];
        while let Some(command) = commands.pop() {
            commands.extend(command.get_subcommands());
            let has = |name| command.get_arguments().any(|flag| flag.get_long() == Some(name));
            let connects = has("bootstrap") || has("http") || has("registry") || has("workers");
            assert_eq!(has("command-config"), connects, "`{command}`");
        }
    }

    #[test]
    fn every_command_prints_json_on_request() {
        // The broker, and those that write files in the formats of other programs.
        let exempt = ["start", "completion", "man", "generate"];
        let root = Cli::command();
        let checked = root.get_subcommands().filter(|one| !exempt.contains(&one.get_name()));
        let mut commands: Vec<_> = checked.collect();
        while let Some(command) = commands.pop() {
            commands.extend(command.get_subcommands());
            let has_json = command.get_arguments().any(|flag| {
                (flag.get_short(), flag.get_long()) == (Some('o'), Some("output"))
                    && flag.get_possible_values().iter().any(|value| value.get_name() == "json")
            });
            assert!(has_json || command.has_subcommands(), "`{command}` has no -o json");
        }
    }
}
