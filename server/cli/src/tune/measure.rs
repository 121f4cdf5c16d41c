//! Measures a data directory's disk for about three seconds, in a file without a name.

use std::fmt;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::time::Duration;

use corelog_measure::disk::Scratch;
use serde::Serialize;

use crate::deployment::DataDirectory;
use crate::failure::Failure;
use crate::progress;

const MAX_FILE_BYTES: u64 = 256 << 20;
const MIN_FILE_BYTES: u64 = 1 << 20;
/// The file takes at most one in this many of the free bytes.
const FREE_SHARE: u64 = 16;
const DURABLE_WRITES: u64 = 2000;
const DURABLE_TIME: Duration = Duration::from_secs(1);
const PASS_TIME: Duration = Duration::from_millis(500);

#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct Measurement {
    /// Decisions use this one: on a busy host the median is mostly the wait for a core.
    pub(super) durable_write_p5_us: u64,
    pub(super) durable_write_p50_us: u64,
    pub(super) durable_write_p99_us: u64,
    pub(super) write_mb_per_second: u64,
    pub(super) read_mb_per_second: u64,
}

pub(super) fn directory(directory: &DataDirectory) -> Result<Measurement, Failure> {
    let path = directory.nearest_existing();
    progress::set(format_args!("measuring the disk of {}", directory.path.display()));
    measure(path).map_err(|error| {
        Failure::Declined(format!(
            "the disk of {} cannot be measured: {error}; `corelog doctor` checks the directory, \
             and --no-measure skips this step",
            directory.path.display()
        ))
    })
}

fn measure(path: &Path) -> io::Result<Measurement> {
    let space = rustix::fs::statvfs(path)?;
    let bytes = (space.f_bavail.saturating_mul(space.f_frsize) / FREE_SHARE).min(MAX_FILE_BYTES);
    if bytes < MIN_FILE_BYTES {
        return Err(ErrorKind::StorageFull.into());
    }
    let scratch = Scratch::zeroed(path, bytes / MIN_FILE_BYTES * MIN_FILE_BYTES)?;
    let durable = scratch.durable_writes(DURABLE_WRITES, None, DURABLE_TIME)?;
    let bandwidth = scratch.bandwidth(PASS_TIME)?;
    Ok(Measurement {
        durable_write_p5_us: durable.at_us(0.05).ceil() as u64,
        durable_write_p50_us: durable.at_us(0.5).ceil() as u64,
        durable_write_p99_us: durable.at_us(0.99).ceil() as u64,
        write_mb_per_second: bandwidth.best_write().ceil() as u64,
        read_mb_per_second: bandwidth.best_read().ceil() as u64,
    })
}

impl fmt::Display for Measurement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "a durable 4 KiB write takes {} us (p5 {}, p99 {}); the disk writes {} MB/s and reads \
             {} MB/s",
            self.durable_write_p50_us,
            self.durable_write_p5_us,
            self.durable_write_p99_us,
            self.write_mb_per_second,
            self.read_mb_per_second
        )
    }
}
