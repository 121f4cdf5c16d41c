//! Sizes and offsets of logs, and which are offline.

use std::collections::HashMap;
use std::sync::Arc;

use corelog_core::id::{Offset, TopicPartition};
use corelog_core::io::request::{Reply, Request, Surveyed};
use corelog_core::log::ReadError;
use corelog_core::metadata::{Image, Topic};

use super::largest::Largest;
use crate::monitor::Shards;
use crate::report::Problem;

/// Partitions of one request to the engine: a fraction of a millisecond.
const AT_ONCE: usize = 500;

/// All partitions of a topic.
pub struct TopicLogs {
    pub topic: Arc<Topic>,
    pub bytes: u64,
}

/// A partition that is online.
pub struct PartitionLog {
    pub topic: Arc<str>,
    pub partition: TopicPartition,
    pub bytes: u64,
    pub start: Offset,
    pub end: Offset,
}

/// The logs of the broker.
#[derive(Default)]
pub struct Logs {
    /// All that are online.
    pub(super) served: HashMap<TopicPartition, Surveyed>,
    /// The shard of each of those.
    pub(super) owners: HashMap<TopicPartition, usize>,
    /// The largest.
    pub topics: Vec<TopicLogs>,
    /// The largest.
    pub partitions: Vec<PartitionLog>,
    pub bytes: u64,
    pub uncleanable: u64,
    pub offline: u64,
    /// The name of one of those.
    pub(crate) first_offline: Option<String>,
}

/// Looks at all logs, and lists at most so many topics and partitions.
pub(super) async fn survey(shards: &Shards, image: &Image, most: usize) -> Result<Logs, Problem> {
    let mut logs = served(shards).await?;
    let (mut topics, mut partitions, mut missing) =
        (Largest::new(most), Largest::new(most), vec![]);
    for topic in image.topics() {
        let before = logs.bytes;
        for partition in topic.partitions_from(0) {
            let Some(log) = logs.served.get(&partition) else {
                missing.push((&*topic.name, partition));
                continue;
            };
            let Surveyed { bytes, start, end, is_uncleanable, .. } = *log;
            logs.bytes += bytes;
            logs.uncleanable += u64::from(is_uncleanable);
            partitions.add(
                bytes,
                PartitionLog { topic: topic.name.clone(), partition, bytes, start, end },
            );
        }
        let bytes = logs.bytes - before;
        topics.add(bytes, TopicLogs { topic: topic.clone(), bytes });
    }
    (logs.topics, logs.partitions) = (topics.into_vec(), partitions.into_vec());
    // Offline, or deleted or moved just now.
    for some in missing.chunks(AT_ONCE) {
        let request = Request::Describe(some.iter().map(|(_, partition)| *partition).collect());
        let Some(Reply::Describe(all)) = shards.submit(vec![request]).await?.pop() else {
            continue;
        };
        for ((topic, partition), result) in some.iter().zip(all) {
            if matches!(result, Err(ReadError::Offline)) {
                logs.offline += 1;
                logs.first_offline.get_or_insert_with(|| format!("{topic}-{}", partition.index.0));
            }
        }
    }
    Ok(logs)
}

async fn served(shards: &Shards) -> Result<Logs, Problem> {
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
