//! One measurement of the traffic by shard, topic and partition, ranked once for all who ask.

use std::cmp::Reverse;
use std::sync::Arc;

use corelog_wire::messages::activity::{
    ActivityCounts, ActivityQuery, ActivityRates, PartitionActivity, ShardActivity, TopicActivity,
};
use corelog_wire::text::Str;

use super::{listed_topics, signed};
use crate::traffic::{Counts, PartitionCounts, ShardTraffic, Traffic};

/// Partitions that a response lists for each shard, and for all shards together. The same limits
/// apply to pinned topics.
const PER_SHARD: usize = 16;
const PER_BROKER: usize = 1_024;

type IsVisible<'a> = &'a dyn Fn(&str) -> bool;

/// The traffic of a few seconds. The default stands for a measurement that has failed.
#[derive(Debug, Default)]
pub struct Measured {
    seconds: f64,
    shards: Vec<Shard>,
    /// Those with traffic, the busiest first.
    topics: Vec<(String, Counts)>,
}

#[derive(Debug)]
struct Shard {
    totals: ShardTraffic,
    /// Those with traffic, the busiest first.
    partitions: Vec<(Arc<str>, u32, PartitionCounts)>,
}

impl Measured {
    pub(crate) fn of(traffic: Traffic) -> Measured {
        let active = traffic.topics.into_iter().filter(|(_, counts)| *counts != Counts::default());
        let mut topics: Vec<_> = active.collect();
        topics.sort_by_key(|(_, counts)| Reverse((counts.bytes(), counts.requests)));
        let shards = traffic.shards.into_iter().map(Shard::of).collect();
        Measured { seconds: traffic.seconds, shards, topics }
    }

    pub(super) fn report(
        &self,
        query: &ActivityQuery,
        is_visible: IsVisible<'_>,
    ) -> Option<ActivityRates> {
        let most = PER_BROKER.checked_div(self.shards.len())?.min(PER_SHARD);
        // A query for a hidden topic finds nothing, as if the topic did not exist.
        let only = query.topic.as_deref().map(|only| (only, is_visible(only)));
        let is_wanted = |topic: &str| only.is_none_or(|only| only == (topic, true));
        let shards = self.shards.iter().map(|shard| shard.report(most, &is_wanted, is_visible));
        let topics = self.topics.iter().filter(|(name, _)| is_wanted(name) && is_visible(name));
        let topics = topics.take(listed_topics(query)).map(|(name, counts)| TopicActivity {
            name: name.as_str().into(),
            counts: encoded(counts),
        });
        Some(ActivityRates {
            duration_us: (self.seconds * 1e6) as i64,
            shards: shards.collect(),
            topics: topics.collect(),
        })
    }
}

impl Shard {
    fn of(mut totals: ShardTraffic) -> Shard {
        let mut partitions = Vec::new();
        for (topic, all) in std::mem::take(&mut totals.owned) {
            let topic = Arc::<str>::from(topic);
            let active = all.into_iter().filter(|(_, counts)| counts.operations > 0);
            partitions.extend(active.map(|(index, counts)| (topic.clone(), index, counts)));
        }
        partitions.sort_by(|(.., one), (.., other)| other.work().total_cmp(&one.work()));
        Shard { totals, partitions }
    }

    fn report(
        &self,
        most: usize,
        is_wanted: IsVisible<'_>,
        is_visible: IsVisible<'_>,
    ) -> ShardActivity {
        let (mut hottest, mut unlisted) = (Vec::new(), PartitionActivity::default());
        for (topic, index, counts) in &self.partitions {
            if hottest.len() < most && is_wanted(topic) {
                let mut listed = PartitionActivity::default();
                if is_visible(topic) {
                    (listed.topic, listed.partition) = (Str::from(&**topic), index.cast_signed());
                }
                add(&mut listed, counts);
                hottest.push(listed);
            } else {
                add(&mut unlisted, counts);
            }
        }
        let name = |topic: &String| Str::from(if is_visible(topic) { topic.as_str() } else { "" });
        let totals = &self.totals;
        ShardActivity {
            core: totals.core.map_or(-1, i32::from),
            directory: totals.directory.into(),
            load_us: (totals.load_seconds() * 1e6) as i64,
            connections: signed(totals.connections),
            partitions: signed(totals.partitions),
            counts: encoded(&totals.counts),
            pinned_topics: totals.pinned_topics.iter().take(most).map(name).collect(),
            hottest,
            unlisted,
        }
    }
}

