//! Transactions that stay open for longer than any may: their coordinator has lost them, and
//! readers of committed records wait for them.

use std::collections::BTreeMap;

use crate::finding::{Finding, Findings};
use crate::id::{Instant, Offset, ProducerId, TopicPartition};
use crate::io::effect::{LateTransaction, Notice};
use crate::log::Log;
use crate::storage::LogSlot;

/// Milliseconds more than the longest timeout (Kafka's `LATE_TRANSACTION_BUFFER_MS`).
const GRACE_MS: u64 = 5 * 60 * 1_000;

/// The open transactions that were found when their logs were looked at last.
#[derive(Debug)]
pub(super) struct OpenTransactions {
    longest_ms: u64,
    found: BTreeMap<LogSlot, Found>,
}

#[derive(Clone, Copy, Debug)]
struct Found {
    first: Offset,
    /// When it was found first. What its records say may be any time.
    since: Instant,
    is_told: bool,
}

impl OpenTransactions {
    pub(super) fn new(longest_ms: u64) -> OpenTransactions {
        OpenTransactions { longest_ms: longest_ms.saturating_add(GRACE_MS), found: BTreeMap::new() }
    }

    /// A log's oldest open transaction is this one, or it has none; what an operator should know of
    /// it, which is told once.
    pub(super) fn look(
        &mut self,
        (slot, partition): (LogSlot, TopicPartition),
        open: Option<(Offset, ProducerId)>,
        now: Instant,
    ) -> Option<Notice> {
        let Some((first, producer)) = open else {
            self.found.remove(&slot);
            return None;
        };
        let fresh = Found { first, since: now, is_told: false };
        let found = self.found.entry(slot).or_insert(fresh);
        if found.first != first {
            *found = fresh;
        }
        let ms = now.ms_since(found.since);
        if found.is_told || ms < self.longest_ms {
            return None;
        }
        found.is_told = true;
        Some(Notice::LateTransaction(LateTransaction { partition, producer, first, ms }))
    }

    /// Names the late transactions that are still open in the logs that this broker leads.
    pub(super) fn add_findings<'a>(
        &self,
        led: impl Fn(LogSlot) -> Option<&'a Log>,
        findings: &mut Findings,
    ) {
        let late = self.found.iter().filter(|(_, found)| found.is_told);
        let open = late.filter_map(|(slot, found)| {
            let log = led(*slot)?;
            let (first, open) = log.producers().oldest_open()?;
            (first == found.first).then_some((log.partition(), first, open.producer.0))
        });
        findings.add_all(Vec::from_iter(open).into_iter().map(|(partition, first, producer)| {
            let problem = format!(
                "a transaction has outlived transaction.max.timeout.ms, and read_committed \
                 consumers wait at offset {first}"
            );
            let remedy = format!(
                "find its transactional id, if any, with `corelog transaction list --producer \
                 {producer}`, and end the transaction with `corelog transaction abort`"
            );
            Finding::fault("transaction_hanging", problem, remedy).of(partition)
        }));
    }

    /// A log is no more.
    pub(super) fn forget(&mut self, slot: LogSlot) {
        self.found.remove(&slot);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::{PartitionIndex, TopicId};

    #[test]
    fn a_transaction_that_nobody_ends_is_told_once() {
        let partition = TopicPartition { topic: TopicId([1; 16]), index: PartitionIndex(0) };
        let log = (LogSlot(0), partition);
        let mut open = OpenTransactions::new(1_000);
        let late = GRACE_MS + 1_000;
        let rows = [
            (Some(5), 0, false),
            (Some(5), late - 1, false),
            (Some(5), late, true),
            (Some(5), 2 * late, false),
            // The next one has its own time.
            (Some(9), 2 * late, false),
            (Some(9), 3 * late, true),
            (None, 3 * late, false),
            (Some(9), 3 * late, false),
        ];
        for (first, ms, told) in rows {
            let found = first.map(|first| (Offset(first), ProducerId(7)));
            let notice = open.look(log, found, Instant(0).plus_ms(ms));
            assert_eq!(notice.is_some(), told, "{first:?} at {ms}");
        }
    }
}
