//! A broker's samples, as columns for programs and as a summary for people.

use corelog_wire::messages::activity::ActivitySample;
use serde::Serialize;

use super::ask::known;
use crate::cluster::size;
use crate::output::{at_least, duration};

/// The headings of [`History::cells`].
pub(super) const HEAD: [&str; 10] = [
    "history",
    "in/s",
    "peak in/s",
    "out/s",
    "records in/s",
    "produce p99",
    "lag",
    "lag time",
    "size",
    "free",
];

/// Columns of the same length, the oldest sample first. Null stands for unknown, and for the
/// latency of a sample without a produce request.
#[derive(Debug, Default, Serialize)]
pub(super) struct History {
    time_ms: Vec<i64>,
    bytes_in_per_second: Vec<u64>,
    bytes_out_per_second: Vec<u64>,
    records_in_per_second: Vec<f64>,
    produce_p50_ms: Vec<Option<f64>>,
    produce_p99_ms: Vec<Option<f64>>,
    lag_records: Vec<Option<u64>>,
    lag_seconds: Vec<Option<f64>>,
    /// Whether those two are lower bounds.
    lag_records_partial: Vec<bool>,
    lag_seconds_partial: Vec<bool>,
    log_bytes: Vec<Option<u64>>,
    disk_free_bytes: Vec<Option<u64>>,
    disk_total_bytes: Vec<Option<u64>>,
}

/// A thousandth of a count of the protocol.
pub(super) fn thousandth(count: i64) -> Option<f64> {
    known(count).map(|count| count as f64 / 1e3)
}

impl History {
    pub(super) fn new(samples: &[ActivitySample]) -> History {
        let mut all = History::default();
        for sample in samples {
            let rate = |count: i64| count as f64 * 1e3 / sample.duration_ms.max(1) as f64;
            all.time_ms.push(sample.time_ms);
            all.bytes_in_per_second.push(rate(sample.bytes_in).round() as u64);
            all.bytes_out_per_second.push(rate(sample.bytes_out).round() as u64);
            all.records_in_per_second.push((rate(sample.records_in) * 100.0).round() / 100.0);
            all.produce_p50_ms.push(thousandth(sample.produce_p50_us));
            all.produce_p99_ms.push(thousandth(sample.produce_p99_us));
            all.lag_records.push(known(sample.lag_records));
            all.lag_seconds.push(thousandth(sample.lag_ms));
            all.lag_records_partial.push(sample.is_lag_partial);
            all.lag_seconds_partial.push(sample.is_age_partial);
            all.log_bytes.push(known(sample.log_bytes));
            all.disk_free_bytes.push(known(sample.disk_free_bytes));
            all.disk_total_bytes.push(known(sample.disk_total_bytes));
        }
        all
    }

    /// The time that the samples span, the peak of the input, and the last sample.
    pub(super) fn cells(&self) -> Option<[String; 10]> {
        let last = self.time_ms.len().checked_sub(1)?;
        let or_dash = |text: Option<String>| text.unwrap_or_else(|| "-".to_owned());
        let age = self.lag_seconds[last].map(|seconds| duration((seconds * 1e3) as i64));
        Some([
            duration(self.time_ms[last].saturating_sub(self.time_ms[0])),
            size(self.bytes_in_per_second[last]),
            size(self.bytes_in_per_second.iter().copied().max()?),
            size(self.bytes_out_per_second[last]),
            format!("{:.1}", self.records_in_per_second[last]),
            or_dash(self.produce_p99_ms[last].map(|ms| format!("{ms:.1} ms"))),
            at_least(self.lag_records[last], self.lag_records_partial[last]),
            at_least(age, self.lag_seconds_partial[last]),
            or_dash(self.log_bytes[last].map(size)),
            or_dash(self.disk_free_bytes[last].map(size)),
        ])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_become_rates_and_unknown_values_dashes() {
        let sample = |time_ms, duration_ms, bytes_in| ActivitySample {
            time_ms,
            duration_ms,
            bytes_in,
            records_in: 1,
            lag_records: 0,
            ..ActivitySample::default()
        };
        let history = History::new(&[sample(5_000, 5_000, 500), sample(15_000, 10_000, 500)]);
        let expected = ["10 s", "50 B", "100 B", "0 B", "0.1", "-", "0", "-", "-", "-"];
        assert_eq!(history.cells(), Some(expected.map(str::to_owned)));
        assert_eq!(History::new(&[]).cells(), None);
    }
}
