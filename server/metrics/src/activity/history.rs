//! The samples of the last hour.

use std::collections::VecDeque;

use corelog_wire::messages::activity::ActivitySample;

/// The time between two samples.
pub(crate) const PERIOD_MS: i64 = 5_000;

/// How long a sample is kept.
const KEPT_MS: i64 = 3_600_000;

/// Samples whose times are increasing multiples of the period, so those of brokers can be summed.
#[derive(Debug, Default)]
pub(super) struct History(VecDeque<ActivitySample>);

impl History {
    /// Rounds the sample's time. If the clock was set back, the samples from then on are dropped.
    pub(super) fn push(&mut self, sample: ActivitySample) {
        let time_ms = (sample.time_ms + PERIOD_MS / 2).div_euclid(PERIOD_MS) * PERIOD_MS;
        self.0.truncate(self.0.partition_point(|kept| kept.time_ms < time_ms));
        self.0.drain(..self.first_after(time_ms - KEPT_MS));
        self.0.push_back(ActivitySample { time_ms, ..sample });
        assert!(self.0.len() as i64 <= KEPT_MS / PERIOD_MS, "{} samples", self.0.len());
    }

    /// The samples after this time, the oldest first.
    pub(super) fn since(&self, time_ms: i64) -> Vec<ActivitySample> {
        self.0.range(self.first_after(time_ms)..).cloned().collect()
    }

    fn first_after(&self, time_ms: i64) -> usize {
        self.0.partition_point(|sample| sample.time_ms <= time_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn times(pushed: impl IntoIterator<Item = i64>, since: i64) -> Vec<i64> {
        let mut history = History::default();
        for time_ms in pushed {
            history.push(ActivitySample { time_ms, ..ActivitySample::default() });
        }
        history.since(since).iter().map(|sample| sample.time_ms).collect()
    }

    #[test]
    fn times_are_rounded_and_increase_whatever_the_clock_does() {
        let rows: [(&[i64], i64, &[i64]); 7] = [
            (&[], 0, &[]),
            (&[4_990, 10_020, 21_000], 0, &[5_000, 10_000, 20_000]),
            (&[5_000, 10_000, 15_000], 10_000, &[15_000]),
            (&[5_000], i64::MAX, &[]),
            (&[5_000, 5_100], i64::MIN, &[5_000]),
            (&[5_000, 10_000, 15_000, 9_000], 0, &[5_000, 10_000]),
            (&[5_000, 10_000, KEPT_MS + 5_000], 0, &[10_000, KEPT_MS + 5_000]),
        ];
        for (pushed, since, expected) in rows {
            assert_eq!(times(pushed.iter().copied(), since), expected, "{pushed:?}");
        }
    }

    #[test]
    fn an_hour_is_kept() {
        let kept = times((0..=2 * KEPT_MS).step_by(1_000), 0);
        assert_eq!((kept.len(), kept[0]), (720, KEPT_MS + PERIOD_MS));
    }
}
