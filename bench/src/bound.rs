//! `bound`: the durable bound, which is the most that a broker could acknowledge from this disk
//! with a given number of bytes in flight.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use corelog_measure::disk::Scratch;
use corelog_measure::units;
use serde::Serialize;

use crate::failure::Failure;
use crate::report::ResultArgs;
use crate::results::{BYTES_IN_FLIGHT, DURABLE_BOUND, RAW};

/// The size of the scratch file, unless the bytes in flight need more.
const FILE_BYTES: u64 = 256 << 20;

/// Flags of `bound`.
#[derive(Args, Clone, Debug, Serialize)]
pub(crate) struct BoundArgs {
    /// A directory on the broker's disk
    #[arg(long, default_value = ".")]
    dir: PathBuf,
    /// The load's unacknowledged bytes, as `produce` reports them
    #[arg(long, value_parser = units::bytes)]
    bytes_in_flight: u64,
    /// Replicas that share the disk
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..))]
    replicas: u16,
    /// How long to try each of one, two and four concurrent writes
    #[arg(long, default_value = "1s", value_parser = units::time)]
    seconds: Duration,
    #[command(flatten)]
    result: ResultArgs,
}

/// Measures the disk and reports.
///
/// # Errors
/// A file cannot be written there, or not with O_DIRECT.
pub(crate) fn run(args: &BoundArgs) -> Result<(), Failure> {
    let mut report = args.result.report(RAW, args);
    let file_bytes = FILE_BYTES.max(args.bytes_in_flight.saturating_mul(2));
    let throughput = Scratch::zeroed(&args.dir, file_bytes)
        .and_then(|scratch| scratch.durable_throughput(args.bytes_in_flight, args.seconds))
        .map_err(|source| Failure::File { path: args.dir.clone(), source })?;
    report.reading(DURABLE_BOUND, throughput / f64::from(args.replicas), "MB/s");
    report.reading(BYTES_IN_FLIGHT, args.bytes_in_flight as f64, "");
    args.result.publish(&report)
}
