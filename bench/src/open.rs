//! `open`: how long clients wait that send at a given rate, whatever the broker does.

use std::num::NonZeroUsize;
use std::time::Duration;

use clap::{Args, ValueEnum};
use corelog_measure::report::Report;
use corelog_measure::units;
use serde::Serialize;

use crate::batch::Fill;
use crate::failure::Failure;
use crate::groups::consuming;
use crate::load::Order;
use crate::produce::{Outcome, Pacing, ProduceArgs, SEED};
use crate::topic::Topic;

/// Batches of this size unless the flags say otherwise.
pub(crate) const BATCH: Fill = Fill::Records(1);

/// Flags of `open`.
#[derive(Args, Clone, Debug, Serialize)]
pub(crate) struct OpenArgs {
    #[command(flatten)]
    produce: ProduceArgs,
    /// Requests per second, of all connections together
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u32).range(1..))]
    rate: u32,
    /// Which partition is next
    #[arg(long, value_enum, default_value_t = PartitionOrder::RoundRobin)]
    order: PartitionOrder,
    /// How long to measure
    #[arg(long, default_value = "10s", value_parser = units::time)]
    seconds: Duration,
    /// The most requests of a connection that wait for their answers; what is due meanwhile waits,
    /// and its wait counts
    #[arg(long)]
    in_flight: Option<usize>,
    /// Consumer groups that each read every record; reports the latency from producer to consumer
    #[arg(long, requires = "idempotent", conflicts_with = "steady")]
    #[serde(skip_serializing_if = "Option::is_none")]
    groups: Option<NonZeroUsize>,
}

#[derive(Clone, Copy, Debug, Serialize, ValueEnum)]
enum PartitionOrder {
    RoundRobin,
    Random,
}

/// Runs the load and reports.
///
/// # Errors
/// As [`ProduceArgs::run`].
pub(crate) fn run(args: &OpenArgs) -> Result<(), Failure> {
    args.produce.result.publish(&measure(args)?)
}

/// As [`run`], without publishing the report.
pub(crate) fn measure(args: &OpenArgs) -> Result<Report, Failure> {
    let order = match args.order {
        PartitionOrder::RoundRobin => Order::InTurn,
        PartitionOrder::Random => Order::Random(SEED),
    };
    let in_flight = args.in_flight.unwrap_or(usize::MAX).max(1);
    let pacing = Pacing::Open { rate: args.rate, order, time: args.seconds, in_flight };
    let mut report = args.produce.result.report("open", args);
    let produce = &args.produce;
    let outcome = match args.groups {
        None => produce.run(BATCH, pacing, &mut report)?,
        Some(groups) => {
            let topic = Topic::prepare(&produce.topic)?;
            let supply = produce.supply(&produce.batch.spec(BATCH), &topic)?;
            let plan = produce.plan(&topic, &supply, pacing);
            consuming::run(&plan, &produce.topic.bootstrap, groups.get(), &mut report)?
        }
    };
    report.reading("intended rate", f64::from(args.rate), "/s");
    tell(&mut report, outcome);
    Ok(report)
}

/// What is told of an open loop.
pub(crate) fn tell(report: &mut Report, outcome: Outcome) {
    let Outcome { tally, elapsed, usage, timeline, .. } = outcome;
    report.rate("achieved rate", tally.requests, elapsed);
    report.throughput(tally.bytes, elapsed, usage);
    report.rate("records", tally.records, elapsed);
    report.rate("requests", tally.requests, elapsed);
    report.request_cost(usage, tally.requests);
    report.footprint(usage, elapsed);
    report.latencies("answer", &tally.answers);
    report.latencies("sending lag", &tally.lags);
    report.timeline(timeline);
    report.errors(&tally.errors);
}

/// How much longer producers wait beside something else than alone.
pub(crate) fn tell_rise(report: &mut Report, alone: &Outcome, beside: &Outcome) {
    let p99 = |outcome: &Outcome| outcome.tally.answers.at(0.99).as_secs_f64();
    report.errors(&alone.tally.errors);
    report.latencies("answer alone", &alone.tally.answers);
    report.reading("rise of answer p99", p99(beside) / p99(alone), "x");
}
