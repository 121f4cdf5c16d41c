//! Sums up the counters of all shards.

use crate::monitor::{Question, Shards, Snapshot, TOPICS};
use crate::report::Problem;
use crate::traffic::{ShardTraffic, Traffic};

/// Of shards and topics.
pub(super) async fn traffic(shards: &Shards, snapshots: &[Snapshot]) -> Result<Traffic, Problem> {
    let mut traffic = Traffic {
        start: shards.identity.start,
        seconds: snapshots[0].now.instant.0 as f64 / 1e6,
        shards: snapshots.iter().map(of_shard).collect(),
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

fn of_shard(Snapshot { totals, usage, .. }: &Snapshot) -> ShardTraffic {
    let durations = totals.durations.iter().map(|(api, all)| (api.name().to_owned(), *all));
    ShardTraffic {
        counts: totals.counts,
        cpu_seconds: usage.cpu_time.as_secs_f64(),
        connections: totals.all_connections(),
        durations: durations.collect(),
    }
}
