//! The pauses of records that wait for their next delivery. No pause is stored: its length follows
//! from the delivery count, and a load begins it again.

use crate::id::{Instant, Offset};
use crate::share::DeliveryState;
use crate::share::partition::SharePartition;
use crate::share::partition::ranges::{Pause, Range};
use crate::share::settings::ShareGroupConfig;

/// Ranges whose pauses one call ends or adapts.
const RESUMED: usize = 1_024;

impl Range {
    /// Makes the records wait from `since` on, if they are to be delivered again after a back-off.
    pub(super) fn pause_from(&mut self, since: Instant, config: &ShareGroupConfig) {
        let backoff = config.backoff.filter(|_| self.state == DeliveryState::Available);
        let until = backoff.map(|backoff| backoff.end(since, self.origin, self.delivery_count));
        self.pause = until.map(|until| Pause { since, until });
    }
}

impl SharePartition {
    /// Begins the pauses of a state that was just loaded, and joins its finished ranges.
    pub fn begin_backoff(&mut self, now: Instant, config: &ShareGroupConfig) {
        if config.backoff.is_none() {
            return;
        }
        let mut first = self.start();
        while let Some(range) = self.ranges.get(first) {
            match range.delivery_count > 0 && range.state == DeliveryState::Available {
                true => self.ranges.update(first, |range| range.pause_from(now, config)),
                false => self.ranges.join_settled(first),
            }
            first = self.end_of(first);
        }
    }

    /// Gives the running pauses the length that the group's configs have now. If those are many,
    /// some are left for [`adapt_more`](Self::adapt_more), and no pause ends until it has done all.
    pub fn adapt_pauses(&mut self, config: &ShareGroupConfig) {
        self.unadapted = Some(Offset::ZERO);
        self.adapt_more(config);
    }

    /// Adapts some of the pauses that were left, and returns their number.
    pub fn adapt_more(&mut self, config: &ShareGroupConfig) -> usize {
        let Some(from) = self.unadapted else { return 0 };
        let mut paused = self.ranges.indexes().paused.range(from..).copied();
        let some = Vec::from_iter(paused.by_ref().take(RESUMED));
        self.unadapted = paused.next();
        for &first in &some {
            self.ranges.update(first, |range| {
                let since = range.pause.expect("the range is paused").since;
                range.pause_from(since, config);
            });
        }
        some.len()
    }

    /// When the next pause ends. While some are left to adapt, this is a time in the past.
    #[must_use]
    pub fn next_pause_end(&self) -> Option<Instant> {
        let next = self.ranges.indexes().pause_ends.first().map(|(until, _)| *until);
        self.unadapted.map(|_| Instant(0)).or(next)
    }

    /// Ends pauses that have lasted long enough, and returns their number. If those are many, some
    /// are left for the next call.
    pub fn resume(&mut self, now: Instant) -> usize {
        let mut count = 0;
        while count < RESUMED
            && self.unadapted.is_none()
            && let Some(&(until, first)) = self.ranges.indexes().pause_ends.first()
            && until <= now
        {
            self.ranges.update(first, |range| range.pause = None);
            count += 1;
        }
        count
    }

    /// Ends the pauses of the records below an offset.
    pub(super) fn resume_below(&mut self, end: Offset) {
        while let Some(&first) = self.ranges.indexes().paused.range(..end).next() {
            let end = end.min(self.end_of(first));
            self.ranges.update_between(first, end, |range, _| range.pause = None);
        }
    }

    fn end_of(&self, first: Offset) -> Offset {
        self.ranges.get(first).expect("a range starts there").end
    }

    /// Whether a load of this state would begin pauses.
    #[must_use]
    pub fn has_pauses(&self, config: &ShareGroupConfig) -> bool {
        let indexes = self.ranges.indexes();
        config.backoff.is_some() && !(indexes.paused.is_empty() && indexes.due.is_empty())
    }

    /// The ranges from an offset on that are ready for a further delivery, as `first..end`.
    pub fn due_from(&self, from: Offset) -> impl Iterator<Item = (Offset, Offset)> {
        self.ranges.indexes().due.range(from..).map(|first| (*first, self.end_of(*first)))
    }
}
