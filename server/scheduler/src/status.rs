//! What is known of a partition, also while its scheduler starts again and again.

use std::time::Duration;

use corelog_schedule::Key;
use tokio::time::Instant;

use crate::report::{Due, PartitionReport};

/// An election or a restart of a broker takes less.
const FAILURE_PATIENCE: Duration = Duration::from_secs(10);
/// Kafka's default for a transaction's timeout.
const TRANSACTION_PATIENCE: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(crate) struct Status {
    report: PartitionReport,
    /// The timetable's earliest record, and how many it has.
    listed: (Option<Key>, u64),
    /// The same for the open transaction.
    sending: (Option<Key>, u64),
    is_read_to_end: bool,
    failure: Option<(Instant, String)>,
    /// The first offset of a producer's transaction that is open in the holding partition.
    open_transaction: Option<(Instant, i64)>,
    /// When the last refused record is due again.
    retry_ms: i64,
}

impl Status {
    pub(crate) fn new(topic: String, partition: i32) -> Status {
        let report = PartitionReport { topic, partition, ..PartitionReport::default() };
        Status { report, ..Status::default() }
    }

    pub(crate) fn list(&mut self, earliest: Option<Key>, waiting: u64) {
        self.listed = (earliest, waiting);
    }

    pub(crate) fn read_to_end(&mut self, open_transaction: Option<i64>, now: Instant) {
        self.is_read_to_end = true;
        if self.open_transaction.map(|(_, offset)| offset) != open_transaction {
            self.open_transaction = open_transaction.map(|offset| (now, offset));
        }
    }

    pub(crate) fn send(&mut self, earliest: Option<Key>, count: u64) {
        self.sending = (earliest, count);
    }

    /// The open transaction, which began at `began_ms`, is committed.
    pub(crate) fn commit(&mut self, refused: u64, began_ms: i64) {
        let (_, count) = std::mem::take(&mut self.sending);
        self.report.sent += count - refused;
        self.report.refused += refused;
        if began_ms >= self.retry_ms && self.listed.0.is_none_or(|key| key.due_ms > self.retry_ms) {
            self.report.refusal = None;
        }
        if count > 0 {
            self.failure = None;
        }
    }

    pub(crate) fn refuse(&mut self, reason: &str, retry_ms: i64) {
        self.report.refusal = Some(reason.to_owned());
        self.retry_ms = self.retry_ms.max(retry_ms);
    }

    pub(crate) fn delete(&mut self, count: u64) {
        self.report.deleted += count;
    }

    /// The timetable is dropped, and its open transaction with it.
    pub(crate) fn interrupt(&mut self) {
        let earliest = self.listed.0.into_iter().chain(self.sending.0).min();
        self.listed = (earliest, self.listed.1 + self.sending.1);
        (self.sending, self.is_read_to_end) = ((None, 0), false);
    }

    /// Returns whether this is news.
    pub(crate) fn fail(&mut self, why: String, now: Instant) -> bool {
        self.interrupt();
        let earlier = self.failure.take();
        let is_news = earlier.as_ref().is_none_or(|(_, earlier)| *earlier != why);
        self.failure = Some((earlier.map_or(now, |(since, _)| since), why));
        is_news
    }

    /// The scheduler has nothing to do.
    pub(crate) fn rest(&mut self) {
        if self.is_read_to_end {
            self.failure = None;
        }
    }

    pub(crate) fn report(&self, now: Instant) -> PartitionReport {
        let earliest = self.listed.0.into_iter().chain(self.sending.0).min();
        let failure = self.failure.as_ref().filter(|(since, _)| now - *since >= FAILURE_PATIENCE);
        let open = self.open_transaction.filter(|(since, _)| now - *since >= TRANSACTION_PATIENCE);
        let open = open.map(|(_, offset)| {
            format!("a producer's transaction, open from offset {offset} on, hides later records")
        });
        PartitionReport {
            waiting: self.is_read_to_end.then_some(self.listed.1 + self.sending.1),
            next: earliest.map(|key| Due { at_ms: key.due_ms, offset: key.offset }),
            problem: failure.map(|(_, why)| why.clone()).or(open),
            ..self.report.clone()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_is_waiting_until_its_transaction_commits() {
        let (mut status, now) = (Status::default(), Instant::now());
        status.read_to_end(None, now);
        status.list(Some(Key { due_ms: 9, offset: 0 }), 1);
        status.send(Some(Key { due_ms: 5, offset: 1 }), 2);
        let first = Some(Due { at_ms: 5, offset: 1 });
        assert_eq!((status.report(now).waiting, status.report(now).next), (Some(3), first));
        assert!(status.fail("cut off".into(), now));
        assert!(!status.fail("cut off".into(), now + FAILURE_PATIENCE));
        assert_eq!((status.report(now).problem, status.report(now).next), (None, first));
        assert_eq!(status.report(now + FAILURE_PATIENCE).problem.as_deref(), Some("cut off"));
        status.send(None, 2);
        status.commit(0, 5);
        let report = status.report(now + FAILURE_PATIENCE);
        assert_eq!((report.sent, report.problem), (2, None));
    }

    #[test]
    fn a_refusal_is_reported_until_its_record_is_sent() {
        let (mut status, now) = (Status::default(), Instant::now());
        status.refuse("no key", 100);
        for (began_ms, refused, is_reported) in [(0, 1, true), (50, 0, true), (100, 0, false)] {
            status.send(None, 1);
            status.commit(refused, began_ms);
            assert_eq!(status.report(now).refusal.is_some(), is_reported, "at {began_ms}");
        }
        assert_eq!((status.report(now).sent, status.report(now).refused), (2, 1));
    }
}
