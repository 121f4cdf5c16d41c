//! `overwrite`: whether compaction keeps up with producers, and how long they wait meanwhile.

use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use clap::Args;
use corelog_measure::units;
use serde::Serialize;

use crate::cleaning::log_bytes;
use crate::client::{ClientError, connect};
use crate::failure::Failure;
use crate::load::Order;
use crate::open::{BATCH, tell};
use crate::produce::{Pacing, ProduceArgs, SEED};
use crate::supply::Supply;
use crate::topic::Topic;

/// Between two samples of the log's size.
const INTERVAL: Duration = Duration::from_millis(250);

/// Flags of `overwrite`.
#[derive(Args, Clone, Debug, Serialize)]
#[command(mut_arg("keys", |keys| {
    keys.required(true).conflicts_with_all(["idempotent", "partitions_per_request", "steady"])
}))]
pub(crate) struct OverwriteArgs {
    #[command(flatten)]
    produce: ProduceArgs,
    /// Requests per second, of all connections together
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u32).range(1..))]
    rate: u32,
    /// How long to measure
    #[arg(long, default_value = "60s", value_parser = units::time)]
    seconds: Duration,
}

/// Runs the load and reports.
///
/// # Errors
/// As [`ProduceArgs::run`].
pub(crate) fn run(args: &OverwriteArgs) -> Result<(), Failure> {
    let (produce, rate, time) = (&args.produce, args.rate, args.seconds);
    let mut report = produce.result.report("overwrite", args);
    let topic = Topic::prepare(&produce.topic)?;
    let partitions = u32::try_from(topic.partitions()).unwrap_or(u32::MAX);
    let keys = produce.keys.expect("the flag is required");
    let supply = Supply::all_keys(&produce.batch.spec(BATCH), keys, partitions)?;
    let pacing = Pacing::Open { rate, order: Order::Random(SEED), time, in_flight: usize::MAX };
    let ((running, over), name) = (mpsc::channel(), &*topic.name);
    let (outcome, samples) = thread::scope(|scope| {
        let sampler = scope.spawn(move || sample(produce, name, &over));
        let outcome = produce.plan(&topic, &supply, pacing).run();
        drop(running);
        (outcome, sampler.join())
    });
    let (outcome, mut samples) = (outcome?, samples.map_err(|_| Failure::Thread)??);
    samples.retain(|(at, _)| *at >= outcome.measure_from);
    let sizes = || samples.iter().map(|(_, bytes)| *bytes as f64 / 1e6);
    report.reading("mean log size", sizes().sum::<f64>() / samples.len() as f64, "MB");
    report.reading("peak log size", sizes().fold(0.0, f64::max), "MB");
    tell(&mut report, outcome);
    produce.result.publish(&report)
}

/// The topic's bytes at intervals, and at the end of the load.
fn sample(
    produce: &ProduceArgs,
    topic: &str,
    over: &Receiver<()>,
) -> Result<Vec<(Instant, i64)>, ClientError> {
    let (mut connection, mut samples) = (connect(&produce.topic.bootstrap)?, Vec::new());
    loop {
        let is_last = over.recv_timeout(INTERVAL) != Err(RecvTimeoutError::Timeout);
        samples.push((Instant::now(), log_bytes(&mut connection, topic)?));
        if is_last {
            return Ok(samples);
        }
    }
}
