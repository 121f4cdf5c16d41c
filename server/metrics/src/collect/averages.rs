//! Moving averages of traffic, as Kafka's meters have them. They go on with each scrape, as if the
//! traffic since the one before had been even.

use std::collections::BTreeMap;

use crate::report::Replication;
use crate::traffic::{Counts, Traffic};

/// Kafka's name of a meter, and what it counts.
type Meter = (&'static str, fn(&Counts) -> u64);

const METERS: [Meter; 5] = [
    ("BytesInPerSec", |counts| counts.bytes_in),
    ("BytesOutPerSec", |counts| counts.bytes_out),
    ("MessagesInPerSec", |counts| counts.records_in),
    ("TotalProduceRequestsPerSec", |counts| counts.batches_in + counts.refused_batches),
    ("TotalFetchRequestsPerSec", |counts| counts.reads),
];

/// Of one meter, per second.
#[derive(Clone, Copy, Default)]
pub(crate) struct Average {
    count: u64,
    pub(crate) one_minute: f64,
    pub(crate) fifteen_minutes: f64,
}

impl Average {
    /// After `passed` seconds, in which the meter has reached `count`.
    fn advanced(self, count: u64, passed: f64) -> Average {
        let rate = count.saturating_sub(self.count) as f64 / passed;
        Average {
            count,
            one_minute: moved(self.one_minute, rate, passed / 60.0),
            fifteen_minutes: moved(self.fifteen_minutes, rate, passed / 900.0),
        }
    }
}

/// Of all meters.
#[derive(Default)]
pub(crate) struct Averages {
    seconds: f64,
    /// By topic; the broker's have an empty name.
    all: BTreeMap<String, [Average; METERS.len()]>,
    pub(crate) replication_in: Average,
    pub(crate) replication_out: Average,
}

impl Averages {
    pub(super) fn until(&self, now: &Traffic, replication: &Replication) -> Averages {
        let passed = (now.seconds - self.seconds).max(1e-6);
        let next = |(topic, counts): (&String, &Counts)| {
            let mut averages = self.all.get(topic).copied().unwrap_or_default();
            for (average, (_, count)) in averages.iter_mut().zip(METERS) {
                *average = average.advanced(count(counts), passed);
            }
            (topic.clone(), averages)
        };
        let all = now.topics.iter().chain([(&String::new(), &now.total())]).map(next).collect();
        Averages {
            seconds: now.seconds,
            all,
            replication_in: self.replication_in.advanced(replication.bytes_in, passed),
            replication_out: self.replication_out.advanced(replication.bytes_out, passed),
        }
    }

    /// Each with the name of its meter; none for a topic without traffic.
    pub(crate) fn of(&self, topic: &str) -> impl Iterator<Item = (&'static str, &Average)> {
        METERS.iter().map(|(name, _)| *name).zip(self.all.get(topic).into_iter().flatten())
    }
}

/// An average after so many of its windows at this rate.
pub(super) fn moved(average: f64, rate: f64, windows: f64) -> f64 {
    rate + (average - rate) * (-windows).exp()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_even_rate_is_approached_however_often_is_scraped() {
        for seconds in [&[60][..], &[1, 2, 30, 60]] {
            let averages = seconds.iter().fold(Averages::default(), |before, second| {
                let counts = Counts { bytes_in: 1000 * second, ..Counts::default() };
                let topics = [("t".to_owned(), counts)].into();
                before.until(
                    &Traffic { seconds: *second as f64, topics, ..Traffic::default() },
                    &Replication::default(),
                )
            });
            let (_, bytes_in) = averages.of("t").next().expect("a meter");
            assert_eq!(
                [bytes_in.one_minute, bytes_in.fifteen_minutes].map(f64::round),
                [632.0, 64.0]
            );
        }
    }
}
