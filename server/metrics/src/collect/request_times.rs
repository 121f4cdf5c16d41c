//! How long requests have taken lately, as Kafka's `RequestMetrics` tell it: of each bucket of a
//! histogram a moving average over a minute.

use std::collections::BTreeMap;

use corelog_wire::api::ApiKey;

use super::averages::moved;
use crate::histogram::{BOUNDS_US, Histogram};
use crate::monitor::Totals;

/// Requests a second that count as none: what is left of one after five minutes.
const FORGOTTEN: f64 = 1e-4;

/// Durations of late.
#[derive(Clone, Copy, Default)]
struct Recent {
    /// All there were.
    counted: Histogram,
    /// Per second, by bucket.
    rates: [f64; BOUNDS_US.len() + 1],
    /// Microseconds per second.
    sum: f64,
}

impl Recent {
    fn until(mut self, now: Histogram, seconds: f64) -> Recent {
        let next = |average, count: u64, before| {
            moved(average, count.saturating_sub(before) as f64 / seconds, seconds / 60.0)
        };
        for (at, rate) in self.rates.iter_mut().enumerate() {
            *rate = next(*rate, now.buckets[at], self.counted.buckets[at]);
            *rate = if *rate < FORGOTTEN { 0.0 } else { *rate };
        }
        Recent { counted: now, sum: next(self.sum, now.sum_us, self.counted.sum_us), ..self }
    }

    fn rate(&self) -> f64 {
        self.rates.iter().sum()
    }
}

/// Durations of some requests, among others that took no time.
#[derive(Clone, Copy)]
pub(crate) struct Times<'a> {
    some: &'a Recent,
    /// Of all of them, per second.
    rate: f64,
}

impl Times<'_> {
    pub(crate) fn mean_ms(self) -> f64 {
        if self.some.rate() > 0.0 { self.some.sum / self.rate / 1e3 } else { 0.0 }
    }

    /// What this share of them is within, if they are spread evenly over their buckets. The last
    /// bucket counts as its lower bound.
    pub(crate) fn quantile_ms(self, share: f64) -> f64 {
        let bound = |at: usize| BOUNDS_US[at.min(BOUNDS_US.len() - 1)] as f64 / 1e3;
        let mut beyond = self.rate * (1.0 - share);
        for (at, rate) in self.some.rates.into_iter().enumerate().rev() {
            if rate > beyond {
                let lower = at.checked_sub(1).map_or(0.0, bound);
                return bound(at) - (bound(at) - lower) * beyond / rate;
            }
            beyond -= rate;
        }
        0.0
    }
}

/// Of the requests of one API.
#[derive(Clone, Copy, Default)]
pub(crate) struct ApiTimes {
    total: Recent,
    /// Of those that have waited.
    queue: Recent,
}

impl ApiTimes {
    /// Requests per second.
    pub(crate) fn rate(&self) -> f64 {
        self.total.rate()
    }

    /// Each under Kafka's name.
    pub(crate) fn times(&self) -> [(&'static str, Times<'_>); 2] {
        // A wait is counted before its request is.
        let times = |some| Times { some, rate: self.rate().max(Recent::rate(some)) };
        [("TotalTimeMs", times(&self.total)), ("RequestQueueTimeMs", times(&self.queue))]
    }
}

/// Of all APIs that were used.
#[derive(Clone, Default)]
pub(crate) struct RequestTimes {
    seconds: f64,
    apis: BTreeMap<ApiKey, ApiTimes>,
}

impl RequestTimes {
    /// Goes on to so many seconds after the start, when the shards have counted this.
    pub(super) fn advance<'a>(&mut self, seconds: f64, shards: impl Iterator<Item = &'a Totals>) {
        let passed = (seconds - std::mem::replace(&mut self.seconds, seconds)).max(1e-6);
        let mut sums: BTreeMap<ApiKey, [Histogram; 2]> = BTreeMap::new();
        for shard in shards {
            for (kind, all) in [&shard.durations, &shard.queue_times].into_iter().enumerate() {
                for (api, histogram) in all {
                    sums.entry(*api).or_default()[kind].combine(histogram, u64::saturating_add);
                }
            }
        }
        for (api, [total, queue]) in sums {
            let times = self.apis.entry(api).or_default();
            times.total = times.total.until(total, passed);
            times.queue = times.queue.until(queue, passed);
        }
    }

    /// Each under the names that Kafka has for its requests. All who fetch are consumers.
    pub(crate) fn all(&self) -> impl Iterator<Item = (&'static str, ApiTimes)> {
        let consumers = self.apis.get(&ApiKey::Fetch).copied().unwrap_or_default();
        let fetches = [("FetchConsumer", consumers), ("FetchFollower", ApiTimes::default())];
        self.apis.iter().map(|(api, times)| (api.name(), *times)).chain(fetches)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Mean, median and maximum, in total and in the queue.
    fn told(times: &RequestTimes) -> [[f64; 3]; 2] {
        let (_, produce) = times.all().next().expect("an API");
        let all = |times: Times| [times.mean_ms(), times.quantile_ms(0.5), times.quantile_ms(1.0)];
        produce.times().map(|(_, times)| all(times).map(|ms| (ms * 100.0).round() / 100.0))
    }

    #[test]
    fn those_that_did_not_wait_count_and_old_ones_are_forgotten() {
        let (mut shard, mut times) = (Totals::default(), RequestTimes::default());
        for us in [600, 700, 700, 8_000] {
            shard.durations.entry(ApiKey::Produce).or_default().record(us);
        }
        shard.queue_times.entry(ApiKey::Produce).or_default().record(4_000);
        for (second, expected) in [
            (10.0, [[2.5, 0.83, 10.0], [1.0, 0.0, 5.0]]),
            (100.0, [[2.5, 0.83, 10.0], [1.0, 0.0, 5.0]]),
            (600.0, [[0.0; 3]; 2]),
        ] {
            times.advance(second, [&shard, &shard].into_iter());
            assert_eq!(told(&times), expected, "after {second} s");
        }
    }
}
