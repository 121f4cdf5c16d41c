//! The cleaner of a shard: which log is compacted next, and when (Kafka's `LogCleanerManager`). One
//! at a time, the dirtiest first; how that goes is `cleaning`'s. Each compaction borrows the memory
//! for its keys from the `lender`.

mod runs;
mod trims;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use crate::cleaner::{OffsetMap, Uncleanable, Worked};
use crate::finding::Findings;
use crate::id::{AgingTime, Instant, Offset};
use crate::io::context::Context;
use crate::io::effect::Notice;
use crate::io::event::Outcome;
use crate::io::loan::{Concurrency, Grant, LoanRequest, ToLender};
use crate::io::request::Append;
use crate::io::setup::{CleanerLimits, ShardSetup};
use crate::limits::Limit;
use crate::log::{Dirt, Offsets};
use crate::storage::backlog::Backlog;
use crate::storage::cleaning::Cleaning;
use crate::storage::cleaning_step::{CleanerView, Progress, Step, Stopped};
use crate::storage::merge::Lacks;
use crate::storage::pauses::{Beside, Pauses};
use crate::storage::rate_share::RateShare;
use crate::storage::{LogSlot, Stored};
use runs::Runs;
use trims::Trims;

/// Logs that are looked at in one step.
const LOGS: usize = if cfg!(test) { 2 } else { 1_000 };

/// State of the cleaner.
#[derive(Debug)]
pub(super) struct Cleaner {
    limits: CleanerLimits,
    /// Makes the hashes of keys unknown to those who choose the keys.
    secret: [u8; 16],
    /// When it goes on, unless it waits for something else.
    due: Option<Instant>,
    /// The last log that was looked at, where there are too many for a step.
    after: Option<LogSlot>,
    /// The dirtiest of those, and whether any is compacted at all.
    dirtiest: Option<(Dirt, LogSlot)>,
    has_compacted: bool,
    cleaning: Option<Cleaning>,
    loan: Loan,
    pauses: Pauses,
    backlog: Backlog,
    /// The end of the last pause in favor of producers.
    yields_until: Instant,
    rate: RateShare,
    runs: BTreeMap<LogSlot, Runs>,
    /// The logs whose last compaction kept expired tombstones or markers for another replica.
    keeping: BTreeSet<LogSlot>,
    rolls: Vec<LogSlot>,
    trims: Trims,
}

/// The shard's part of the key buffer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Loan {
    None,
    /// Requested for this log.
    Requested(LogSlot),
    /// So many bytes, held until the job that frees the keys has ended.
    Held(u64),
}

impl Cleaner {
    pub(super) fn new(setup: &ShardSetup) -> Cleaner {
        Cleaner {
            limits: setup.limits.cleaner,
            secret: setup.incarnation.0,
            due: None,
            after: None,
            dirtiest: None,
            has_compacted: false,
            cleaning: None,
            loan: Loan::None,
            pauses: Pauses::default(),
            backlog: Backlog::new(setup.limits.cleaner.backlog_bytes),
            yields_until: Instant::default(),
            rate: RateShare::new(setup.limits.cleaner.bytes_per_second),
            runs: BTreeMap::new(),
            keeping: BTreeSet::new(),
            rolls: Vec::new(),
            trims: Trims::new(setup.limits.erase_interval_ms),
        }
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.due
    }

    /// There is a log that is to be compacted now and then.
    pub(super) fn wake(&mut self) {
        if self.limits.is_enabled && self.loan == Loan::None {
            // A distant trim must not hold up the look.
            let is_for_trim = std::mem::take(&mut self.trims.has_timer);
            self.due = self.due.filter(|_| !is_for_trim).or(Some(Instant::default()));
        }
    }

