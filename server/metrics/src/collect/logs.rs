//! Sizes and offsets of logs, and which are offline.

use std::collections::HashMap;
use std::sync::Arc;

use corelog_core::id::{Offset, TopicPartition};
use corelog_core::io::request::{Reply, Request, Surveyed};
use corelog_core::log::ReadError;
use corelog_core::metadata::record::BrokerId;
use corelog_core::metadata::{Image, Topic};

use super::largest::Largest;
use super::leaders::Ranges;
use super::replication::Leadership;
use crate::monitor::Shards;
use crate::report::{Problem, RemoteLogs, Replication, keep_example};
use crate::shares::QueueTotals;
use crate::store;

/// Partitions of one request to the engine: a fraction of a millisecond.
const AT_ONCE: usize = 500;

/// How often the shards are surveyed at most, while logs are missed between them.
const PASSES: usize = 3;

/// The replicas of a topic on this broker.
pub struct TopicLogs {
    pub topic: Arc<Topic>,
    pub bytes: u64,
    /// Whether this broker exports the series that a cluster has once for the topic.
    pub is_reporter: bool,
    pub(crate) remote: Option<RemoteLogs>,
}

/// A partition that is online.
pub struct PartitionLog {
    pub topic: Arc<str>,
    pub partition: TopicPartition,
    pub bytes: u64,
    pub start: Offset,
    pub end: Offset,
    /// `None` unless this broker leads it.
    pub leadership: Option<Leadership>,
}

/// The logs of the broker.
#[derive(Default)]
pub struct Logs {
    /// All that are online.
    pub(super) served: HashMap<TopicPartition, Surveyed>,
    /// The shard of each of those.
    pub(super) owners: HashMap<TopicPartition, usize>,
    /// The log start offset and the high watermark of leaders and in-sync followers.
    pub(super) current: Ranges,
    /// Topics with a replica here.
    pub(crate) topic_count: u64,
    pub(crate) replication: Replication,
    pub(crate) queues: QueueTotals,
    pub(crate) remote: Option<RemoteLogs>,
    /// The largest.
    pub topics: Vec<TopicLogs>,
    /// The largest.
    pub partitions: Vec<PartitionLog>,
    pub bytes: u64,
    pub uncleanable: u64,
    pub(crate) backlog_bytes: u64,
    pub offline: u64,
    /// The name of one of those.
    pub(crate) first_offline: Option<String>,
}

/// Looks at all logs, and lists at most so many topics and partitions.
pub(super) async fn survey(
    shards: &Shards,
    image: &Image,
    is_clustered: bool,
    most: usize,
) -> Result<Logs, Problem> {
    let found = served(shards, image, is_clustered).await?;
    let mut logs = Logs { remote: store::without_logs(), ..found };
    let own = BrokerId(shards.identity.node_id);
    let (mut topics, mut partitions) = (Largest::new(most), Largest::new(most));
    for topic in image.topics() {
        let (before, replicas_before) = (logs.bytes, logs.replication.replicas);
        let (mut is_reporter, mut remote) = (!is_clustered, None);
        for partition in topic.partitions_from(0) {
            let Some(state) = topic.partition(partition.index) else { continue };
            is_reporter |= partition.index.0 == 0 && state.leader == own;
            if state.leader == BrokerId::NONE {
                logs.replication.leaderless.add(&topic.name, partition.index.0);
            }
            if is_clustered && !state.replicas.contains(&own) {
                continue;
            }
            logs.replication.replicas += 1;
            let Some(log) = logs.served.get(&partition) else { continue };
            let Surveyed { bytes, start, end, is_uncleanable, backlog_bytes, .. } = *log;
            let leadership = Leadership::of(log, &state);
            if let Some(leadership) = &leadership {
                leadership.count(&topic.name, partition.index.0, &mut logs.replication);
            }
            if let Some(facts) = log.remote.filter(|_| !is_clustered || state.leader == own) {
                remote.get_or_insert(RemoteLogs::EMPTY).add(bytes, &facts);
                logs.remote.get_or_insert(RemoteLogs::EMPTY).add(bytes, &facts);
            }
            if !is_clustered || state.isr.contains(&own) {
                logs.current.insert(partition, (start, end));
            }
            logs.bytes += bytes;
            logs.backlog_bytes += backlog_bytes;
            logs.uncleanable += u64::from(is_uncleanable);
            let topic = topic.name.clone();
            partitions.add(bytes, PartitionLog { topic, partition, bytes, start, end, leadership });
        }
        if logs.replication.replicas > replicas_before {
            let bytes = logs.bytes - before;
            logs.topic_count += 1;
            let rank = bytes.max(remote.and_then(|remote| remote.stored_bytes).unwrap_or(0));
            topics.add(rank, TopicLogs { topic: topic.clone(), bytes, is_reporter, remote });
        }
    }
    (logs.topics, logs.partitions) = (topics.into_vec(), partitions.into_vec());
    Ok(logs)
}

