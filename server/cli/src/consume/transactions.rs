//! Finds the open transactions that would cut a read of committed records short.

use std::collections::BTreeMap;
use std::ops::Range;
use std::thread;
use std::time::{Duration, Instant};

use corelog_client::isolation::Isolation;
use corelog_core::record::Record;

use super::positions::{self, Selection};
use super::printer::Print;
use super::{budget, named, read_range};
use crate::client::{Cluster, LATEST, Topic};
use crate::failure::Failure;
use crate::output::counted;
use crate::progress;

const PAUSE: Duration = Duration::from_millis(100);

/// By partition, the selected offsets of which an open transaction hides some.
pub(super) type HiddenOffsets = BTreeMap<i32, Range<i64>>;

/// How far a read has got, by partition.
#[derive(Debug, Default)]
pub(super) struct Reach {
    /// The ends of the offsets that it could see.
    pub(super) ends: BTreeMap<i32, i64>,
    /// For a partition that ran out of records, the timestamp to which `--oldest` went on in the
    /// others.
    pub(super) passed: BTreeMap<i32, i64>,
}

impl Reach {
    /// What the read could not see. A transaction may have ended between the wait and the read.
    pub(super) fn hidden(&self, mut held: HiddenOffsets) -> HiddenOffsets {
        held.retain(|partition, offsets| {
            offsets.start = offsets.start.max(self.ends.get(partition).copied().unwrap_or(0));
            offsets.start < offsets.end
        });
        held
    }

    /// The part of `hidden` that may have a record before the last one of a full page.
    pub(super) fn older(
        &self,
        cluster: &mut Cluster,
        topic: &Topic,
        hidden: HiddenOffsets,
    ) -> Result<HiddenOffsets, Failure> {
        cluster.set_isolation(Isolation::ReadUncommitted);
        let mut older = HiddenOffsets::new();
        for (partition, offsets) in hidden {
            let Some(&reached) = self.passed.get(&partition) else { continue };
            let mut first = FirstTimestamp(None);
            read_range(cluster, topic, partition, offsets.clone(), &mut first)?;
            if first.0.is_some_and(|timestamp| timestamp < reached) {
                older.insert(partition, offsets);
            }
        }
        Ok(older)
    }
}

/// Notes the first record's timestamp. A merge prints no later record of the partition before it.
struct FirstTimestamp(Option<i64>);

impl Print for FirstTimestamp {
    fn record(&mut self, _partition: i32, record: &Record<'_>) -> Result<bool, Failure> {
        self.0 = self.0.or(Some(record.timestamp.0));
        Ok(false)
    }

    fn wants(&self, _partition: i32) -> bool {
        self.0.is_none()
    }
}

/// Waits until the transactions that hide selected records have ended, for at most `patience`.
/// Returns the partitions in which one is still open. It also hides the committed records after its
/// start. Leaves the cluster at `read_committed`.
pub(super) fn await_ends(
    cluster: &mut Cluster,
    topic: &Topic,
    selection: &Selection,
    patience: Duration,
) -> Result<HiddenOffsets, Failure> {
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
            return Ok(spans.iter().map(|it| (it.partition, it.from..it.to)).collect());
        }
        progress::set("waiting for an open transaction");
        budget::check_cancelled()?;
        thread::sleep(PAUSE);
    }
}

/// In words: what a read lacks in these partitions.
pub(super) fn left_out(held: &HiddenOffsets) -> String {
    let partitions = Vec::from_iter(held.keys().copied());
    let (count, named) = (counted(held.len(), "partition"), named(&partitions));
    format!("left out the records from an open transaction on, in {count}: {named}")
}

/// The failure of a read that lacks those records.
pub(super) fn cut_short(held: &HiddenOffsets) -> Failure {
    Failure::Declined(format!(
        "the output is incomplete: {}. Try again when the transaction has ended; `corelog \
         transaction list` and `corelog transaction find-hanging` show it. --isolation-level \
         read_uncommitted prints all records, also aborted ones",
        left_out(held)
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_transaction_that_ends_before_the_read_hides_nothing() {
        for (end, expected) in [(1, Some(2..9)), (6, Some(6..9)), (9, None), (10, None)] {
            let reach = Reach { ends: BTreeMap::from([(0, end)]), ..Reach::default() };
            assert_eq!(
                reach.hidden(HiddenOffsets::from([(0, 2..9)])).remove(&0),
                expected,
                "{end}"
            );
        }
    }
}