    /// A step has taken from `began` until now, for so many bytes: when the next one may begin.
    fn pause(&mut self, began: Instant, now: Instant, bytes: u64, is_busy: bool) {
        let took_us = now.0.saturating_sub(began.0);
        let for_others = if is_busy { self.pauses.after(took_us) } else { 0 };
        let for_others = for_others.min(self.backlog.max_pause_us(took_us));
        self.backlog.stepped(took_us, bytes, now);
        self.yields_until = Instant(now.0.saturating_add(for_others));
        self.rate.charge(began, bytes);
        self.due = Some(self.yields_until.max(self.rate.ready_at()));
    }

    /// Whether a compaction waits for the end of a pause.
    pub(super) fn is_paused(&self) -> bool {
        self.cleaning.is_some() && self.due.is_some()
    }

    pub(super) fn borrowed_key_bytes(&self) -> u64 {
        match self.loan {
            Loan::Held(bytes) => bytes,
            Loan::None | Loan::Requested(_) => 0,
        }
    }

    /// Other compactions have started or ended.
    pub(super) fn set_concurrency(&mut self, concurrency: Concurrency, now: Instant) {
        self.rate.set_shards(concurrency.compactions, now);
        if let Some(cleaning) = &mut self.cleaning {
            cleaning.set_earlier_copy_bytes(concurrency.earlier_copy_bytes);
            self.due = self.due.map(|_| self.yields_until.max(self.rate.ready_at()));
        }
    }

    /// Whether a step is under way.
    pub(super) fn beside(&self) -> Beside {
        match self.cleaning.is_some() && self.due.is_none() {
            true => Beside::Cleaning,
            false => Beside::Nothing,
        }
    }

    /// A journal write has taken so long, and a step of cleaning was under way beside it, or not.
    pub(super) fn journal_written(&mut self, us: u64, beside: Beside) {
        self.pauses.written(us, beside);
    }

    /// A log has been cleaned as far as can be, or not.
    /// `how` has the number of keys.
    fn ended(&mut self, slot: LogSlot, how: Result<u64, Stopped>, now: Instant) {
        self.due = None;
        if matches!(how, Err(Stopped::Failed(_) | Stopped::NeedsRoom(_))) {
            self.backlog.remove(slot);
        }
        if !matches!(how, Err(Stopped::Changed)) {
            self.runs.entry(slot).or_default().ended(how, self.limits.backoff_ms, now);
        }
    }

    /// How cleaning a log has gone.
    pub(super) fn runs(&self, slot: LogSlot) -> Runs {
        self.runs.get(&slot).cloned().unwrap_or_default()
    }

    pub(super) fn has_failed(&self, slot: LogSlot) -> bool {
        self.runs.get(&slot).is_some_and(|runs| runs.failure.is_some())
    }

    pub(super) fn forget(&mut self, slot: LogSlot) {
        self.runs.remove(&slot);
        self.backlog.remove(slot);
        self.keeping.remove(&slot);
        self.trims.forget(slot);
    }

    pub(super) fn keeping(&self) -> &BTreeSet<LogSlot> {
        &self.keeping
    }

    /// Whether this log is being cleaned.
    pub(super) fn is_at(&self, slot: LogSlot) -> bool {
        self.slot() == Some(slot)
    }

    /// The log that is being cleaned.
    pub(super) fn slot(&self) -> Option<LogSlot> {
        self.cleaning.as_ref().map(Cleaning::slot)
    }

    /// Whether the effect in flight is a barrier.
    pub(super) fn awaits_barrier(&self) -> bool {
        self.cleaning.as_ref().is_some_and(|cleaning| cleaning.lacks() == Lacks::Barrier)
    }

    /// The logs whose active segments are to be closed now.
    pub(super) fn take_rolls(&mut self) -> Vec<LogSlot> {
        std::mem::take(&mut self.rolls)
    }

    /// Other limits end a pause that followed from the old ones.
    pub(super) fn set_limits(&mut self, limits: CleanerLimits, now: Instant) {
        if self.limits != limits {
            self.limits = limits;
            self.rate.set_rate(limits.bytes_per_second, now);
            self.due = self.due.map(|due| due.min(now));
        }
    }

