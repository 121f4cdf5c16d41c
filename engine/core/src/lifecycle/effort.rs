//! Measures a shard's traffic, and the time that its durable writes take.

use crate::autopilot::slow::Recent;
use crate::id::Instant;

/// The writes that end within so many milliseconds give one sample, so a stall gives only one.
const SAMPLE_MS: u64 = 500;

/// The samples say nothing once no write has been in flight for so many milliseconds.
const IDLE_MS: u64 = 2_000;

/// The bytes that a sound disk writes in a microsecond, at least. That time is no delay.
const BYTES_PER_US: u64 = 50;

/// The bytes of traffic that a request counts as.
const REQUEST_BYTES: u64 = 4_096;

/// The shortest time over which traffic is averaged, in milliseconds.
const TRAFFIC_MS: u64 = 1_500;

/// It costs a few additions for each request and each write.
#[derive(Debug, Default)]
pub(super) struct EffortMeter {
    recent: Recent,
    /// The writes since the last sample: their number, and their delays in microseconds.
    writes: (u64, u64),
    sampled_at: Instant,
    written_at: Instant,
    /// The traffic of requests and writes since the start.
    bytes: u64,
    /// When the traffic was last averaged, its sum then, and the result.
    averaged: (Instant, u64, u64),
}

impl EffortMeter {
    pub(super) fn count_request(&mut self) {
        self.bytes += REQUEST_BYTES;
    }

    /// A write that began at `since` has ended.
    pub(super) fn count_write(&mut self, bytes: u64, since: Instant, now: Instant) {
        let delay_us = now.0.saturating_sub(since.0).saturating_sub(bytes / BYTES_PER_US);
        self.writes = (self.writes.0 + 1, self.writes.1 + delay_us);
        (self.bytes, self.written_at) = (self.bytes + bytes, now);
        if now.ms_since(self.sampled_at) >= SAMPLE_MS {
            let (count, sum_us) = std::mem::take(&mut self.writes);
            self.recent.add(sum_us / count);
            self.sampled_at = now;
        }
    }

    pub(super) fn write_us(&self, is_writing: bool, now: Instant) -> Option<u32> {
        self.recent.median().filter(|_| is_writing || now.ms_since(self.written_at) <= IDLE_MS)
    }

    /// In bytes per second. `read` are the bytes that have been read since the start.
    pub(super) fn traffic(&mut self, read: u64, now: Instant) -> u64 {
        let (sum, ms) = (self.bytes + read, now.ms_since(self.averaged.0));
        if ms >= TRAFFIC_MS {
            self.averaged = (now, sum, sum.saturating_sub(self.averaged.1) / ms * 1_000);
        }
        self.averaged.2
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_lasting_delays_that_no_size_explains_count() {
        // Series of consecutive writes, with their number, bytes and milliseconds; the idle time.
        type Row = (&'static str, &'static [(u64, u64, u64)], u64, Option<u32>);
        let rows: [Row; 7] = [
            ("too few", &[(3, 0, 600)], 0, None),
            ("slow", &[(400, 0, 10), (20, 0, 200)], 0, Some(200_000)),
            ("large", &[(40, 10_000_000, 200)], 0, Some(0)),
            ("one stall", &[(400, 0, 10), (1, 0, 9_000)], 0, Some(10_000)),
            ("a short episode", &[(400, 0, 10), (5, 0, 200)], 0, Some(10_000)),
            ("recovered", &[(40, 0, 200), (300, 0, 10)], 0, Some(10_000)),
            ("idle", &[(40, 0, 200)], 2_500, None),
        ];
        for (name, series, idle_ms, expected) in rows {
            let (mut meter, mut now) = (EffortMeter::default(), Instant(0));
            for &(count, bytes, ms) in series {
                for _ in 0..count {
                    meter.count_write(bytes, now, now.plus_ms(ms));
                    now = now.plus_ms(ms);
                }
            }
            assert_eq!(meter.write_us(false, now.plus_ms(idle_ms)), expected, "{name}");
        }
    }

    #[test]
    fn traffic_sums_up_requests_writes_and_reads() {
        let (mut meter, at) = (EffortMeter::default(), |ms| Instant(0).plus_ms(ms));
        (0..1_000).for_each(|_| meter.count_request());
        meter.count_write(1_904_000, at(0), at(1));
        let rates = [2_000, 2_100, 4_000].map(|ms| meter.traffic(2_000_000, at(ms)));
        assert_eq!(rates, [4_000_000, 4_000_000, 0]);
    }
}
