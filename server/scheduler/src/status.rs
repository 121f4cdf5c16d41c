//! What is known of a partition, also while its scheduler starts again and again.

use std::time::Duration;

use corelog_schedule::Key;
use tokio::time::Instant;

use crate::report::{Due, PartitionReport};

/// An election or a restart of a broker takes less.
const FAILURE_PATIENCE: Duration = Duration::from_secs(10);
/// Kafka's default for a transaction's timeout.
const TRANSACTION_PATIENCE: Duration = Duration::from_secs(60);

/// The loop that reads new records, and the one that reads old ones.
#[derive(Clone, Copy)]
pub(crate) enum Reader {
    New,
    Old,
}

/// What a committed transaction has done.
#[derive(Default)]
pub(crate) struct Outcome {
    pub(crate) sent: u64,
    pub(crate) refused: u64,
    pub(crate) deleted: u64,
    /// When the last refused record is due again, and a reason.
    pub(crate) refusal: Option<(i64, String)>,
}

/// Since when something fails, and its latest reason.
type Failure = Option<(Instant, String)>;

fn renew(failure: &mut Failure, why: Option<String>, now: Instant) {
    *failure = why.map(|why| (failure.as_ref().map_or(now, |(since, _)| *since), why));
}

#[derive(Default)]
pub(crate) struct Status {
    report: PartitionReport,
    /// The timetable's earliest record, and how many it has.
    listed: (Option<Key>, u64),
    /// The same for the open transaction.
    sending: (Option<Key>, u64),
    is_read_to_end: bool,
    /// When no record was due. One that comes with an earlier time is not late by the difference.
    idle_ms: i64,
    failure: Failure,
    /// For each [`Reader`].
    unreadable: [Failure; 2],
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

    fn earliest(&self) -> Option<Key> {
        self.listed.0.into_iter().chain(self.sending.0).min()
    }

    pub(crate) fn list(&mut self, earliest: Option<Key>, waiting: u64) {
        self.listed = (earliest, waiting);
    }

    pub(crate) fn read(&mut self, reader: Reader, failure: Option<String>, now: Instant) {
        renew(&mut self.unreadable[reader as usize], failure, now);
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
    pub(crate) fn commit(&mut self, outcome: &Outcome, began_ms: i64) {
        if std::mem::take(&mut self.sending).1 > 0 {
            self.failure = None;
        }
        self.report.sent += outcome.sent;
        self.report.refused += outcome.refused;
        self.report.deleted += outcome.deleted;
        self.passed(began_ms);
        if let Some((retry_ms, reason)) = &outcome.refusal {
            self.report.refusal = Some(reason.clone());
            self.retry_ms = self.retry_ms.max(*retry_ms);
        }
    }

    /// The scheduler has nothing to do.
    pub(crate) fn rest(&mut self, now_ms: i64) {
        if self.is_read_to_end {
            self.failure = None;
        }
        self.passed(now_ms);
    }

    /// The scheduler has done what it could at this time.
    fn passed(&mut self, now_ms: i64) {
        if !self.is_read_to_end {
            return;
        }
        let next_ms = self.earliest().map_or(i64::MAX, |key| key.due_ms);
        if next_ms > now_ms && self.open_transaction.is_none() {
            self.idle_ms = now_ms;
        }
        if now_ms >= self.retry_ms && next_ms > self.retry_ms {
            self.report.refusal = None;
        }
    }

    /// The timetable is dropped, and its open transaction with it.
    pub(crate) fn interrupt(&mut self) {
        self.listed = (self.earliest(), self.listed.1 + self.sending.1);
        (self.sending, self.is_read_to_end) = ((None, 0), false);
    }

    /// Returns whether this is news.
    pub(crate) fn fail(&mut self, why: String, now: Instant) -> bool {
        self.interrupt();
        let is_news = self.failure.as_ref().is_none_or(|(_, earlier)| *earlier != why);
        renew(&mut self.failure, Some(why), now);
        is_news
    }

    pub(crate) fn report(&self, now: Instant) -> PartitionReport {
        let mut failures = self.failure.iter().chain(self.unreadable.iter().flatten());
        let failure = failures.find(|(since, _)| now - *since >= FAILURE_PATIENCE);
        let open = self.open_transaction.filter(|(since, _)| now - *since >= TRANSACTION_PATIENCE);
        let open = open.map(|(_, offset)| {
            format!("a producer's transaction, open from offset {offset} on, hides later records")
        });
        let due = |key: Key| Due { at_ms: key.due_ms.max(self.idle_ms), offset: key.offset };
        PartitionReport {
            waiting: self.is_read_to_end.then_some(self.listed.1 + self.sending.1),
            next: self.earliest().map(due),
            problem: failure.map(|(_, why)| why.clone()).or(open),
            ..self.report.clone()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn started() -> (Status, Instant) {
        let (mut status, now) = (Status::default(), Instant::now());
        status.read_to_end(None, now);
        (status, now)
    }

    #[test]
    fn a_record_is_waiting_until_its_transaction_commits() {
        let (mut status, now) = started();
        status.list(Some(Key { due_ms: 9, offset: 0 }), 1);
        status.send(Some(Key { due_ms: 5, offset: 1 }), 2);
        let first = Some(Due { at_ms: 5, offset: 1 });
        assert_eq!((status.report(now).waiting, status.report(now).next), (Some(3), first));
        assert!(status.fail("cut off".into(), now));
        assert!(!status.fail("cut off".into(), now + FAILURE_PATIENCE));
        assert_eq!((status.report(now).problem, status.report(now).next), (None, first));
        assert_eq!(status.report(now + FAILURE_PATIENCE).problem.as_deref(), Some("cut off"));
        status.send(None, 2);
        status.commit(&Outcome { sent: 2, ..Outcome::default() }, 5);
        let report = status.report(now + FAILURE_PATIENCE);
        assert_eq!((report.sent, report.problem), (2, None));
    }

    #[test]
    fn a_refusal_is_reported_until_its_record_is_sent_or_gone() {
        let (mut status, now) = started();
        let refusal = Some((100, "no key".to_owned()));
        status.commit(&Outcome { refused: 1, refusal, ..Outcome::default() }, 0);
        for (now_ms, next_ms, is_reported) in [(50, 100, true), (200, 100, true), (200, 900, false)]
        {
            status.list(Some(Key { due_ms: next_ms, offset: 0 }), 1);
            status.rest(now_ms);
            assert_eq!(status.report(now).refusal.is_some(), is_reported, "at {now_ms}");
        }
    }

    #[test]
    fn a_record_is_not_late_before_it_has_come() {
        let (mut status, now) = started();
        status.rest(1000);
        status.list(Some(Key { due_ms: 5, offset: 1 }), 1);
        status.rest(2000);
        assert_eq!(status.report(now).next, Some(Due { at_ms: 1000, offset: 1 }));
    }

    #[test]
    fn a_read_that_keeps_failing_is_reported_while_the_other_succeeds() {
        let (mut status, now) = started();
        let later = now + FAILURE_PATIENCE;
        status.read(Reader::Old, Some("no store".into()), now);
        status.read(Reader::New, None, later);
        status.rest(0);
        assert_eq!(status.report(later).problem.as_deref(), Some("no store"));
        status.read(Reader::Old, None, later);
        assert_eq!(status.report(later).problem, None);
    }
}