    /// Counts an append. Returns the milliseconds for which its producer must pause.
    pub(super) fn appended(&mut self, slot: LogSlot, append: &Append, cx: &mut Context<'_>) -> u16 {
        let (bytes, now) = (append.batch.len() as u64, cx.now.instant);
        if !self.backlog.appended(slot, bytes) {
            return 0;
        }
        if self.loan == Loan::None && self.backlog.is_growing() {
            self.due = Some(now);
        }
        let topic = cx.placement.image().topic_by_id(append.partition.topic);
        let state = topic.and_then(|topic| topic.partition(append.partition.index));
        if state.is_some_and(|state| !state.isr.contains(&cx.placement.broker())) {
            self.backlog.add_grace(slot, bytes);
        }
        let is_hindered = self.limits.bytes_per_second > 0 || self.has_failed(slot);
        if is_hindered || append.offsets != Offsets::Assigned || !self.backlog.is_over_limit(slot) {
            return 0;
        }
        if topic.is_some_and(|topic| topic.is_internal()) {
            return 0;
        }
        let had_throttled = self.backlog.has_throttled(slot);
        let ms = self.backlog.throttle(slot, bytes, now);
        if !had_throttled && self.backlog.has_throttled(slot) {
            let limit = Limit::CompactionBacklog(self.backlog.bytes_of(slot));
            cx.notice(Notice::LimitReached(append.partition, limit));
        }
        ms
    }

    pub(super) fn backlog_bytes(&self, slot: LogSlot) -> u64 {
        self.backlog.bytes_of(slot)
    }

    pub(super) fn add_findings(&self, now: Instant, findings: &mut Findings) {
        self.trims.add_findings(now, findings);
        self.backlog.add_findings(self.limits.bytes_per_second > 0, findings);
    }

    /// The manifest has recorded a log, perhaps with another closed segment.
    pub(super) fn on_recorded(
        &mut self,
        slot: LogSlot,
        view: &mut CleanerView<'_>,
        cx: &Context<'_>,
    ) {
        if self.limits.is_enabled && !self.is_at(slot) {
            let time = view.time.at(cx.now);
            self.measure((slot, &view.logs[&slot]), view, time, cx.now.instant);
        }
    }

    /// Updates the backlog for a log. Returns its dirt if its compaction is due and can start.
    fn measure(
        &mut self,
        (slot, stored): (LogSlot, &Stored),
        view: &CleanerView<'_>,
        time: AgingTime,
        now: Instant,
    ) -> Option<Dirt> {
        let is_ready = |runs: &Runs| runs.is_ready(view.disk.room_for_rewrites(), now);
        let dirt = stored.log.dirt(time, !view.disk.is_open());
        let dirt = dirt
            .filter(|_| view.may_change(slot, stored) && self.runs.get(&slot).is_none_or(is_ready));
        match dirt {
            Some(dirt) => self.backlog.add(slot, stored.log.partition(), dirt),
            None => self.backlog.remove(slot),
        }
        dirt
    }

    /// Goes on with cleaning, if it is time.
    pub(super) fn clean(&mut self, view: &mut CleanerView<'_>, cx: &mut Context<'_>) {
        if self.due.is_none_or(|due| due > cx.now.instant) {
            return;
        }
        self.due = None;
        if view.is_offline || view.is_stopping {
            return self.abandon_cleaning(view, cx);
        }
        match self.cleaning {
            Some(_) => self.clean_on(view, cx),
            None => self.look_for_dirt(view, cx),
        }
    }

