//! Transactions that are open in the partitions of a topic: those who read only what is committed
//! have to wait for them.

use corelog_wire::messages::describe_producers::ProducerState;
use serde::Serialize;

use crate::client::{Cluster, Found, Start, Topic};
use crate::clock;
use crate::failure::Failure;
use crate::output::{Table, duration};
use crate::unread;

/// The oldest one of a partition.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub(super) struct OpenTransaction {
    pub(super) partition: i32,
    /// Of its first record: the last stable offset.
    pub(super) start_offset: i64,
    /// The age of that record.
    pub(super) open_ms: Option<i64>,
    /// Null if the broker does not tell.
    pub(super) producer_id: Option<i64>,
}

/// Finds them in partitions that reach this far.
pub(super) fn find(
    cluster: &mut Cluster,
    topic: &Topic,
    latest: &Found,
) -> Result<Vec<OpenTransaction>, Failure> {
    let partitions: Vec<i32> = latest.keys().copied().collect();
    let starts = starts(latest, &cluster.stable_offsets(topic, &partitions)?);
    if starts.is_empty() {
        return Ok(Vec::new());
    }
    let waited = &mut unread::Waited::default();
    let since = unread::since(cluster, topic, &starts, waited, &mut Vec::new())?;
    let partitions: Vec<i32> = starts.iter().map(|start| start.partition).collect();
    // Older brokers do not have this API, others do not let everybody use it.
    let producers = cluster.producers(topic, &partitions).unwrap_or_default();
    let now = clock::now().0;
    let open = |start: &Start| {
        let owner = producers.get(&start.partition).and_then(|known| owner(known, start.offset));
        OpenTransaction {
            partition: start.partition,
            start_offset: owner.map_or(start.offset, |owner| owner.current_txn_start_offset),
            open_ms: since.get(&start.partition).map(|since| now.saturating_sub(since.0).max(0)),
            producer_id: owner.map(|owner| owner.producer_id),
        }
    };
    Ok(starts.iter().map(open).collect())
}

/// Where committed records end before the log does. `latest` has to be the older answer: then what
/// is written meanwhile does not count.
fn starts(latest: &Found, stable: &Found) -> Vec<Start> {
    let start = |(partition, latest): (&i32, &Option<i64>)| {
        let offset = stable.get(partition).copied().flatten()?;
        (Some(offset) < *latest).then_some(Start {
            partition: *partition,
            offset,
            last_epoch: None,
        })
    };
    latest.iter().filter_map(start).collect()
}

/// Whose transaction it is that consumers wait for at this offset. It may have begun before: then
/// its first records are deleted.
fn owner(producers: &[ProducerState], at: i64) -> Option<&ProducerState> {
    let open = producers.iter().filter(|one| (0..=at).contains(&one.current_txn_start_offset));
    open.min_by_key(|one| one.current_txn_start_offset)
}

pub(super) fn table(open: &[OpenTransaction]) -> Table {
    let head = ["partition", "committed up to", "open for", "producer"];
    let mut rows = vec![head.map(str::to_owned).to_vec()];
    let none = || "-".to_owned();
    rows.extend(open.iter().map(|one| {
        vec![
            one.partition.to_string(),
            one.start_offset.to_string(),
            one.open_ms.map_or_else(none, duration),
            one.producer_id.map_or_else(none, |id| id.to_string()),
        ]
    }));
    Table(rows)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_committed_may_end_before_the_log() {
        let latest = Found::from([(0, Some(9)), (1, Some(9)), (2, Some(9)), (3, None)]);
        let stable = Found::from([(0, Some(9)), (1, Some(4)), (2, Some(10)), (3, Some(0))]);
        assert_eq!(starts(&latest, &stable), [Start { partition: 1, offset: 4, last_epoch: None }]);
    }

    #[test]
    fn the_owner_is_the_first_that_began_there_or_before() {
        let producer = |producer_id, current_txn_start_offset| ProducerState {
            producer_id,
            current_txn_start_offset,
            ..Default::default()
        };
        let producers = [producer(1, -1), producer(2, 7), producer(3, 4)];
        for (at, expected) in [(3, None), (4, Some(3)), (9, Some(3))] {
            assert_eq!(owner(&producers, at).map(|one| one.producer_id), expected);
        }
    }
}
