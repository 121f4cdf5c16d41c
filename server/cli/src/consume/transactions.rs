//! Finds the open transactions that would cut a read of committed records short.

use std::thread;
use std::time::{Duration, Instant};

use corelog_client::isolation::Isolation;

use super::positions::{self, Selection};
use super::{budget, named};
use crate::client::{Cluster, LATEST, Topic};
use crate::failure::Failure;
use crate::output::counted;
use crate::progress;

const PAUSE: Duration = Duration::from_millis(100);

/// Waits until the transactions that hide selected records have ended, for at most `patience`.
/// Returns the partitions in which one is still open. It also hides the committed records after its
/// start. Leaves the cluster at `read_committed`.
pub(super) fn await_ends(
    cluster: &mut Cluster,
    topic: &Topic,
    selection: &Selection,
    patience: Duration,
) -> Result<Vec<i32>, Failure> {
    // In this order, so that only records that are there now count.
    cluster.set_isolation(Isolation::ReadUncommitted);
    let mut spans =
        positions::spans(cluster, topic, &Selection { follow: false, ..selection.clone() })?;
    cluster.set_isolation(Isolation::ReadCommitted);
    spans.retain(|it| it.from < it.to);
    let began = Instant::now();
    loop {
        let partitions = Vec::from_iter(spans.iter().map(|it| it.partition));
        let stable = cluster.offsets(topic, &partitions, LATEST)?;
        spans.retain(|it| stable[&it.partition].is_some_and(|stable| stable < it.to));
        if spans.is_empty() || began.elapsed() >= patience {
            return Ok(spans.iter().map(|it| it.partition).collect());
        }
        progress::set("waiting for an open transaction");
        budget::check_cancelled()?;
        thread::sleep(PAUSE);
    }
}

/// In words: what a read lacks in these partitions.
pub(super) fn left_out(held: &[i32]) -> String {
    let (count, named) = (counted(held.len(), "partition"), named(held));
    format!("left out the records from an open transaction on, in {count}: {named}")
}

/// The failure of a read that lacks those records.
pub(super) fn cut_short(held: &[i32]) -> Failure {
    Failure::Declined(format!(
        "the output is incomplete: {}. Try again when the transaction has ended; `corelog \
         transaction list` and `corelog transaction find-hanging` show it. --isolation-level \
         read_uncommitted prints all records, also aborted ones",
        left_out(held)
    ))
}
