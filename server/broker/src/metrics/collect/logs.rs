//! Sizes and offsets of logs, and which are offline.

use std::collections::HashMap;
use std::sync::Arc;

use corelog_core::id::{Offset, TopicId, TopicPartition};
use corelog_core::io::request::{Lookup, Reply, Request, Target};
use corelog_core::log::{Isolation, ReadError};
use corelog_core::metadata::{Image, Topic};

use super::largest::Largest;
use crate::metrics::monitor::Shards;
use crate::metrics::report::Problem;

/// Partitions of one request to the engine: a fraction of a millisecond.
const AT_ONCE: usize = 500;

/// All partitions of a topic.
pub(crate) struct TopicLogs {
    pub(crate) topic: Arc<Topic>,
    pub(crate) bytes: u64,
}

/// A partition that is online.
pub(crate) struct PartitionLog {
    pub(crate) topic: Arc<str>,
    pub(crate) partition: TopicPartition,
    pub(crate) bytes: u64,
    pub(crate) start: Option<Offset>,
    pub(crate) end: Option<Offset>,
}

/// The logs of the broker.
#[derive(Default)]
pub(crate) struct Logs {
    /// The largest.
    pub(crate) topics: Vec<TopicLogs>,
    /// The largest.
    pub(crate) partitions: Vec<PartitionLog>,
    pub(crate) bytes: u64,
    pub(crate) uncleanable: u64,
    pub(crate) offline: u64,
    /// The name of one of those.
    pub(crate) first_offline: Option<String>,
}

/// Looks at all logs, and lists at most so many topics and partitions.
pub(super) async fn survey(shards: &Shards, image: &Image, most: usize) -> Result<Logs, Problem> {
    let (mut logs, mut largest) = (Logs::default(), Largest::new(most));
    let mut sizes: HashMap<TopicId, u64> = HashMap::new();
    let all: Vec<_> = image.topics().flat_map(|topic| topic.partitions_from(0)).collect();
    for some in all.chunks(AT_ONCE) {
        let reply = shards.submit(Request::Describe(some.to_vec())).await?;
        let Reply::Describe(results) = reply else { continue };
        for (&partition, result) in some.iter().zip(results) {
            let Some(topic) = image.topic_by_id(partition.topic) else { continue };
            match result {
                Ok(described) => {
                    let (topic, bytes) = (topic.name.clone(), described.log.bytes);
                    logs.bytes += bytes;
                    logs.uncleanable += u64::from(described.uncleanable.is_some());
                    *sizes.entry(partition.topic).or_default() += bytes;
                    let log = PartitionLog { topic, partition, bytes, start: None, end: None };
                    largest.add(bytes, log);
                }
                Err(ReadError::Offline) => {
                    logs.offline += 1;
                    let name = || format!("{}-{}", topic.name, partition.index.0);
                    logs.first_offline.get_or_insert_with(name);
                }
                // Deleted or moved just now.
                Err(_) => {}
            }
        }
    }
    let mut topics = Largest::new(most);
    for topic in image.topics() {
        let bytes = sizes.get(&topic.id).copied().unwrap_or(0);
        topics.add(bytes, TopicLogs { topic: topic.clone(), bytes });
    }
    (logs.topics, logs.partitions) = (topics.into_vec(), largest.into_vec());
    let listed: Vec<_> = logs.partitions.iter().map(|log| log.partition).collect();
    let starts = offsets(shards, &listed, Target::Earliest).await?;
    let ends = offsets(shards, &listed, Target::Latest).await?;
    for (log, both) in logs.partitions.iter_mut().zip(starts.into_iter().zip(ends)) {
        (log.start, log.end) = both;
    }
    Ok(logs)
}

/// An offset of each partition that is online.
pub(super) async fn offsets(
    shards: &Shards,
    partitions: &[TopicPartition],
    target: Target,
) -> Result<Vec<Option<Offset>>, Problem> {
    let (epoch, isolation) = (None, Isolation::ReadUncommitted);
    let mut offsets = Vec::with_capacity(partitions.len());
    for some in partitions.chunks(AT_ONCE) {
        let lookups = some.iter().map(|&partition| Lookup { partition, epoch, target, isolation });
        let request = Request::Lookup(lookups.collect());
        match shards.submit(request).await? {
            Reply::Lookup(all) => offsets.extend(all.iter().map(|one| Some(one.ok()?.record?.0))),
            _ => offsets.extend(some.iter().map(|_| None)),
        }
    }
    Ok(offsets)
}
