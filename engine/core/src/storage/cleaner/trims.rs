//! When the cleaner trims which log (docs/design/storage.md, erasure). A segment waits for an
//! interval, since a log that is deleted steadily often loses the whole file by then.

use std::collections::{BTreeMap, BTreeSet};

use super::{Cleaner, Loan};
use crate::cleaner::OffsetMap;
use crate::finding::{Finding, Findings};
use crate::id::{Instant, Offset, TopicPartition};
use crate::io::context::Context;
use crate::io::loan::{LoanRequest, ToLender};
use crate::log::Log;
use crate::storage::LogSlot;
use crate::storage::cleaning::Cleaning;
use crate::storage::cleaning_step::{CleanerView, Stopped};
use crate::storage::erasure::{ERASURE_LATE, LATE_MS};

/// Logs that are looked at in one step.
const LOGS: usize = 100;

/// The logs of a shard whose first segments have deleted records.
#[derive(Debug, Default)]
pub(super) struct Trims {
    interval_ms: u64,
    waiting: BTreeMap<LogSlot, Waiting>,
    /// The next attempt for each of them.
    attempts: BTreeSet<(Instant, LogSlot)>,
    /// Whether the present or last loan is for a trim. Trims and compactions take turns.
    pub(super) has_loan: bool,
    /// Whether the cleaner's next look is only for a trim, which may have been forgotten since.
    pub(super) has_timer: bool,
}

#[derive(Clone, Copy, Debug)]
struct Waiting {
    partition: TopicPartition,
    segment: Offset,
    due: Instant,
    attempt: Instant,
    needs_idle_directory: bool,
}

impl Trims {
    pub(super) fn new(interval_ms: u64) -> Trims {
        Trims { interval_ms, ..Trims::default() }
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.attempts.first().map(|(at, _)| *at)
    }

    /// A segment that waits already keeps its time.
    fn note(&mut self, slot: LogSlot, log: &Log, due: Instant) {
        let untrimmed = log.untrimmed();
        if self.waiting.get(&slot).map(|one| one.segment) == untrimmed {
            return;
        }
        self.forget(slot);
        if let Some(segment) = untrimmed {
            let (partition, needs_idle_directory) = (log.partition(), false);
            let waiting = Waiting { partition, segment, due, attempt: due, needs_idle_directory };
            self.waiting.insert(slot, waiting);
            self.attempts.insert((due, slot));
        }
    }

    pub(super) fn forget(&mut self, slot: LogSlot) {
        if let Some(one) = self.waiting.remove(&slot) {
            self.attempts.remove(&(one.attempt, slot));
        }
    }

    fn postpone(&mut self, slot: LogSlot, until: Instant) {
        if let Some(one) = self.waiting.get_mut(&slot) {
            self.attempts.remove(&(std::mem::replace(&mut one.attempt, until), slot));
            self.attempts.insert((until, slot));
        }
    }

    /// A trim has ended.
    pub(super) fn ended(
        &mut self,
        slot: LogSlot,
        how: &Result<u64, Stopped>,
        view: &CleanerView<'_>,
        now: Instant,
    ) {
        let later = now.plus_ms(self.interval_ms);
        match how {
            Ok(_) => {
                self.forget(slot);
                view.logs.get(&slot).into_iter().for_each(|it| self.note(slot, &it.log, later));
            }
            Err(Stopped::NeedsIdleDirectory) => {
                self.waiting.entry(slot).and_modify(|one| one.needs_idle_directory = true);
            }
            Err(Stopped::NeedsRoom(_) | Stopped::Failed(_)) => self.postpone(slot, later),
            Err(Stopped::Changed | Stopped::NeedsLargerLoan) => {}
        }
    }

    pub(super) fn add_findings(&self, now: Instant, findings: &mut Findings) {
        let late = self.waiting.values().filter(|one| now.ms_since(one.due) >= LATE_MS);
        findings.add_all(Vec::from_iter(late).into_iter().map(|one| {
            let minutes = now.ms_since(one.due) / 60_000;
            let problem = format!(
                "deleted records are still in the first segment, which was due to be rewritten \
                 {minutes} minutes ago"
            );
            let remedy = "free disk space for a copy of the segment, end the partition's open \
                          transactions, or repair the replica; a busy cleaner catches up by itself";
            Finding::note(ERASURE_LATE, problem, remedy).of(one.partition)
        }));
    }
}

impl Cleaner {
    /// A log's start may have moved. Its deleted records wait for an interval, up to `latest`.
    pub(in crate::storage) fn note_start(
        &mut self,
        (slot, log): (LogSlot, &Log),
        now: Instant,
        latest: Option<Instant>,
    ) {
        if !self.limits.is_enabled {
            return;
        }
        let due = now.plus_ms(self.trims.interval_ms);
        self.trims.note(slot, log, latest.map_or(due, |latest| due.min(latest)));
        if self.loan == Loan::None {
            self.trims.has_timer |= self.due.is_none();
            self.due = self.due.into_iter().chain(self.trims.next_deadline()).min();
        }
    }

    /// Requests a loan for the next log that can be trimmed. Returns whether there is one.
    pub(super) fn request_trim(&mut self, view: &CleanerView<'_>, cx: &mut Context<'_>) -> bool {
        let now = cx.now.instant;
        let retry = now.plus_ms(self.limits.backoff_ms.min(self.trims.interval_ms).max(1));
        let due = self.trims.attempts.iter().take_while(|(at, _)| *at <= now).take(LOGS);
        for slot in Vec::from_iter(due.map(|(_, slot)| *slot)) {
            self.trims.postpone(slot, retry);
            let Some(stored) = view.logs.get(&slot) else { continue };
            if !view.may_change(slot, stored) || stored.log.untrimmed().is_none() {
                continue;
            }
            if let Some(trim) = stored.log.trim() {
                (self.loan, self.trims.has_loan) = (Loan::Requested(slot), true);
                cx.send_to_lender(ToLender::Borrow(LoanRequest {
                    expected_keys: 0,
                    max_keys: 0,
                    copy_bytes: trim.source.end.bytes,
                    needs_idle_directory: self.trims.waiting[&slot].needs_idle_directory,
                }));
                return true;
            }
            if stored.log.untrimmed() == Some(stored.log.watermarks().end().position.segment) {
                self.rolls.push(slot);
            }
        }
        false
    }

    /// The trim for which the loan has come, unless its log has changed since the request.
    pub(super) fn begin_trim(
        &self,
        slot: LogSlot,
        view: &CleanerView<'_>,
        cx: &Context<'_>,
    ) -> Option<Cleaning> {
        let log = &view.logs.get(&slot)?.log;
        let trim = log.untrimmed().and_then(|_| log.trim())?;
        let buffers = (OffsetMap::default(), false, self.backlog.effort(self.limits.piece_bytes));
        Some(Cleaning::trim((slot, log), trim, buffers, cx))
    }
}