    /// Looks at some more logs; at the end of all, requests a loan for the dirtiest.
    fn look_for_dirt(&mut self, view: &mut CleanerView<'_>, cx: &mut Context<'_>) {
        let (now, time) = (cx.now.instant, view.time.at(cx.now));
        let from = self.after.map_or(Bound::Unbounded, Bound::Excluded);
        let (mut seen, mut last) = (0, None);
        for (slot, stored) in view.logs.range((from, Bound::Unbounded)).take(LOGS) {
            (seen, last) = (seen + 1, Some(*slot));
            self.has_compacted |= stored.log.config().compaction.compacts;
            if view.wants_roll(*slot, stored) {
                self.rolls.push(*slot);
                self.runs.entry(*slot).and_modify(|runs| runs.rolled(now));
            }
            let Some(dirt) = self.measure((*slot, stored), view, time, now) else { continue };
            if self.dirtiest.is_none_or(|(most, _)| dirt.share > most.share) {
                self.dirtiest = Some((dirt, *slot));
            }
        }
        let is_over = seen < LOGS;
        self.after = last.filter(|_| !is_over);
        if !is_over {
            self.due = Some(now);
            return;
        }
        let dirtiest = self.dirtiest.take();
        if (dirtiest.is_none() || !self.trims.has_loan) && self.request_trim(view, cx) {
            return;
        }
        self.trims.has_loan = false;
        if let Some((dirt, slot)) = dirtiest {
            return self.request_loan(slot, dirt, view, cx);
        }
        let again = now.plus_ms(self.limits.backoff_ms);
        let again = std::mem::take(&mut self.has_compacted).then_some(again);
        self.trims.has_timer = again.is_none();
        self.due = again.into_iter().chain(self.trims.next_deadline()).min();
    }

    fn request_loan(
        &mut self,
        slot: LogSlot,
        dirt: Dirt,
        view: &CleanerView<'_>,
        cx: &mut Context<'_>,
    ) {
        let Some(log) = view.logs.get(&slot).map(|stored| &stored.log) else { return self.wake() };
        let sources = log.sources(Offset::ZERO, dirt.until);
        let sizes = || sources.iter().map(|source| source.end.bytes);
        // Segments are merged up to `segment.bytes`; a larger one is copied alone.
        let merged = sizes().sum::<u64>().min(log.config().segment_bytes);
        let Runs { expected_keys, needs_idle_directory, .. } = self.runs(slot);
        self.loan = Loan::Requested(slot);
        cx.send_to_lender(ToLender::Borrow(LoanRequest {
            expected_keys,
            max_keys: dirt.until.0.abs_diff(dirt.from.0),
            copy_bytes: sizes().fold(merged, u64::max),
            needs_idle_directory,
        }));
    }

    /// Starts the compaction, unless its log has been deleted or truncated since the request.
    pub(super) fn on_grant(
        &mut self,
        grant: Grant,
        concurrency: Concurrency,
        view: &mut CleanerView<'_>,
        cx: &mut Context<'_>,
    ) {
        let Loan::Requested(slot) = self.loan else { panic!("{grant:?} with {:?}", self.loan) };
        self.loan = Loan::Held(grant.key_bytes);
        self.cleaning = match self.trims.has_loan {
            true => self.begin_trim(slot, view, cx),
            false => self.begin_compaction(slot, grant, view, cx),
        };
        if self.cleaning.is_none() {
            return self.return_loan(cx);
        }
        self.set_concurrency(concurrency, cx.now.instant);
        self.clean_on(view, cx);
    }

    fn begin_compaction(
        &mut self,
        slot: LogSlot,
        grant: Grant,
        view: &mut CleanerView<'_>,
        cx: &Context<'_>,
    ) -> Option<Cleaning> {
        let (time, log) = (view.time.at(cx.now), &view.logs.get(&slot)?.log);
        let dirt = log.dirt(time, !view.disk.is_open())?;
        self.backlog.add(slot, log.partition(), dirt);
        let map = OffsetMap::new(self.secret, grant.key_bytes);
        let buffers = (map, !grant.is_largest, self.backlog.effort(self.limits.piece_bytes));
        Some(Cleaning::new((slot, log), dirt, buffers, time, cx))
    }

    fn return_loan(&mut self, cx: &mut Context<'_>) {
        self.loan = Loan::None;
        cx.send_to_lender(ToLender::Return);
        self.due = Some(cx.now.instant);
    }

    /// A cleaning outlives its effects and jobs.
    fn cleaning(&mut self) -> &mut Cleaning {
        self.cleaning.as_mut().expect("a step of a cleaning follows its end")
    }

