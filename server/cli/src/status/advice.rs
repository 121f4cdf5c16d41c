//! What to do about things that fail no check yet.

use corelog_wire::api::ApiKey;

use super::activity::{ROWS, latencies};
use super::{hot_cores, replication};
use crate::output::{counted, duration, size};
use crate::rates::printable;
use corelog_metrics::report::{RemoteLogs, Summary};
use corelog_metrics::traffic::Traffic;

/// Where advice begins. The alert rules have the first three too.
const LEAST_FREE_PERCENT: u64 = 10;
const LONG_LAG_SECONDS: f64 = 300.0;
const SLOW_PRODUCE_MS: f64 = 250.0;
const SMALL_BATCH_BYTES: u64 = 1024;
const MANY_BATCHES_PER_SECOND: f64 = 1000.0;
const LONG_UPLOAD_LAG_MS: u64 = 60_000;

/// On replication, disks, the store and groups.
pub(super) fn of_broker(broker: &Summary) -> Vec<String> {
    let mut advice = broker.replication.as_ref().map(replication::advice).unwrap_or_default();
    for directory in &broker.directories {
        if let Some(space) = directory.space
            && space.free_bytes < space.total_bytes / 100 * LEAST_FREE_PERCENT
        {
            advice.push(format!(
                "less than {LEAST_FREE_PERCENT}% of the disk of {} is free: `corelog topic \
                 retention` shows what holds records",
                directory.path
            ));
        }
    }
    advice.extend(broker.remote.as_ref().and_then(of_store));
    let late = broker.lag.iter().filter_map(|lag| {
        let seconds = lag.seconds.filter(|seconds| *seconds > LONG_LAG_SECONDS)?;
        let remedy = match lag.has_members {
            true => "`corelog group describe` shows which members are slow",
            false => "it has no members; start its consumers, or delete it",
        };
        let (group, time) = (printable(&lag.group), duration((seconds * 1e3) as i64));
        Some(format!("group `{group}` is {time} behind: {remedy}"))
    });
    advice.extend(late.take(ROWS));
    advice
}

fn of_store(remote: &RemoteLogs) -> Option<String> {
    let problem = match (remote.bytes, remote.lag_ms) {
        (_, ms @ LONG_UPLOAD_LAG_MS..) => format!("uploads are {} behind", duration(ms as i64)),
        (None, _) => "some leaders have not read the object store".to_owned(),
        _ => return None,
    };
    Some(format!("{problem}: `corelog cluster status` shows whether the store fails"))
}

/// On shards and clients.
pub(super) fn of_traffic(traffic: &Traffic) -> Vec<String> {
    let mut advice = hot_cores::advice(traffic);
    let produce = latencies(traffic).into_iter().find(|one| one.api == ApiKey::Produce.name());
    if produce.is_some_and(|produce| produce.p99_ms.is_none_or(|ms| ms > SLOW_PRODUCE_MS)) {
        let remedy = "`iostat -x 1` shows whether the disk keeps up";
        advice.push(format!("produce requests take more than {SLOW_PRODUCE_MS} ms: {remedy}"));
    }
    let clients = traffic.clients.iter().filter_map(|(id, counts)| {
        let id = printable(id);
        if counts.errors() > 0 {
            let errors = counted(counts.errors() as usize, "error");
            return Some(format!("client `{id}` got {errors}: corelog_errors_total says which"));
        }
        let bytes = size(counts.batch_bytes().filter(|bytes| *bytes < SMALL_BATCH_BYTES)? as i64);
        let many = counts.batches_in as f64 > MANY_BATCHES_PER_SECOND * traffic.seconds;
        many.then(|| format!("client `{id}` sends many batches of {bytes}: raise its linger.ms"))
    });
    advice.extend(clients.take(ROWS));
    advice
}

#[cfg(test)]
mod tests {
    use super::*;
    use corelog_metrics::traffic::{Counts, ShardTraffic};

    #[test]
    fn late_uploads_and_an_unread_store_are_named() {
        for (bytes, lag_ms, expected) in [
            (Some(1), 5_000, None),
            (Some(1), 120_000, Some("uploads are 2 min behind")),
            (None, 0, Some("some leaders have not read the object store")),
        ] {
            let (objects, lag_bytes) = (bytes, bytes);
            let remote = RemoteLogs { bytes, objects, lag_bytes, lag_ms, ..RemoteLogs::default() };
            let advice = of_store(&remote);
            assert_eq!(advice.as_deref().and_then(|text| text.split(':').next()), expected);
        }
    }

    #[test]
    fn busy_shards_slow_produces_and_small_batches_are_named() {
        let advice = |seconds, produce_us| {
            let mut shard = ShardTraffic { cpu_seconds: 1.0, ..ShardTraffic::default() };
            shard.durations.entry("Produce".to_owned()).or_default().record(produce_us);
            let counts = Counts { batches_in: 2_000, bytes_in: 200_000, ..Counts::default() };
            let clients = [("\x1b".to_owned(), counts)].into();
            of_traffic(&Traffic { seconds, shards: vec![shard], clients, ..Traffic::default() })
        };
        assert_eq!(advice(10.0, 250_000), [""; 0]);
        let told = advice(1.0, 250_001).join("\n");
        for words in ["shard 0 is", "more than 250 ms", "`\\u{1b}` sends many batches of 100 B"] {
            assert!(told.contains(words), "{told}");
        }
    }
}
