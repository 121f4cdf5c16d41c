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
    let mut logs = Logs { remote: store::without_logs(), ..served(shards).await? };
    let own = BrokerId(shards.identity.node_id);
    let (mut topics, mut partitions, mut missing) =
        (Largest::new(most), Largest::new(most), vec![]);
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
            let Some(log) = logs.served.get(&partition) else {
                missing.push((&*topic.name, partition));
                continue;
            };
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
            let rank = bytes.max(remote.and_then(|remote| remote.bytes).unwrap_or(0));
            topics.add(rank, TopicLogs { topic: topic.clone(), bytes, is_reporter, remote });
        }
    }
    (logs.topics, logs.partitions) = (topics.into_vec(), partitions.into_vec());
    count_offline(shards, &missing, &mut logs).await?;
    Ok(logs)
}

async fn count_offline(
    shards: &Shards,
    missing: &[(&str, TopicPartition)],
    logs: &mut Logs,
) -> Result<(), Problem> {
    // Offline, or deleted or moved just now.
    for some in missing.chunks(AT_ONCE) {
        let request = Request::Describe(some.iter().map(|(_, partition)| *partition).collect());
        let Some(Reply::Describe(all)) = shards.submit(vec![request]).await?.pop() else {
            continue;
        };
        for ((topic, partition), result) in some.iter().zip(all) {
            if matches!(result, Err(ReadError::Offline)) {
                logs.offline += 1;
                keep_example(&mut logs.first_offline, topic, partition.index.0);
            }
        }
    }
    Ok(())
}

pub(super) async fn served(shards: &Shards) -> Result<Logs, Problem> {
    let mut all = Logs::default();
    for shard in 0..shards.count() {
        let mut next = Some(0);
        while let Some(from) = next.take() {
            let reply = shards.submit_to(shard, vec![Request::Survey(from)]).await?.pop();
            if let Some(Reply::Survey(logs, more)) = reply {
                all.owners.extend(logs.iter().map(|log| (log.partition, shard)));
                all.served.extend(logs.into_iter().map(|log| (log.partition, log)));
                next = more;
            }
        }
    }
    Ok(all)
}
