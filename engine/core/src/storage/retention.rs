//! Retention: now and then all logs are asked which of their records are too old or too many. Those
//! are deleted as if a client had asked for it. Transactions that nobody ends are told then, too,
//! and silent producers forgotten.

use std::ops::Bound;

use crate::id::{AgingTime, Instant, Now, Offset};
use crate::io::context::Context;
use crate::io::event::Health;
use crate::log::Expired;
use crate::steady_time::SteadyTime;
use crate::storage::late::OpenTransactions;
use crate::storage::retention_report::RetentionReport;
use crate::storage::{LogSlot, Storage, Stored};
use crate::tiered;

/// Logs that are asked in one step.
const LOGS: usize = if cfg!(test) { 2 } else { 1_000 };

/// A step ends once it has looked at so many producers.
const PRODUCERS: usize = 1_000;

/// When logs are asked.
#[derive(Debug)]
pub(super) struct Expiry {
    pub(super) time: SteadyTime,
    pub(super) open: OpenTransactions,
    report: RetentionReport,
    interval_ms: u64,
    due: Instant,
    /// The last that was asked, where there were too many for a step.
    after: Option<LogSlot>,
    /// The log that a check has skipped because it was being compacted.
    skipped: Option<LogSlot>,
}

impl Expiry {
    pub(super) fn new(interval_ms: u64, longest_transaction_ms: u64) -> Expiry {
        let due = Instant::default().plus_ms(interval_ms);
        let open = OpenTransactions::new(longest_transaction_ms);
        let (time, report) = (SteadyTime::default(), RetentionReport::default());
        Expiry { time, open, report, interval_ms, due, after: None, skipped: None }
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.report.next_deadline().into_iter().chain([self.due]).min()
    }
}

impl Storage {
    pub(crate) fn aging_time(&mut self, now: Now) -> AgingTime {
        self.expiry.time.at(now)
    }

    pub(crate) fn report_expired(&mut self, expired: Expired, cx: &mut Context<'_>) {
        cx.fx.notices.extend(self.expiry.report.add(expired, cx.now.instant));
    }

    /// Whether it is neither offline nor about to stop.
    pub(crate) fn is_working(&self) -> bool {
        !self.is_offline() && !self.flusher.is_stopping()
    }

    /// Has a log begin a new segment, so that all it has now can be deleted later.
    pub(crate) fn close_segment(&mut self, slot: LogSlot, now: Now) {
        if self.logs.get_mut(&slot).is_some_and(|stored| stored.log.close_segment()) {
            self.has_more(slot, now);
        }
    }

    /// Deletes what logs keep no longer, if it is time to look for that.
    pub(super) fn expire(&mut self, cx: &mut Context<'_>) {
        // Read at every tick, so that a jump of the clock is seen when it happens.
        let time = self.expiry.time.at(cx.now);
        cx.fx.notices.extend(self.expiry.report.end_window(cx.now.instant));
        // A busy log is being compacted at nearly every check. A tick precedes the next compaction.
        if let Some(slot) = self.expiry.skipped.take_if(|slot| !self.cleaner.is_at(*slot))
            && self.is_working()
            && !cx.is_fenced
            && let Some(start) =
                self.logs.get_mut(&slot).and_then(|stored| expire_log(stored, time, cx))
        {
            self.delete_expired((slot, start), time, cx);
        }
        if self.expiry.due > cx.now.instant {
            return;
        }
        self.expiry.due = cx.now.instant.plus_ms(self.expiry.interval_ms);
        // The configs of a fenced broker may be out of date.
        if !self.is_working() || cx.is_fenced {
            return;
        }
        let from = self.expiry.after.map_or(Bound::Unbounded, Bound::Excluded);
        let logs = self.logs.range_mut((from, Bound::Unbounded)).take(LOGS);
        let (mut asked, mut last, mut expired, mut late) =
            (0, self.expiry.after, Vec::new(), Vec::new());
        let mut producers = 0;
        for (slot, stored) in logs {
            if stored.is_open() && stored.log.has_producers_to_check(cx.now) {
                producers += stored.log.producers().len();
                stored.log.expire_producers(Now { wall: time.steady, ..cx.now });
            }
            if producers >= PRODUCERS {
                break;
            }
            (asked, last) = (asked + 1, Some(*slot));
            let open = stored.log.producers().oldest_open();
            let open = open.map(|(first, open)| (first, open.producer));
            // The source ends those transactions, and their markers wait while a mirror is paused.
            let open =
                open.filter(|(_, id)| !(id.is_mirrored() && stored.log.config().is_mirrored));
            let log = (*slot, stored.log.partition());
            late.extend(self.expiry.open.look(log, open, cx.now.instant));
            // As in Kafka, nothing is deleted of what is being compacted.
            match self.cleaner.is_at(*slot) {
                true => self.expiry.skipped = Some(*slot),
                false => expired.extend(expire_log(stored, time, cx).map(|start| (*slot, start))),
            }
        }
        late.into_iter().for_each(|notice| cx.notice(notice));
        let is_over = asked < LOGS && producers < PRODUCERS;
        self.expiry.after = last.filter(|_| !is_over);
        if !is_over {
            self.expiry.due = cx.now.instant;
        }
        expired.into_iter().for_each(|one| self.delete_expired(one, time, cx));
    }

    fn delete_expired(
        &mut self,
        (slot, start): (LogSlot, Offset),
        time: AgingTime,
        cx: &mut Context<'_>,
    ) {
        if let Some(records) = self.logs[&slot].log.describe_expired(start, time) {
            cx.fx.notices.extend(self.expiry.report.add(records, cx.now.instant));
        }
        // An active segment may have been closed.
        self.has_more(slot, cx.now);
        self.delete_before(slot, start);
    }
}

/// In a cluster with a store only leaders apply retention. A follower's own settings could take its
/// start beyond the leader's, and its election would then delete those records from the store too.
fn expire_log(stored: &mut Stored, time: AgingTime, cx: &Context<'_>) -> Option<Offset> {
    if stored.health != Health::Online || !stored.is_open() {
        return None;
    }
    let (placement, log) = (&cx.placement, &mut stored.log);
    let state = placement.image().partition(log.partition());
    let follows =
        placement.is_clustered() && state.is_some_and(|it| it.leader != placement.broker());
    let is_empty = log.log_start() == log.watermarks().end().offset;
    if follows && !is_empty && tiered::owner(placement.image()).is_some() {
        log.forget_deleted_transactions();
        return None;
    }
    log.expire(time)
}
