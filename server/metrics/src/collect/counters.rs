//! Sums up the counters of all shards.

use corelog_core::io::traffic::LogTraffic;
use corelog_core::metadata::Image;
use corelog_drive::ShardSettings;

use super::logs::Logs;
use crate::monitor::{Question, Shards, Snapshot, TOPICS};
use crate::report::Problem;
use crate::traffic::{PartitionCounts, ShardTraffic, Traffic};

/// Of shards and topics.
pub(super) async fn traffic(shards: &Shards, snapshots: &[Snapshot]) -> Result<Traffic, Problem> {
    let settings = shards.identity.shards.iter();
    let mut traffic = Traffic {
        start: shards.identity.start,
        seconds: snapshots[0].now.instant.0 as f64 / 1e6,
        shards: snapshots.iter().zip(settings).map(|(one, own)| of_shard(one, own)).collect(),
        ..Traffic::default()
    };
    for (shard, snapshot) in snapshots.iter().enumerate() {
        let mut last = None;
        loop {
            let page = shards.ask(shard, |answer| Question::Topics(last, answer)).await?;
            last = page.get(TOPICS - 1).map(|(id, _)| *id);
            for (id, counts) in page {
                if let Some(topic) = snapshot.image.topic_by_id(id) {
                    traffic.topics.entry(topic.name.to_string()).or_default().add(&counts);
                }
            }
            if last.is_none() {
                break;
            }
        }
    }
    Ok(traffic)
}

/// Adds that of client ids.
pub(super) async fn with_clients(shards: &Shards, mut all: Traffic) -> Result<Traffic, Problem> {
    for shard in 0..all.shards.len() {
        for (id, counts) in shards.ask(shard, Question::Clients).await? {
            all.clients.entry(id.to_string()).or_default().add(&counts);
        }
    }
    Ok(all)
}

/// Adds each shard's number of replicas. The metadata log is none.
pub(super) fn count_partitions(all: &mut Traffic, logs: &Logs, image: &Image) {
    for (partition, shard) in &logs.owners {
        all.shards[*shard].partitions += u64::from(image.has(*partition));
    }
}

/// Adds the traffic of each shard's replicas.
pub(super) fn add_partition_traffic(all: &mut Traffic, logs: &Logs, image: &Image) {
    for (partition, log) in logs.served.iter().filter(|(_, log)| log.traffic.operations > 0) {
        let Some(topic) = image.topic_by_id(partition.topic) else { continue };
        let LogTraffic { operations, bytes_in, bytes_out } = log.traffic;
        let owned = &mut all.shards[logs.owners[partition]].owned;
        let counts = PartitionCounts { operations, bytes_in, bytes_out };
        owned.entry(topic.name.to_string()).or_default().insert(partition.index.0, counts);
    }
}

fn of_shard(Snapshot { totals, usage, image, .. }: &Snapshot, own: &ShardSettings) -> ShardTraffic {
    let core = own.core.0;
    let pins = image.pins().topics().filter(|(_, cores)| cores.contains(core));
    let pinned = pins.filter_map(|(id, _)| Some(image.topic_by_id(id)?.name.to_string()));
    let durations = totals.durations.iter().map(|(api, all)| (api.name().to_owned(), *all));
    ShardTraffic {
        counts: totals.counts,
        cpu_seconds: usage.cpu_time.as_secs_f64(),
        connections: totals.all_connections(),
        durations: durations.collect(),
        poll_seconds: usage.poll_time.as_secs_f64(),
        core: Some(core),
        directory: own.directory.0,
        pinned_topics: pinned.collect(),
        ..ShardTraffic::default()
    }
}
