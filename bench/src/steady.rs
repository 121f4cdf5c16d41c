//! When a broker is as fast as it gets: a JVM compiles for a minute or so what it runs, and a
//! measurement before that says little of the broker. Nor does one while it fills the machine's
//! memory: that goes at an even rate, which may be half of what comes after.

use std::fs;
use std::time::{Duration, Instant};

use corelog_measure::report::Report;

/// Two windows in a row that differ by less than this are stable.
const STABLE: f64 = 0.05;
/// A window that takes so many bytes of the machine's free memory is not.
const FILLING: u64 = 256 << 20;
/// It is not taken for stable earlier.
const LEAST: Duration = Duration::from_secs(60);
/// It is measured then as it is.
const MOST: Duration = Duration::from_secs(150);

/// Nor are more bytes sent to it: the disk has to take what is measured, too.
const MOST_BYTES: u64 = 25_000_000_000;

/// Why warming has ended.
#[derive(Debug, PartialEq, Eq)]
enum End {
    Steady,
    /// Time or bytes have run out: the broker may be faster than it is measured.
    Bound,
}

/// A broker being warmed, window by window.
pub(crate) struct Warming {
    begun: Instant,
    bytes: u64,
    /// What it did per second in the last window.
    rate: f64,
    /// Bytes of memory that nobody used after it.
    free: u64,
}

impl Warming {
    pub(crate) fn begin() -> Warming {
        Warming { begun: Instant::now(), bytes: 0, rate: 0.0, free: free_memory() }
    }

    /// Whether it is warm after one more window, in which it did so much per second and took so
    /// many bytes. Then the report is told how long it took, and what ended it.
    pub(crate) fn is_over(&mut self, rate: f64, bytes: u64, report: &mut Report) -> bool {
        let before = std::mem::replace(&mut self.rate, rate);
        let taken = std::mem::replace(&mut self.free, free_memory()).saturating_sub(self.free);
        self.bytes += bytes;
        let elapsed = self.begun.elapsed();
        let Some(end) = end(elapsed, self.bytes, is_stable(before, rate, taken)) else {
            return false;
        };
        report.reading("warmed for", elapsed.as_secs_f64(), "s");
        report.reading("steady", f64::from(end == End::Steady), "of 1");
        true
    }
}

/// Bytes that hold nothing, not even the page cache; none where the kernel does not tell.
fn free_memory() -> u64 {
    let facts = fs::read_to_string("/proc/meminfo").unwrap_or_default();
    let line = facts.lines().find_map(|line| line.strip_prefix("MemFree:")?.strip_suffix("kB"));
    line.and_then(|kib| kib.trim().parse::<u64>().ok()).unwrap_or(0) << 10
}

fn is_stable(before: f64, rate: f64, memory_taken: u64) -> bool {
    (rate - before).abs() < before * STABLE && memory_taken < FILLING
}

fn end(elapsed: Duration, bytes: u64, is_stable: bool) -> Option<End> {
    if elapsed >= LEAST && is_stable {
        return Some(End::Steady);
    }
    (elapsed >= MOST || bytes >= MOST_BYTES).then_some(End::Bound)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stable_is_what_changes_little_and_not_at_once() {
        for (seconds, bytes, before, rate, taken, expected) in [
            (50, 0, 100.0, 100.0, 0, None),
            (60, 0, 0.0, 0.0, 0, None),
            (60, 0, 100.0, 104.0, 0, Some(End::Steady)),
            (60, 0, 100.0, 96.0, 0, Some(End::Steady)),
            (60, 0, 100.0, 106.0, 0, None),
            (60, 0, 100.0, 100.0, FILLING, None),
            (150, 0, 100.0, 200.0, FILLING, Some(End::Bound)),
            (150, MOST_BYTES, 100.0, 100.0, 0, Some(End::Steady)),
            (10, MOST_BYTES, 100.0, 100.0, 0, Some(End::Bound)),
        ] {
            let told = end(Duration::from_secs(seconds), bytes, is_stable(before, rate, taken));
            assert_eq!(told, expected, "{before} and {rate} after {seconds} s");
        }
    }
}