    /// Ends the process if a cleaning is stuck, or has a step due while another is in flight.
    pub(super) fn check(&self, is_stopping: bool) {
        if let Some(cleaning) = &self.cleaning {
            cleaning.check_progress(self.due.is_some(), is_stopping);
            let needed = OffsetMap::bytes_for(cleaning.keys().unwrap_or(0));
            let loan = self.loan;
            assert!(needed <= self.borrowed_key_bytes(), "keys take {needed} bytes of {loan:?}");
        }
    }

    /// The next step, after a pause or at once.
    fn clean_on(&mut self, view: &mut CleanerView<'_>, cx: &mut Context<'_>) {
        let effort = self.backlog.effort(self.limits.piece_bytes);
        self.cleaning().set_effort(effort);
        let step = self.cleaning().next_piece(view, cx);
        self.settle_step(step, view, cx);
    }

    /// Ends the compaction, if there is one, as soon as none of its effects is in flight.
    pub(super) fn abandon_cleaning(&mut self, view: &mut CleanerView<'_>, cx: &mut Context<'_>) {
        self.settle_step(Err(Stopped::Changed), view, cx);
    }

    /// The same if its log has changed or left, or the shard is offline or stops.
    pub(super) fn abandon_if_obsolete(&mut self, view: &mut CleanerView<'_>, cx: &mut Context<'_>) {
        if self.cleaning().goes_on(view).is_err() {
            self.abandon_cleaning(view, cx);
        }
    }

    /// An effect that the cleaning waited for has ended.
    pub(super) fn on_cleaning(
        &mut self,
        outcome: Outcome,
        view: &mut CleanerView<'_>,
        cx: &mut Context<'_>,
    ) {
        let step = self.cleaning().on_cleaning(outcome, view, cx);
        self.settle_step(step, view, cx);
    }

    /// A job of the cleaning has ended.
    pub(super) fn on_worked(
        &mut self,
        worked: Result<Worked, Uncleanable>,
        view: &mut CleanerView<'_>,
        cx: &mut Context<'_>,
    ) {
        if matches!(worked, Ok(Worked::Freed)) {
            return self.return_loan(cx);
        }
        let step = self.cleaning().on_worked(worked, view, cx);
        self.settle_step(step, view, cx);
    }

    /// Schedules the next step of the cleaning, or ends it.
    fn settle_step(&mut self, step: Step, view: &mut CleanerView<'_>, cx: &mut Context<'_>) {
        if let Ok(Progress::Paused { began, bytes, is_busy }) = step {
            self.pause(began, cx.now.instant, bytes, is_busy);
        }
        let Some(cleaning) = &mut self.cleaning else { return };
        let keys = cleaning.keys();
        let how = match step {
            Ok(Progress::Done) => Some(Ok(keys.unwrap_or(0))),
            step => cleaning.settle(step.err(), view, cx).map(Err),
        };
        if let Some(how) = how
            && let Some(cleaning) = self.cleaning.take()
        {
            if self.trims.has_loan {
                self.due = None;
                self.trims.ended(cleaning.slot(), &how, view, cx.now.instant);
                return cleaning.free(view, cx);
            }
            if cleaning.has_kept_expired() && view.logs.contains_key(&cleaning.slot()) {
                self.keeping.insert(cleaning.slot());
            } else if how.is_ok() {
                self.keeping.remove(&cleaning.slot());
            }
            if let (Ok(_), Some(stored)) = (&how, view.logs.get(&cleaning.slot())) {
                let dirt = stored.log.dirt(view.time.at(cx.now), !view.disk.is_open());
                self.backlog.compacted(cleaning.slot(), dirt);
            }
            self.ended(cleaning.slot(), how, cx.now.instant);
            cleaning.free(view, cx);
        } else if let Some(needed) = keys.map(OffsetMap::bytes_for)
            && needed < self.borrowed_key_bytes()
        {
            self.loan = Loan::Held(needed);
            cx.send_to_lender(ToLender::Shrink(needed));
        }
    }
}

#[cfg(test)]
mod tests;
