//! Durations, counted in fixed buckets, so that those of shards and of moments can be combined.

use serde::{Deserialize, Serialize};

/// The upper bounds of the buckets in microseconds. One more bucket has what is longer.
pub(crate) const BOUNDS_US: [u64; 16] = [
    100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000,
    1_000_000, 2_500_000, 10_000_000, 60_000_000,
];

/// How long things took.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Histogram {
    /// Each duration is in one of them.
    pub buckets: [u64; BOUNDS_US.len() + 1],
    pub sum_us: u64,
}

impl Histogram {
    pub fn record(&mut self, us: u64) {
        self.buckets[BOUNDS_US.partition_point(|bound| *bound < us)] += 1;
        self.sum_us = self.sum_us.saturating_add(us);
    }

    pub fn count(&self) -> u64 {
        self.buckets.iter().sum()
    }

    /// Adds or subtracts another one, number by number.
    pub fn combine(&mut self, other: &Histogram, with: fn(u64, u64) -> u64) {
        for (own, other) in self.buckets.iter_mut().zip(other.buckets) {
            *own = with(*own, other);
        }
        self.sum_us = with(self.sum_us, other.sum_us);
    }

    /// The least bound that so many percent of the durations are within, if there is one.
    pub fn percentile_us(&self, percent: u64) -> Option<u64> {
        let mut left = (self.count() * percent).div_ceil(100).max(1);
        BOUNDS_US.into_iter().zip(self.buckets).find_map(|(bound, count)| {
            left = left.saturating_sub(count);
            (left == 0).then_some(bound)
        })
    }

    /// The percentile if the durations of each bucket are spread evenly; at most the last bound.
    pub fn estimate_us(&self, percent: u64) -> Option<u64> {
        let (mut left, mut lower) = (self.count() as f64 * percent as f64 / 100.0, 0);
        for (bound, count) in BOUNDS_US.into_iter().zip(self.buckets) {
            if count > 0 && left <= count as f64 {
                return Some(lower + ((bound - lower) as f64 * left / count as f64) as u64);
            }
            (left, lower) = (left - count as f64, bound);
        }
        (self.count() > 0).then_some(lower)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bound_belongs_to_its_bucket() {
        let mut histogram = Histogram::default();
        assert_eq!(histogram.percentile_us(50), None);
        [0, 100, 101, u64::MAX].into_iter().for_each(|us| histogram.record(us));
        let found = [50, 75, 99].map(|percent| histogram.percentile_us(percent));
        assert_eq!(found, [Some(100), Some(250), None]);
    }

    #[test]
    fn an_estimate_lies_within_its_bucket() {
        let mut histogram = Histogram::default();
        assert_eq!(histogram.estimate_us(50), None);
        [600, 700, 2_000, u64::MAX].into_iter().for_each(|us| histogram.record(us));
        let found = [25, 50, 75, 99].map(|percent| histogram.estimate_us(percent));
        assert_eq!(found, [750, 1_000, 2_500, 60_000_000].map(Some));
    }
}
