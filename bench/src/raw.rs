//! `raw`: what the disk does without a broker, to hold a broker's figures against.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use corelog_measure::disk::Scratch;
use corelog_measure::units;
use serde::Serialize;

use crate::failure::Failure;
use crate::report::ResultArgs;
use crate::results::RAW;

/// Flags of `raw`.
#[derive(Args, Clone, Debug, Serialize)]
pub(crate) struct RawArgs {
    /// Where the broker's data would be; a file is made there and removed
    #[arg(long, default_value = ".")]
    dir: PathBuf,
    /// The file that durable writes go round
    #[arg(long, default_value = "128MiB", value_parser = units::bytes)]
    file_bytes: u64,
    /// How many durable writes
    #[arg(long, default_value_t = 20_000)]
    writes: u64,
    /// Durable writes per second, in place of one after the other
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
    rate: Option<u32>,
    /// How much to write and read in sequence
    #[arg(long, default_value = "2GiB", value_parser = units::bytes)]
    sequential_bytes: u64,
    #[command(flatten)]
    result: ResultArgs,
}

/// Measures the disk and reports.
///
/// # Errors
/// A file cannot be written there, or not with O_DIRECT.
pub(crate) fn run(args: &RawArgs) -> Result<(), Failure> {
    let failed = |source| Failure::File { path: args.dir.clone(), source };
    let mut report = args.result.report(RAW, args);
    let durable = Scratch::zeroed(&args.dir, args.file_bytes)
        .and_then(|scratch| scratch.durable_writes(args.writes, args.rate, Duration::MAX))
        .map_err(failed)?;
    report.latencies("4 KiB durable write", &durable);
    report.reading("durable write p50", durable.at(0.5).as_nanos() as f64 / 1e3, "us");
    report.reading("durable writes", 1e6 / durable.summary().mean_us, "/s");
    let bandwidth = Scratch::zeroed(&args.dir, args.sequential_bytes)
        .and_then(|scratch| scratch.bandwidth(Duration::MAX))
        .map_err(failed)?;
    report.reading("sequential write", bandwidth.best_write(), "MB/s");
    report.reading("sequential read", bandwidth.best_read(), "MB/s");
    report.reading("sequential write, depth 1", bandwidth.write[0], "MB/s");
    report.reading("sequential write, depth 4", bandwidth.write[1], "MB/s");
    report.reading("sequential read, depth 1", bandwidth.read[0], "MB/s");
    report.reading("sequential read, depth 4", bandwidth.read[1], "MB/s");
    args.result.publish(&report)
}
