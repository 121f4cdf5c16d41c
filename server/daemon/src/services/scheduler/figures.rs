//! Makes a holding topic's metrics from the reports on its partitions.

use std::collections::BTreeMap;

use corelog_metrics::scheduler::HoldingFigures;
use corelog_scheduler::assignment::Holding;
use corelog_scheduler::report::PartitionReport;

/// By the id of the holding topic.
pub(super) type Tallies = BTreeMap<[u8; 16], Tally>;

/// What outlasts a process of the scheduler, and the leadership of a single partition.
#[derive(Default)]
pub(super) struct Tally {
    /// The sent, refused and deleted records. They must not fall when a partition leaves.
    totals: [u64; 3],
    /// The same in each partition's last report.
    counted: BTreeMap<i32, [u64; 3]>,
    /// As of the last reports that covered all partitions.
    overdue_ms: u64,
    /// The time of the first survey after those.
    unknown_since_ms: Option<i64>,
}

impl Tally {
    /// While a partition's state is unknown, its records count as becoming overdue. So the alert
    /// also fires for a scheduler that is down.
    pub(super) fn advance(
        &mut self,
        holding: &Holding,
        reports: &[&PartitionReport],
        now_ms: i64,
    ) -> HoldingFigures {
        self.counted.retain(|partition, _| holding.led.contains_key(partition));
        reports.iter().for_each(|report| self.count(report));
        let since = |at_ms: i64| u64::try_from(now_ms.saturating_sub(at_ms)).unwrap_or(0);
        let earliest = reports.iter().filter_map(|one| Some(one.next.as_ref()?.at_ms)).min();
        let mut overdue_ms = earliest.map_or(0, since);
        let is_complete = reports.len() == holding.led.len();
        let waiting = reports.iter().map(|one| one.waiting).sum::<Option<u64>>();
        let waiting = waiting.filter(|_| is_complete);
        if waiting.is_some() {
            (self.overdue_ms, self.unknown_since_ms) = (overdue_ms, None);
        } else {
            let unknown_ms = since(*self.unknown_since_ms.get_or_insert(now_ms));
            overdue_ms = overdue_ms.max(self.overdue_ms.saturating_add(unknown_ms));
        }
        let [sent, refused, deleted] = self.totals;
        HoldingFigures { topic: holding.name.clone(), waiting, overdue_ms, sent, refused, deleted }
    }

    fn count(&mut self, report: &PartitionReport) {
        let counts = [report.sent, report.refused, report.deleted];
        let last = self.counted.insert(report.partition, counts).unwrap_or_default();
        let has_restarted = counts.iter().zip(last).any(|(count, last)| *count < last);
        for ((total, count), last) in self.totals.iter_mut().zip(counts).zip(last) {
            *total += if has_restarted { count } else { count - last };
        }
    }
}
