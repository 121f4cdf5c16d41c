//! What clients have done since the start, by shard, topic and client id: the body of `/traffic`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::histogram::Histogram;

/// Bytes that cost a core about as much as one request, append or read.
const BYTES_PER_OPERATION: f64 = 16_384.0;

/// An estimate of a core's work, in operations.
pub fn work(operations: u64, bytes: u64) -> f64 {
    operations as f64 + bytes as f64 / BYTES_PER_OPERATION
}

/// The counters of a shard, a topic or a client id.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counts {
    /// Of a topic: how often one of its partitions was produced to or fetched from.
    pub requests: u64,
    pub bytes_in: u64,
    pub records_in: u64,
    pub batches_in: u64,
    pub refused_batches: u64,
    pub bytes_out: u64,
    /// Reads of a partition, failed ones included.
    pub reads: u64,
    pub failed_reads: u64,
}

impl Counts {
    pub fn add(&mut self, other: &Counts) {
        self.combine(other, u64::wrapping_add);
    }

    fn combine(&mut self, other: &Counts, with: impl Fn(u64, u64) -> u64) {
        *self = Counts {
            requests: with(self.requests, other.requests),
            bytes_in: with(self.bytes_in, other.bytes_in),
            records_in: with(self.records_in, other.records_in),
            batches_in: with(self.batches_in, other.batches_in),
            refused_batches: with(self.refused_batches, other.refused_batches),
            bytes_out: with(self.bytes_out, other.bytes_out),
            reads: with(self.reads, other.reads),
            failed_reads: with(self.failed_reads, other.failed_reads),
        };
    }

    /// In and out.
    pub fn bytes(&self) -> u64 {
        self.bytes_in.saturating_add(self.bytes_out)
    }

    pub fn errors(&self) -> u64 {
        self.refused_batches + self.failed_reads
    }

    /// The mean size of a produced batch, if there was one.
    pub fn batch_bytes(&self) -> Option<u64> {
        self.bytes_in.checked_div(self.batches_in)
    }
}

/// The work of a partition's owner, replication included.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionCounts {
    /// Appended batches and reads.
    pub operations: u64,
    pub bytes_in: u64,
    pub bytes_out: u64,
}

impl PartitionCounts {
    /// See [`work`].
    pub fn work(&self) -> f64 {
        work(self.operations, self.bytes_in.saturating_add(self.bytes_out))
    }

    fn subtract(&mut self, earlier: &PartitionCounts) {
        self.operations = self.operations.saturating_sub(earlier.operations);
        self.bytes_in = self.bytes_in.saturating_sub(earlier.bytes_in);
        self.bytes_out = self.bytes_out.saturating_sub(earlier.bytes_out);
    }
}

/// What the connections and the partitions of one shard have done. Older brokers report only the
/// connections.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ShardTraffic {
    pub counts: Counts,
    pub cpu_seconds: f64,
    /// Those that are open.
    pub connections: u64,
    /// By API.
    pub durations: BTreeMap<String, Histogram>,
    /// The part of `cpu_seconds` in which it polled for work.
    #[serde(default)]
    pub poll_seconds: f64,
    /// Its CPU number.
    #[serde(default)]
    pub core: Option<u16>,
    /// The index of its data directory.
    #[serde(default)]
    pub directory: u16,
    /// The topics that are pinned to its core.
    #[serde(default)]
    pub pinned_topics: Vec<String>,
    /// The number of online replicas that it owns.
    #[serde(default)]
    pub partitions: u64,
    /// Those of them that have had traffic, by topic and index.
    #[serde(default)]
    pub owned: BTreeMap<String, BTreeMap<u32, PartitionCounts>>,
    /// The sum of those that `owned` leaves out, if it lists only the busiest.
    #[serde(skip)]
    pub unlisted: PartitionCounts,
}

impl ShardTraffic {
    /// Processor time without polling.
    pub fn load_seconds(&self) -> f64 {
        (self.cpu_seconds - self.poll_seconds).max(0.0)
    }
}

/// All of it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Traffic {
    /// Which start of the broker has counted.
    pub start: u32,
    /// For how long.
    pub seconds: f64,
    /// By their numbers.
    pub shards: Vec<ShardTraffic>,
    pub topics: BTreeMap<String, Counts>,
    pub clients: BTreeMap<String, Counts>,
}

impl Traffic {
    /// Of all shards.
    pub fn total(&self) -> Counts {
        let mut total = Counts::default();
        self.shards.iter().for_each(|shard| total.add(&shard.counts));
        total
    }

    /// What has happened since an earlier one; after a restart, all of it.
    pub fn since(mut self, earlier: &Traffic) -> Traffic {
        if self.start != earlier.start || self.seconds <= earlier.seconds {
            return self;
        }
        self.seconds -= earlier.seconds;
        for (shard, earlier) in self.shards.iter_mut().zip(&earlier.shards) {
            shard.counts.combine(&earlier.counts, u64::saturating_sub);
            shard.cpu_seconds -= earlier.cpu_seconds;
            shard.poll_seconds -= earlier.poll_seconds;
            for (own, earlier) in pairs(&mut shard.owned, &earlier.owned) {
                pairs(own, earlier).for_each(|(own, earlier)| own.subtract(earlier));
            }
            for (own, earlier) in pairs(&mut shard.durations, &earlier.durations) {
                own.combine(earlier, u64::saturating_sub);
            }
        }
        let topics = pairs(&mut self.topics, &earlier.topics);
        for (own, earlier) in topics.chain(pairs(&mut self.clients, &earlier.clients)) {
            own.combine(earlier, u64::saturating_sub);
        }
        self
    }
}

/// The values of the names that both have.
fn pairs<'a, K: Ord, T>(
    own: &'a mut BTreeMap<K, T>,
    other: &'a BTreeMap<K, T>,
) -> impl Iterator<Item = (&'a mut T, &'a T)> {
    own.iter_mut().filter_map(|(name, own)| Some((own, other.get(name)?)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn traffic(start: u32, seconds: f64, bytes_in: u64) -> Traffic {
        let counts = Counts { bytes_in, ..Counts::default() };
        let partition = PartitionCounts { bytes_in, ..PartitionCounts::default() };
        let owned = [("t".to_owned(), [(3, partition)].into())].into();
        let shards =
            vec![ShardTraffic { counts, owned, poll_seconds: seconds, ..ShardTraffic::default() }];
        let topics = BTreeMap::from([("t".to_owned(), counts)]);
        Traffic { start, seconds, shards, clients: topics.clone(), topics }
    }

    #[test]
    fn what_was_before_is_subtracted_unless_the_broker_has_restarted() {
        for (start, seconds, bytes) in [(1, 2.0, 30), (2, 7.0, 100)] {
            let found = traffic(start, 7.0, 100).since(&traffic(1, 5.0, 70));
            assert_eq!(found.seconds, seconds);
            let all = [found.total(), found.topics["t"], found.clients["t"]];
            assert_eq!(all.map(|counts| counts.bytes_in), [bytes; 3]);
            assert_eq!(found.shards[0].owned["t"][&3].bytes_in, bytes);
            assert_eq!(found.shards[0].poll_seconds, seconds);
        }
    }
}
