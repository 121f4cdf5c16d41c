//! Ends the changes of a manifest's history once their keep time has passed.

use std::ops::Range;

use crate::id::{Instant, Offset, Timestamp};
use crate::remote::history::{Deadline, History, hull};
use crate::tiered::restores;
use crate::tiering::objects::read_changes;
use crate::tiering::pool::Receiver;
use crate::tiering::visit::{Step, Visit};

#[derive(Debug, Default)]
pub(super) struct Expiry {
    /// The count of changes when the oldest had a time in the future, and when that was.
    doubted: Option<(u64, Instant)>,
    /// The count of expired changes for which a page is being read.
    reading: Option<(u64, Receiver)>,
}

impl Expiry {
    /// A jump of the clock counts as it does for retention. Changes from a clock that was ahead
    /// are over once this leader has known them for their keep time. Nothing is over while a
    /// restore reads the topic.
    pub(super) fn deadline(&mut self, history: &History, v: &Visit<'_, '_>) -> Deadline {
        if restores::is_source(v.cx.placement.image(), v.partition.topic) {
            return Deadline { time: Timestamp::NONE, count: 0 };
        }
        let (keep_ms, now) = (history.longest_keep_ms(), v.now());
        self.doubted.take_if(|(count, _)| *count <= history.expired);
        let latest = v.time.wall.0.saturating_add_unsigned(keep_ms);
        if history.next_expiry().is_some_and(|(expiry, _)| expiry.0 > latest) {
            self.doubted.get_or_insert((history.count(), now));
        }
        let doubted = self.doubted.filter(|(_, since)| now.ms_since(*since) >= keep_ms);
        Deadline { time: v.time.for_delay(keep_ms), count: doubted.map_or(0, |(count, _)| count) }
    }

    /// The history without all that is over, and the bases to sweep; `None` while that can wait.
    pub(super) fn poll(
        &mut self,
        history: &History,
        v: &mut Visit<'_, '_>,
    ) -> Step<Option<(History, Range<Offset>)>> {
        let deadline = self.deadline(history, v);
        if !history.is_overdue(deadline) {
            self.reading = None;
            return Ok(None);
        }
        let mut next = history.clone();
        let mut bases = next.expire(deadline);
        if let Some(page) = next.expiring_page(deadline) {
            self.reading.take_if(|(expired, _)| *expired != next.expired);
            let (_, receiver) = self.reading.get_or_insert((next.expired, Receiver::default()));
            let changes = read_changes(receiver, page, v)?;
            bases = hull(bases, next.expire_within(&changes, deadline));
        }
        Ok((next != *history).then_some((next, bases)))
    }
}
