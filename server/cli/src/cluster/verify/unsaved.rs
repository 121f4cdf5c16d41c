//! Finds the partitions that should have a backup, and lack it.

use corelog_core::metadata::name::{TRANSACTION_STATE, is_internal};
use corelog_wire::messages::describe_log_dirs::RemoteLogFacts;

use crate::client::Cluster;
use crate::cluster::configs::{self, Kind};
use crate::output::duration;

const INTERVAL: &str = "remote.log.backup.interval.ms";
/// Shorter delays are no fault, however short the interval.
const LEAST_LATE_MS: i64 = 10_000;

/// The longest backup interval of any broker that tells its own.
pub(super) fn interval_ms(cluster: &mut Cluster) -> Option<i64> {
    let brokers = cluster.brokers().ok()?;
    let own = |id: i32| {
        let (broker, name) = (cluster.broker(id).ok()?, id.to_string());
        let found = configs::describe(broker, Kind::Broker, &[&name], &[INTERVAL]).ok()?;
        found.values().find_map(|all| all.get(INTERVAL)?.parse::<i64>().ok())
    };
    brokers.into_iter().filter_map(own).filter(|ms| *ms > 0).max()
}

/// The problem and its remedy, from what a partition's leader says.
pub(super) fn problem(
    topic: &str,
    facts: Option<&RemoteLogFacts>,
    interval_ms: i64,
) -> Option<(String, &'static str)> {
    let most_ms = interval_ms.saturating_mul(2).max(LEAST_LATE_MS);
    match facts.map_or(-1, |facts| facts.unsaved_ms) {
        _ if topic == TRANSACTION_STATE => None,
        ..0 => Some((
            "its leader makes no backup of it".to_owned(),
            "set remote.log.backup.interval.ms on all brokers, and finish the topic's restore",
        )),
        // Positions wait on purpose, and each new leader starts that wait again.
        ms if ms > most_ms && !is_internal(topic) => Some((
            format!("its backup lacks the records of the last {}", duration(ms)),
            "follow the findings of `corelog cluster status`",
        )),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_or_late_backup_is_a_problem() {
        for (topic, unsaved_ms, expected) in [
            ("t", None, "no backup"),
            ("t", Some(-1), "no backup"),
            ("t", Some(120_000), ""),
            ("t", Some(120_001), "lacks the records"),
            ("__consumer_offsets", Some(360_001), ""),
            ("__consumer_offsets", Some(-1), "no backup"),
            (TRANSACTION_STATE, None, ""),
        ] {
            let facts =
                unsaved_ms.map(|ms| RemoteLogFacts { unsaved_ms: ms, ..Default::default() });
            let (found, _) = problem(topic, facts.as_ref(), 60_000).unwrap_or_default();
            assert!(found.contains(expected) && found.is_empty() == expected.is_empty(), "{found}");
        }
    }
}
