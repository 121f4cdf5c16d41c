//! A broker's shards with their hottest partitions, in the terms of `corelog top`.

use corelog_metrics::traffic::{PartitionCounts, ShardTraffic, Traffic};
use corelog_wire::messages::activity::{ActivityRates, PartitionActivity, ShardActivity};
use serde::Serialize;

use super::ask::known;
use super::topics::decoded;
use crate::top::ShardRow;

/// In place of a topic that the user may not describe. No topic has this name.
const HIDDEN: &str = "(hidden)";

/// A shard, as a row of `corelog top`.
#[derive(Debug, Serialize)]
pub(super) struct Core {
    #[serde(flatten)]
    pub(super) shard: ShardRow,
    /// The busiest first.
    pub(super) hottest_partitions: Vec<Partition>,
}

/// The work of a partition's owner, replication included.
#[derive(Debug, Serialize)]
pub(super) struct Partition {
    /// Both are null if the user may not describe the topic.
    topic: Option<String>,
    partition: Option<i32>,
    operations_per_second: f64,
    bytes_in_per_second: f64,
    bytes_out_per_second: f64,
}

impl Partition {
    fn new(one: &PartitionActivity, seconds: f64) -> Partition {
        let is_visible = !one.topic.is_empty();
        Partition {
            topic: is_visible.then(|| one.topic.to_string()),
            partition: is_visible.then_some(one.partition),
            operations_per_second: one.operations as f64 / seconds,
            bytes_in_per_second: one.bytes_in as f64 / seconds,
            bytes_out_per_second: one.bytes_out as f64 / seconds,
        }
    }

    /// `TOPIC-PARTITION`
    pub(super) fn name(&self) -> String {
        let name = self.topic.as_ref().zip(self.partition);
        name.map_or_else(|| HIDDEN.to_owned(), |(topic, index)| format!("{topic}-{index}"))
    }
}

/// The shards of a measurement, and the same as the advice of `corelog status` needs it.
pub(super) fn of(rates: &ActivityRates) -> (Vec<Core>, Traffic) {
    let seconds = rates.duration_us as f64 / 1e6;
    let shards: Vec<ShardTraffic> = rates.shards.iter().map(traffic).collect();
    let core = |(number, (reported, shard)): (usize, (&ShardActivity, &ShardTraffic))| {
        let hottest = reported.hottest.iter().map(|one| Partition::new(one, seconds));
        Core { shard: ShardRow::new(number, shard, seconds), hottest_partitions: hottest.collect() }
    };
    let cores = rates.shards.iter().zip(&shards).enumerate().map(core).collect();
    (cores, Traffic { seconds, shards, ..Traffic::default() })
}

fn traffic(shard: &ShardActivity) -> ShardTraffic {
    let count = |count: i64| known(count).unwrap_or(0);
    let counts = |one: &PartitionActivity| PartitionCounts {
        operations: count(one.operations),
        bytes_in: count(one.bytes_in),
        bytes_out: count(one.bytes_out),
    };
    let mut traffic = ShardTraffic {
        counts: decoded(&shard.counts, 1.0),
        cpu_seconds: shard.load_us as f64 / 1e6,
        connections: count(shard.connections),
        core: u16::try_from(shard.core).ok(),
        directory: u16::try_from(shard.directory).unwrap_or(0),
        pinned_topics: shard.pinned_topics.iter().map(ToString::to_string).collect(),
        partitions: count(shard.partitions),
        unlisted: counts(&shard.unlisted),
        ..ShardTraffic::default()
    };
    for (rank, one) in (0..).zip(&shard.hottest) {
        // A hidden partition goes by its rank.
        let (topic, index) = match u32::try_from(one.partition) {
            Ok(index) if !one.topic.is_empty() => (&*one.topic, index),
            _ => (HIDDEN, rank),
        };
        traffic.owned.entry(topic.to_owned()).or_default().insert(index, counts(one));
    }
    traffic
}

#[cfg(test)]
mod tests {
    use corelog_wire::messages::activity::ActivityCounts;

    use super::*;
    use crate::status::hot_cores::advice;

    #[test]
    fn the_advice_counts_partitions_that_are_hidden_or_not_listed() {
        let partition = |topic: &str, partition, operations| PartitionActivity {
            topic: topic.into(),
            partition,
            operations,
            ..PartitionActivity::default()
        };
        for (hottest, unlisted, words) in [
            (partition("t", 3, 900), 0, "partition `t-3` has most of its traffic"),
            (partition("", -1, 900), 0, "partition `(hidden)-0` has most of its traffic"),
            (partition("t", 3, 10), 0, "the load comes from"),
            (partition("t", 3, 10), 890, "several busy partitions share it (`t-3`)"),
        ] {
            let hot = ShardActivity {
                load_us: 950_000,
                counts: ActivityCounts { requests: 900, ..ActivityCounts::default() },
                hottest: vec![hottest],
                unlisted: partition("", -1, unlisted),
                ..ShardActivity::default()
            };
            let shards = vec![hot, ShardActivity { core: 1, ..ShardActivity::default() }];
            let (_, traffic) =
                of(&ActivityRates { duration_us: 1_000_000, shards, topics: vec![] });
            let lines = advice(&traffic);
            assert!(lines.len() == 1 && lines[0].contains(words), "{lines:?}");
        }
    }
}
