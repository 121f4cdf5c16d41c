//! The cleaner of a shard: which log is compacted next, and when (Kafka's `LogCleanerManager`). One
//! at a time, the dirtiest first; how that goes is `cleaning`'s.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use crate::cleaner::{OffsetMap, Uncleanable, Worked};
use crate::id::{AgingTime, Instant};
use crate::io::context::Context;
use crate::io::event::{Health, Outcome};
use crate::io::setup::{CleanerLimits, ShardSetup};
use crate::log::Dirt;
use crate::storage::LogSlot;
use crate::storage::cleaning::Cleaning;
use crate::storage::cleaning_step::{CleanerView, Progress, Step, Stopped};
use crate::storage::merge::Lacks;
use crate::storage::pauses::{Beside, Pauses};

/// Logs that are looked at in one step.
const LOGS: usize = if cfg!(test) { 2 } else { 1_000 };

/// A log that fails again and again is tried after twice the time, so often.
const MOST_DOUBLINGS: u32 = 8;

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
    pauses: Pauses,
    runs: BTreeMap<LogSlot, Runs>,
}

/// How cleaning a log has gone since the start.
#[derive(Clone, Debug, Default)]
pub(super) struct Runs {
    /// When it was done last.
    pub(super) cleaned: Option<Instant>,
    /// Why it could not be done since.
    pub(super) failure: Option<Arc<str>>,
    /// So often in a row.
    failures: u32,
    /// Not before this is it tried again.
    again: Instant,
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
            pauses: Pauses::default(),
            runs: BTreeMap::new(),
        }
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.due
    }

    /// There is a log that is to be compacted now and then.
    pub(super) fn wake(&mut self) {
        if self.limits.is_enabled && self.cleaning.is_none() {
            self.due.get_or_insert_default();
        }
    }

    /// A step has taken from `began` until now, for so many bytes: when the next one may begin.
    fn pause(&mut self, began: Instant, now: Instant, bytes: u64, is_busy: bool) {
        let took_us = now.0.saturating_sub(began.0);
        let for_others = if is_busy { self.pauses.after(took_us) } else { 0 };
        let for_rate = bytes.saturating_mul(1_000_000).checked_div(self.limits.bytes_per_second);
        let for_rate = for_rate.unwrap_or(0).saturating_sub(took_us);
        self.due = Some(Instant(now.0.saturating_add(for_others.max(for_rate))));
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
    fn ended(&mut self, slot: LogSlot, how: Result<(), Stopped>, now: Instant) {
        self.due = Some(now);
        let why = match how {
            Ok(()) => {
                self.runs.insert(slot, Runs { cleaned: Some(now), ..Runs::default() });
                return;
            }
            Err(Stopped::Changed) => return,
            Err(Stopped::Failed(why)) => why,
        };
        let runs = self.runs.entry(slot).or_default();
        runs.again = now.plus_ms(self.limits.backoff_ms << runs.failures.min(MOST_DOUBLINGS));
        runs.failures += 1;
        runs.failure = Some(why.into());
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

    fn is_ready(&self, slot: LogSlot, now: Instant) -> bool {
        self.runs.get(&slot).is_none_or(|runs| runs.again <= now)
    }

    /// Other limits end a pause that followed from the old ones.
    pub(super) fn set_limits(&mut self, limits: CleanerLimits, now: Instant) {
        if self.limits != limits {
            self.limits = limits;
            self.due = self.due.map(|due| due.min(now));
            self.cleaning.iter_mut().for_each(|one| one.set_piece_bytes(limits.piece_bytes));
        }
    }

    /// Goes on with cleaning, if it is time.
    pub(super) fn clean(&mut self, view: &mut CleanerView<'_>, cx: &mut Context<'_>) {
        if self.due.is_none_or(|due| due > cx.now.instant) {
            return;
        }
        self.due = None;
        if view.is_offline {
            return self.abandon_cleaning(view, cx);
        }
        if view.is_stopping {
            return;
        }
        match self.cleaning {
            Some(_) => self.clean_on(view, cx),
            None => self.look_for_dirt(view, cx),
        }
    }

    /// Looks at some more logs; at the end of all, begins with the dirtiest.
    fn look_for_dirt(&mut self, view: &mut CleanerView<'_>, cx: &mut Context<'_>) {
        let (now, time) = (cx.now.instant, view.time.at(cx.now));
        let from = self.after.map_or(Bound::Unbounded, Bound::Excluded);
        let (mut seen, mut last) = (0, None);
        for (slot, stored) in view.logs.range((from, Bound::Unbounded)).take(LOGS) {
            (seen, last) = (seen + 1, Some(*slot));
            self.has_compacted |= stored.log.config().compaction.compacts;
            let is_open = stored.health == Health::Online && stored.is_open();
            let dirt = stored.log.dirt(time).filter(|_| is_open && view.departing != Some(*slot));
            let Some(dirt) = dirt.filter(|_| self.is_ready(*slot, now)) else { continue };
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
        match self.dirtiest.take() {
            Some((_, slot)) => self.begin_cleaning(slot, time, view, cx),
            None if std::mem::take(&mut self.has_compacted) => {
                self.due = Some(now.plus_ms(self.limits.backoff_ms));
            }
            None => {}
        }
    }

    /// Begins to compact a log.
    fn begin_cleaning(
        &mut self,
        slot: LogSlot,
        now: AgingTime,
        view: &mut CleanerView<'_>,
        cx: &mut Context<'_>,
    ) {
        let Some(stored) = view.logs.get(&slot) else { return self.wake() };
        // The log may have been truncated since the step that chose it.
        let Some(dirt) = stored.log.dirt(now) else { return self.wake() };
        let buffers = (OffsetMap::new(self.secret, self.limits.map_bytes), self.limits.piece_bytes);
        self.cleaning = Some(Cleaning::new((slot, &stored.log), dirt, buffers, now, cx));
        self.clean_on(view, cx);
    }

    /// A cleaning outlives its effects and jobs.
    fn cleaning(&mut self) -> &mut Cleaning {
        self.cleaning.as_mut().expect("a step of a cleaning follows its end")
    }

    /// Ends the process if a cleaning is stuck, or has a step due while another is in flight.
    pub(super) fn check(&self, is_stopping: bool) {
        self.cleaning.iter().for_each(|one| one.check_progress(self.due.is_some(), is_stopping));
    }

    /// The next step, after a pause or at once.
    fn clean_on(&mut self, view: &mut CleanerView<'_>, cx: &mut Context<'_>) {
        let step = self.cleaning().next_piece(view, cx);
        self.settle_step(step, view, cx);
    }

    /// The shard is offline: nothing is cleaned any more.
    fn abandon_cleaning(&mut self, view: &mut CleanerView<'_>, cx: &mut Context<'_>) {
        self.settle_step(Err(Stopped::Changed), view, cx);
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
        let step = self.cleaning().on_worked(worked, view, cx);
        self.settle_step(step, view, cx);
    }

    /// Schedules the next step of the cleaning, or ends it.
    fn settle_step(&mut self, step: Step, view: &mut CleanerView<'_>, cx: &mut Context<'_>) {
        if let Ok(Progress::Paused { began, bytes, is_busy }) = step {
            self.pause(began, cx.now.instant, bytes, is_busy);
        }
        let Some(cleaning) = &mut self.cleaning else { return };
        let how = match step {
            Ok(Progress::Done) => Some(Ok(())),
            step => cleaning.settle(step.err(), view, cx).map(Err),
        };
        if let Some(how) = how
            && let Some(cleaning) = self.cleaning.take()
        {
            self.ended(cleaning.slot(), how, cx.now.instant);
            cleaning.free(view, cx);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_is_followed_by_a_pause_that_keeps_the_rate() {
        // Bytes a second, and when the step after one of 10 ms and a megabyte is due.
        for (rate, due_ms) in [(1_000_000, 1_000), (50_000_000, 20), (1 << 40, 10)] {
            let mut cleaner = Cleaner::new(&ShardSetup::small([]));
            cleaner.limits.bytes_per_second = rate;
            cleaner.pause(Instant(0), Instant(0).plus_ms(10), 1_000_000, false);
            assert_eq!(cleaner.next_deadline(), Some(Instant(0).plus_ms(due_ms)), "{rate}");
        }
    }

    #[test]
    fn a_log_that_fails_again_waits_twice_as_long() {
        let mut cleaner = Cleaner::new(&ShardSetup::small([]));
        cleaner.limits.backoff_ms = 100;
        for ms in [100, 200, 400] {
            cleaner.ended(LogSlot(0), Err(Stopped::Failed("damaged".into())), Instant(0));
            let ready = [ms - 1, ms].map(|ms| cleaner.is_ready(LogSlot(0), Instant(0).plus_ms(ms)));
            assert_eq!(ready, [false, true], "{ms}");
        }
    }
}
