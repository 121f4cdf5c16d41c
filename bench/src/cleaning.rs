//! `cleaning`: whether producers at a given rate feel that another topic is compacted or deleted.

use std::time::Duration;

use clap::Args;
use corelog_measure::units;
use corelog_wire::messages::describe_log_dirs::DescribeLogDirsRequest;
use serde::Serialize;

use crate::client::{ClientError, Connection, connect};
use crate::failure::Failure;
use crate::load::Order;
use crate::open::{BATCH, tell, tell_rise};
use crate::produce::{Pacing, ProduceArgs};
use crate::topic::{alter, name_and_value};

/// Flags of `cleaning`.
#[derive(Args, Clone, Debug, Serialize)]
pub(crate) struct CleaningArgs {
    #[command(flatten)]
    produce: ProduceArgs,
    /// Requests per second, of all connections together
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u32).range(1..))]
    rate: u32,
    /// How long to measure, first without cleaning and then beside it
    #[arg(long, default_value = "10s", value_parser = units::time)]
    seconds: Duration,
    /// The other topic, which has been filled
    #[arg(long)]
    cleaned: String,
    /// The setting of that topic that starts its cleaning, as name=value
    #[arg(long, value_parser = name_and_value)]
    by: (String, String),
}

/// Runs the load twice and reports.
///
/// # Errors
/// As [`ProduceArgs::run`], or the other topic has not shrunk meanwhile.
pub(crate) fn run(args: &CleaningArgs) -> Result<(), Failure> {
    let (rate, time) = (args.rate, args.seconds);
    let pacing = Pacing::Open { rate, order: Order::InTurn, time, in_flight: usize::MAX };
    let mut report = args.produce.result.report("cleaning", args);
    let alone = args.produce.run(BATCH, pacing, &mut report)?;

    let mut connection = connect(&args.produce.topic.bootstrap)?;
    let before = log_bytes(&mut connection, &args.cleaned)?;
    alter(&mut connection, &args.cleaned, &args.by.0, &args.by.1)?;
    let at_once = ProduceArgs { steady: None, warm_up: Duration::ZERO, ..args.produce.clone() };
    let beside = at_once.run(BATCH, pacing, &mut report)?;
    let left = log_bytes(&mut connection, &args.cleaned)?;
    if left >= before {
        return Err(Failure::NotCleaned(args.cleaned.clone()));
    }
    report.reading("cleaned meanwhile", (before - left) as f64 / 1e6, "MB");
    report.reading("left", left as f64 / 1e6, "MB");
    tell_rise(&mut report, &alone, &beside);
    tell(&mut report, beside);
    args.produce.result.publish(&report)
}

/// The bytes of a topic's logs on this broker, without files that await deletion.
pub(crate) fn log_bytes(connection: &mut Connection, topic: &str) -> Result<i64, ClientError> {
    let request = DescribeLogDirsRequest { topics: None, ..Default::default() };
    let all = connection.call(&request)?.results.into_iter().flat_map(|one| one.topics);
    let logs = all.filter(|one| *one.name == *topic).flat_map(|one| one.partitions);
    Ok(logs.map(|log| log.partition_size).sum())
}