/// Finds the logs that are online, and counts those that are offline.
pub(super) async fn served(
    shards: &Shards,
    image: &Image,
    is_clustered: bool,
) -> Result<Logs, Problem> {
    let host = is_clustered.then_some(BrokerId(shards.identity.node_id));
    let ask = |shard, request| shards.submit_to(shard, vec![request]);
    find_logs(shards.count(), ask, image, host).await
}

/// The shards answer one after another, so a log that is handed over meanwhile may be on none.
/// Its description waits until it has arrived, and the next pass finds it.
async fn find_logs<F: Future<Output = Result<Vec<Reply>, Problem>>>(
    shards: usize,
    ask: impl Fn(usize, Request) -> F,
    image: &Image,
    host: Option<BrokerId>,
) -> Result<Logs, Problem> {
    let mut all = Logs::default();
    for _ in 0..PASSES {
        for shard in 0..shards {
            let mut next = Some(0);
            while let Some(from) = next.take() {
                let reply = ask(shard, Request::Survey(from)).await?.pop();
                if let Some(Reply::Survey(logs, more)) = reply {
                    all.owners.extend(logs.iter().map(|log| (log.partition, shard)));
                    all.served.extend(logs.into_iter().map(|log| (log.partition, log)));
                    next = more;
                }
            }
        }
        let (missing, mut has_missed) = (missing(&all, image, host), false);
        (all.offline, all.first_offline) = (0, None);
        for (number, some) in missing.chunks(AT_ONCE).enumerate() {
            let request = Request::Describe(some.iter().map(|(_, partition)| *partition).collect());
            let Some(Reply::Describe(results)) = ask(number % shards, request).await?.pop() else {
                continue;
            };
            for ((topic, partition), result) in some.iter().zip(results) {
                has_missed |= matches!(result, Ok(_) | Err(ReadError::Moved));
                if matches!(result, Err(ReadError::Offline)) {
                    all.offline += 1;
                    keep_example(&mut all.first_offline, topic, partition.index.0);
                }
            }
        }
        if !has_missed {
            break;
        }
    }
    Ok(all)
}

/// The replicas that were not found, with their topics. `host` is this broker in a cluster.
fn missing<'a>(
    found: &Logs,
    image: &'a Image,
    host: Option<BrokerId>,
) -> Vec<(&'a str, TopicPartition)> {
    let mut missing = Vec::new();
    for topic in image.topics() {
        let is_hosted = |partition: &TopicPartition| {
            host.is_none_or(|host| topic.replicas(partition.index).any(|(id, _)| id == host))
        };
        let hosted = topic.partitions_from(0).filter(is_hosted);
        let unserved = hosted.filter(|partition| !found.served.contains_key(partition));
        missing.extend(unserved.map(|partition| (&*topic.name, partition)));
    }
    missing
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::future::ready;

    use corelog_core::id::{PartitionIndex, TopicId};
    use corelog_core::metadata::record::{Broker, DirectoryId};
    use corelog_core::metadata::{Delta, Record, first_state};
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn a_log_that_is_missed_between_two_shards_is_looked_for_again() {
        let (id, index) = (TopicId([7; 16]), PartitionIndex(0));
        let broker = Broker { id: BrokerId(1), directory: DirectoryId([3; 16]) };
        let state = Record::Partition(first_state(broker, id, index));
        let records = [Record::Topic { name: "t".into(), id }, state];
        let image = Delta::from_records(&Image::default(), &records).expect("a topic").image;
        let (bytes, start, end, is_uncleanable, backlog_bytes, log_end) = Default::default();
        let (role, replicas, traffic, remote) = Default::default();
        let partition = TopicPartition { topic: id, index };
        let log = Surveyed {
            partition,
            bytes,
            start,
            end,
            is_uncleanable,
            backlog_bytes,
            log_end,
            role,
            replicas,
            traffic,
            remote,
        };
        // The broker, the first pass in which shard 0 has the log, and its description until
        // then; the passes, and the logs that are found and offline.
        for row @ (host, arrival, error, expected) in [
            (None, 1, ReadError::Moved, (1, 1, 0)),
            (None, 2, ReadError::Moved, (2, 1, 0)),
            (Some(1), 2, ReadError::Moved, (2, 1, 0)),
            (Some(2), 9, ReadError::Moved, (1, 0, 0)),
            (None, 9, ReadError::Moved, (PASSES, 0, 0)),
            (None, 9, ReadError::Offline, (1, 0, 1)),
            (None, 9, ReadError::UnknownPartition, (1, 0, 0)),
        ] {
            let passes = Cell::new(0);
            let ask = |shard, request| {
                let reply = match request {
                    Request::Survey(_) => {
                        passes.update(|count| count + usize::from(shard == 0));
                        let has_log = shard == 0 && passes.get() >= arrival;
                        Reply::Survey(Vec::from_iter(has_log.then_some(log)), None)
                    }
                    _ => Reply::Describe(vec![Err(error)]),
                };
                ready(Ok(vec![reply]))
            };
            let logs = find_logs(2, ask, &image, host.map(BrokerId)).now_or_never();
            let logs = logs.and_then(Result::ok).expect("all shards answer");
            assert_eq!((passes.get(), logs.served.len(), logs.offline), expected, "{row:?}");
        }
    }
}
