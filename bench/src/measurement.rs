//! What can be measured: by a command of this program, and by the load of a scenario.

use clap::{CommandFactory, Parser, Subcommand};

use crate::acls;
use crate::bound;
use crate::churn;
use crate::cleaning;
use crate::closed;
use crate::failure::Failure;
use crate::fanout;
use crate::fetch;
use crate::groups;
use crate::kafka_tools;
use crate::mixed;
use crate::open;
use crate::overwrite;
use crate::queue;
use crate::ramp;
use crate::raw;
use crate::scenario::Words;
use crate::start;
use crate::tail;
use crate::transactions;

/// The commands that measure.
#[derive(Debug, Subcommand)]
pub(crate) enum Measurement {
    /// Produce as much as the broker takes (closed loop)
    Produce(closed::ClosedArgs),
    /// Produce at a given rate, and see how long it takes (open loop)
    Open(open::OpenArgs),
    /// Read partitions from their start
    Fetch(fetch::FetchArgs),
    /// Produce at a given rate, and see when a consumer at the end of the log has it
    Tail(tail::TailArgs),
    /// Produce single records, and see when the last of many waiting consumers has each
    Fanout(fanout::FanoutArgs),
    /// Produce at a given rate while some consumers follow and others catch up
    Mixed(mixed::MixedArgs),
    /// Produce at a given rate, alone and while another topic is compacted or deleted
    Cleaning(cleaning::CleaningArgs),
    /// Overwrite the keys of a compacted topic at a given rate, and see how large its log gets
    Overwrite(overwrite::OverwriteArgs),
    /// Produce at a given rate, alone and while topics are created, altered and deleted
    Churn(churn::ChurnArgs),
    /// Raise the rate until clients wait too long
    Ramp(ramp::RampArgs),
    /// Members of consumer groups that commit, are heard of, and rebalance
    Groups(groups::GroupsArgs),
    /// One consumer that commits offsets one by one
    Commits(groups::CommitsArgs),
    /// Members of a group of the consumer protocol that come and go
    Settling(groups::settling::SettlingArgs),
    /// Workers of a share group that accept a backlog
    Queue(queue::QueueArgs),
    /// Producers that write a few records and commit, again and again
    Transactions(transactions::TransactionsArgs),
    /// Create many ACLs around a topic, for a load that measures their cost
    Acls(acls::AclsArgs),
    /// Measure the disk without a broker
    Raw(raw::RawArgs),
    /// Measure the disk's synced overwrites with a load's bytes in flight
    Bound(bound::BoundArgs),
    /// Run Kafka's kafka-producer-perf-test
    ProducerPerfTest(kafka_tools::PerfTestArgs),
    /// Run Kafka's kafka-consumer-perf-test
    ConsumerPerfTest(kafka_tools::ToolArgs),
    /// Run Kafka's kafka-e2e-latency
    #[command(name = "e2e-latency")]
    E2eLatency(kafka_tools::ToolArgs),
    /// Start a broker, kill it, start it again, and see how long it takes
    Start(start::StartArgs),
}

/// A command line that measures.
#[derive(Debug, Parser)]
#[command(name = "corelog-bench")]
struct Line {
    #[command(subcommand)]
    measurement: Measurement,
}

impl Measurement {
    /// Measures, and reports.
    ///
    /// # Errors
    /// There is no result, or not the one that was asked for.
    pub(crate) fn run(&self) -> Result<(), Failure> {
        match self {
            Measurement::Produce(args) => closed::run(args),
            Measurement::Open(args) => open::run(args),
            Measurement::Fetch(args) => fetch::run(args),
            Measurement::Tail(args) => tail::run(args),
            Measurement::Fanout(args) => fanout::run(args),
            Measurement::Mixed(args) => mixed::run(args),
            Measurement::Cleaning(args) => cleaning::run(args),
            Measurement::Overwrite(args) => overwrite::run(args),
            Measurement::Churn(args) => churn::run(args),
            Measurement::Ramp(args) => ramp::run(args),
            Measurement::Groups(args) => groups::run(args),
            Measurement::Commits(args) => groups::commit_alone(args),
            Measurement::Settling(args) => groups::settling::run(args),
            Measurement::Queue(args) => queue::run(args),
            Measurement::Transactions(args) => transactions::run(args),
            Measurement::Acls(args) => acls::run(args),
            Measurement::Raw(args) => raw::run(args),
            Measurement::Bound(args) => bound::run(args),
            Measurement::ProducerPerfTest(args) => kafka_tools::producer_perf_test(args),
            Measurement::ConsumerPerfTest(args) => kafka_tools::consumer_perf_test(args),
            Measurement::E2eLatency(args) => kafka_tools::e2e_latency(args),
            Measurement::Start(args) => start::run(args),
        }
    }

    /// The one that these words name.
    ///
    /// # Errors
    /// There is none, or it does not take such flags.
    pub(crate) fn parse(words: &Words) -> Result<Measurement, clap::Error> {
        let line = ["corelog-bench", &words.command].into_iter();
        let line = line.chain(words.flags.iter().map(String::as_str));
        Line::try_parse_from(line).map(|line| line.measurement)
    }
}

/// Whether a command has a flag.
pub(crate) fn has_flag(command: &str, flag: &str) -> bool {
    let line = Line::command();
    let command = line.find_subcommand(command);
    command.is_some_and(|command| command.get_arguments().any(|a| a.get_long() == Some(flag)))
}
