//! When a broker is as fast as it gets: a JVM compiles for a minute or so what it runs, and a
//! measurement before that says little of the broker. Nor does one while it fills the machine's
//! memory: that goes at an even rate, which may be half of what comes after.

use std::fs;
use std::time::{Duration, Instant};

/// Two windows in a row that differ by less than this are stable.
const STABLE: f64 = 0.05;
/// A window that takes so many bytes of the machine's free memory is not.
const FILLING: u64 = 256 << 20;
/// It is not taken for stable earlier.
const LEAST: Duration = Duration::from_secs(30);
/// It is measured then as it is.
const MOST: Duration = Duration::from_secs(150);

/// Nor are more bytes sent to it: the disk has to take what is measured, too.
const MOST_BYTES: u64 = 25_000_000_000;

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
    /// many bytes.
    pub(crate) fn is_over(&mut self, rate: f64, bytes: u64) -> bool {
        let before = std::mem::replace(&mut self.rate, rate);
        let taken = std::mem::replace(&mut self.free, free_memory()).saturating_sub(self.free);
        self.bytes += bytes;
        self.bytes >= MOST_BYTES || is_over(self.begun.elapsed(), before, rate, taken)
    }
}

/// Bytes that hold nothing, not even the page cache; none where the kernel does not tell.
fn free_memory() -> u64 {
    let facts = fs::read_to_string("/proc/meminfo").unwrap_or_default();
    let line = facts.lines().find_map(|line| line.strip_prefix("MemFree:")?.strip_suffix("kB"));
    line.and_then(|kib| kib.trim().parse::<u64>().ok()).unwrap_or(0) << 10
}

fn is_over(elapsed: Duration, before: f64, rate: f64, memory_taken: u64) -> bool {
    let is_stable = (rate - before).abs() < before * STABLE && memory_taken < FILLING;
    elapsed >= MOST || (elapsed >= LEAST && is_stable)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stable_is_what_changes_little_and_not_at_once() {
        for (seconds, before, rate, taken, expected) in [
            (10, 100.0, 100.0, 0, false),
            (30, 0.0, 0.0, 0, false),
            (30, 100.0, 104.0, 0, true),
            (30, 100.0, 96.0, 0, true),
            (30, 100.0, 106.0, 0, false),
            (30, 100.0, 100.0, FILLING, false),
            (150, 100.0, 200.0, FILLING, true),
        ] {
            let told = is_over(Duration::from_secs(seconds), before, rate, taken);
            assert_eq!(told, expected, "{before} and {rate} after {seconds} s");
        }
    }
}