fn add(sum: &mut PartitionActivity, counts: &PartitionCounts) {
    sum.operations = sum.operations.saturating_add(signed(counts.operations));
    sum.bytes_in = sum.bytes_in.saturating_add(signed(counts.bytes_in));
    sum.bytes_out = sum.bytes_out.saturating_add(signed(counts.bytes_out));
}

fn encoded(counts: &Counts) -> ActivityCounts {
    ActivityCounts {
        requests: signed(counts.requests),
        bytes_in: signed(counts.bytes_in),
        bytes_out: signed(counts.bytes_out),
        records_in: signed(counts.records_in),
        batches_in: signed(counts.batches_in),
        refused_batches: signed(counts.refused_batches),
        failed_reads: signed(counts.failed_reads),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One shard. `secret` is the busiest topic, `wide` has 100 partitions, and `idle` no traffic.
    fn measured() -> Measured {
        let partition = |operations| PartitionCounts { operations, ..PartitionCounts::default() };
        let owned = [
            ("secret".to_owned(), [(7, partition(900))].into()),
            ("wide".to_owned(), (0..100).map(|index| (index, partition(2))).collect()),
            ("idle".to_owned(), [(0, partition(0))].into()),
        ];
        let topic = |(name, bytes_in): (&str, u64)| {
            (name.to_owned(), Counts { bytes_in, ..Counts::default() })
        };
        let pinned_topics = vec!["secret".to_owned()];
        let shard = ShardTraffic { owned: owned.into(), pinned_topics, ..ShardTraffic::default() };
        let topics = [("secret", 9), ("wide", 5), ("idle", 0)].map(topic).into();
        Measured::of(Traffic { seconds: 1.0, shards: vec![shard], topics, ..Traffic::default() })
    }

    #[test]
    fn a_report_is_bounded_and_names_only_visible_topics() {
        // The query's topic and limit, the hidden topic; the topics and the hottest partition.
        for (only, max_topics, hidden, topics, first) in [
            (None, 9, "", "secret,wide", Some(("secret", 7))),
            (None, 1, "", "secret", Some(("secret", 7))),
            (None, -1, "", "", Some(("secret", 7))),
            (None, 1, "secret", "wide", Some(("", -1))),
            (Some("wide"), 9, "", "wide", Some(("wide", 0))),
            (Some("secret"), 9, "secret", "", None),
        ] {
            let topic = only.map(|name: &str| Str::from(name));
            let query = ActivityQuery { topic, max_topics, ..ActivityQuery::default() };
            let rates = measured().report(&query, &|name: &str| name != hidden).expect("rates");
            let names: Vec<&str> = rates.topics.iter().map(|topic| &*topic.name).collect();
            assert_eq!(names.join(","), topics);
            let ShardActivity { hottest, unlisted, .. } = &rates.shards[0];
            assert_eq!(hottest.first().map(|one| (&*one.topic, one.partition)), first);
            assert!(hottest.len() <= PER_SHARD);
            let all = hottest.iter().chain([unlisted]).map(|one| one.operations);
            assert_eq!(all.sum::<i64>(), 1_100);
            assert!(hidden.is_empty() || !format!("{rates:?}").contains(hidden));
        }
    }

    #[test]
    fn a_failed_measurement_has_no_rates() {
        assert_eq!(Measured::default().report(&ActivityQuery::default(), &|_: &str| true), None);
    }
}
