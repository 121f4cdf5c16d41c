//! The rates of topics, summed over the brokers.

use std::collections::BTreeMap;

use corelog_metrics::traffic::Counts;
use corelog_wire::messages::activity::{ActivityCounts, ActivityQuery};

use super::ask::{self, Answer, known};
use crate::client::Cluster;
use crate::rates::{Order, Rates, ranked};

/// Each broker has measured for another time, so its counts are scaled to so many seconds.
const WINDOW: f64 = 1_000.0;

/// What clients do with each topic now.
#[derive(Debug, Default)]
pub(crate) struct TopicRates {
    /// `None` if no broker has reported rates.
    counts: Option<BTreeMap<String, Counts>>,
    /// Whether every broker has.
    pub(crate) is_complete: bool,
}

/// Asks all brokers. A broker that is not measuring yet begins to, which may take a second; without
/// `waits` it reports no rates this time. A failure leaves the rates unknown.
pub(crate) fn topic_rates(cluster: &mut Cluster, waits: bool) -> TopicRates {
    let query = ActivityQuery {
        since_ms: i64::MAX,
        include_rates: true,
        awaits_rates: waits,
        max_topics: i32::MAX,
        topic: None,
    };
    let answers = cluster.any().ok().and_then(|node| ask::all(node, &query).ok());
    answers.map(|answers| TopicRates::sum(&answers)).unwrap_or_default()
}

/// The counts of the protocol, multiplied. Errors stay numbers of events.
pub(super) fn decoded(counts: &ActivityCounts, factor: f64) -> Counts {
    let scaled = |count: i64| (count as f64 * factor) as u64;
    Counts {
        requests: scaled(counts.requests),
        bytes_in: scaled(counts.bytes_in),
        bytes_out: scaled(counts.bytes_out),
        records_in: scaled(counts.records_in),
        batches_in: scaled(counts.batches_in),
        refused_batches: known(counts.refused_batches).unwrap_or(0),
        failed_reads: known(counts.failed_reads).unwrap_or(0),
        ..Counts::default()
    }
}

impl TopicRates {
    pub(super) fn sum(answers: &[Answer]) -> TopicRates {
        let mut counts: Option<BTreeMap<String, Counts>> = None;
        for rates in answers.iter().filter_map(Answer::rates) {
            let (sums, factor) = (counts.get_or_insert_default(), WINDOW * 1e6);
            for topic in &rates.topics {
                let more = decoded(&topic.counts, factor / rates.duration_us as f64);
                sums.entry(topic.name.to_string()).or_default().add(&more);
            }
        }
        TopicRates { counts, is_complete: answers.iter().all(|one| one.rates().is_some()) }
    }

    /// `None` if no broker has reported rates; zeros for an idle topic.
    pub(crate) fn of(&self, topic: &str) -> Option<Rates> {
        let counts = self.counts.as_ref()?.get(topic).copied().unwrap_or_default();
        Some(Rates::new(topic, &counts, WINDOW))
    }

    /// The busiest first; `None` if no broker has reported rates.
    pub(super) fn busiest(&self, most: usize) -> Option<Vec<Rates>> {
        self.counts.as_ref().map(|counts| ranked(counts, WINDOW, Order::Bytes, most))
    }
}

#[cfg(test)]
mod tests {
    use corelog_wire::messages::activity::{ActivityRates, BrokerActivity, TopicActivity};

    use super::*;

    fn answer(seconds: i64, bytes_in: i64) -> Answer {
        let counts = ActivityCounts { bytes_in, ..ActivityCounts::default() };
        let topics = vec![TopicActivity { name: "t".into(), counts }];
        let rates =
            Some(ActivityRates { duration_us: seconds * 1_000_000, shards: vec![], topics });
        Answer { id: 1, activity: Ok(BrokerActivity { rates, ..BrokerActivity::default() }) }
    }

    #[test]
    fn rates_of_different_windows_add_up() {
        let down = || Answer { id: 2, activity: Err(String::new()) };
        for (answers, expected, is_complete) in [
            (vec![answer(1, 100), answer(5, 100)], Some(120.0), true),
            (vec![answer(5, 1), down(), answer(0, 9)], Some(0.2), false),
            (vec![down()], None, false),
        ] {
            let rates = TopicRates::sum(&answers);
            let of = |topic: &str| rates.of(topic).map(|rates| rates.bytes_in_per_second);
            assert_eq!((of("t"), of("idle")), (expected, expected.map(|_| 0.0)));
            assert_eq!(rates.is_complete, is_complete);
        }
    }
}
