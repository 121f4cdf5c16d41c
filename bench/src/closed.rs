//! `produce`: as much as the broker takes from a fixed number of requests under way.

use std::time::Duration;

use clap::Args;
use corelog_measure::report::Report;
use corelog_measure::units;
use serde::Serialize;

use crate::batch::Fill;
use crate::failure::Failure;
use crate::follow::Consumer;
use crate::produce::{Extent, Pacing, ProduceArgs};
use crate::results::BYTES_IN_FLIGHT;
use crate::topic::Topic;

/// Batches of this size unless the flags say otherwise.
const BATCH: Fill = Fill::Bytes(100 << 10);

/// Flags of `produce`.
#[derive(Args, Clone, Debug, Serialize)]
pub(crate) struct ClosedArgs {
    #[command(flatten)]
    produce: ProduceArgs,
    /// Requests of each connection that wait for their answers
    #[arg(long, default_value_t = 5)]
    in_flight: usize,
    /// How long to measure
    #[arg(long, default_value = "10s", value_parser = units::time)]
    seconds: Duration,
    /// Send so many bytes of batches, in place of --seconds, without a warm-up
    #[arg(long, value_parser = units::bytes, conflicts_with = "seconds")]
    bytes: Option<u64>,
    /// End before --seconds are over rather than send more bytes, the warm-up included
    #[arg(long, value_parser = units::bytes)]
    byte_limit: Option<u64>,
    /// Consume every record meanwhile, and report the lag and the progress of retention
    #[arg(long)]
    follow: bool,
    /// Connections of --follow, which divide the partitions; at least one for each leader
    #[arg(long, default_value_t = 1, requires = "follow")]
    consumers: usize,
}

/// Runs the load and reports.
///
/// # Errors
/// As [`ProduceArgs::run`].
pub(crate) fn run(args: &ClosedArgs) -> Result<(), Failure> {
    args.produce.result.publish(&measure(args)?)
}

/// As [`run`], without publishing the report.
pub(crate) fn measure(args: &ClosedArgs) -> Result<Report, Failure> {
    let extent = match (args.bytes, args.byte_limit) {
        (Some(bytes), _) => Extent::Bytes(bytes),
        (None, Some(bytes)) => Extent::Limited { time: args.seconds, bytes },
        (None, None) => Extent::Time(args.seconds),
    };
    let in_flight = args.in_flight.max(1);
    let pacing = Pacing::Closed { in_flight, extent };
    let mut report = args.produce.result.report("produce", args);
    let follow = || Consumer::start(Topic::prepare(&args.produce.topic)?, args.consumers);
    let consumer = args.follow.then(follow).transpose()?;
    let outcome = args.produce.run(BATCH, pacing, &mut report)?;
    let tally = outcome.tally;
    report.throughput(tally.bytes, outcome.elapsed, outcome.usage);
    report.rate("records", tally.records, outcome.elapsed);
    report.rate("requests", tally.requests, outcome.elapsed);
    report.request_cost(outcome.usage, tally.requests);
    report.footprint(outcome.usage, outcome.elapsed);
    let request_bytes = tally.bytes as f64 / tally.requests.max(1) as f64;
    let requests = args.produce.connections as f64 * in_flight as f64;
    report.reading(BYTES_IN_FLIGHT, (request_bytes * requests).round(), "");
    report.reading("measured for", outcome.elapsed.as_secs_f64(), "s");
    if let Some(consumer) = consumer {
        consumer.finish(&mut report)?;
    }
    report.latencies("answer", &tally.answers);
    report.timeline(outcome.timeline);
    report.errors(&tally.errors);
    Ok(report)
}
