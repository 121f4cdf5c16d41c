//! Which offsets a leader must upload, and for how long they have waited.

use std::collections::VecDeque;

use crate::id::{Instant, Offset, Timestamp};
use crate::producer::RETRY_MS;
use crate::tiering::policy;
use crate::tiering::visit::Visit;

/// Beyond so many marks, later offsets count as old as the last mark.
const MARKS: usize = 32;

/// The precision with which a leader knows when its batches were appended.
const APPEND_SPACING_MS: u64 = 60_000;

/// Ascending offsets, each with the time since which the records below it have waited.
#[derive(Debug, Default)]
struct Marks(VecDeque<(Offset, Instant)>);

impl Marks {
    /// An offset that comes within `spacing_ms` of the last mark counts as old as that mark.
    fn note(&mut self, offset: Offset, since: Instant, spacing_ms: u64) {
        let is_full = self.0.len() == MARKS;
        match self.0.back_mut() {
            Some((last, at)) if is_full || *last >= offset || since.ms_since(*at) < spacing_ms => {
                *last = offset.max(*last);
            }
            _ => self.0.push_back((offset, since)),
        }
    }

    fn pass(&mut self, saved: Offset) {
        self.0.retain(|(offset, _)| *offset > saved);
    }

    fn age_ms(&self, now: Instant) -> u64 {
        self.0.front().map_or(0, |(_, since)| now.ms_since(*since))
    }
}

/// When a target was set, and the end of the committed records then.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Plan {
    pub(super) time: Timestamp,
    pub(super) committed: Offset,
}

#[derive(Debug, Default)]
pub(super) struct Schedule {
    target: Offset,
    planned: Plan,
    next_tail: Instant,
    due: Marks,
    unsaved: Marks,
    /// The log's ends from `recent` on.
    appended: Marks,
    recent: Offset,
}

impl Schedule {
    /// The end of the offsets that are due.
    pub(super) fn target(&self) -> Offset {
        self.target
    }

    pub(super) fn planned(&self) -> Plan {
        self.planned
    }

    /// No producer retries a batch below this offset any more.
    pub(super) fn recent(&self) -> Offset {
        self.recent
    }

    pub(super) fn lag_ms(&self, now: Instant) -> u64 {
        self.due.age_ms(now)
    }

    pub(super) fn unsaved_ms(&self, now: Instant) -> u64 {
        self.unsaved.age_ms(now)
    }

    pub(super) fn plan(&mut self, v: &mut Visit<'_, '_>) {
        let (log, now) = (v.log(), v.now());
        // Compaction may shrink a closed segment before the next tail is due.
        let waits = log.config().compaction.compacts;
        let mut target = if waits { Offset::ZERO } else { policy::closed_due(log, v.time) };
        if let Some(ms) = v.policy.tail_ms {
            let stable = policy::stable(log);
            self.unsaved.note(stable, now, v.policy.delay_ms() / 8);
            if self.next_tail <= now {
                // A new leader's high watermark has yet to cover its predecessor's records.
                let ms = if log.is_behind_epoch_start() { ms.min(1_000) } else { ms };
                (target, self.next_tail) = (stable, now.plus_ms(ms));
            }
            if ms > 0 {
                v.wake_at(self.next_tail);
            }
        }
        let log = v.log();
        if target > self.target {
            self.planned = Plan { time: v.time.wall, committed: policy::committed(log) };
            self.target = target;
        }
        self.due.note(self.target, now.plus_ms(v.policy.longest_wait_ms()), 0);
        self.age_appends(v);
    }

    /// By this broker's clocks, since a producer may backdate its records.
    fn age_appends(&mut self, v: &Visit<'_, '_>) {
        let (log, now) = (v.log(), v.now());
        let is_old =
            |mark: &mut (Offset, Instant)| now.ms_since(mark.1) >= RETRY_MS + APPEND_SPACING_MS;
        while let Some((end, _)) = self.appended.0.pop_front_if(is_old) {
            self.recent = self.recent.max(end);
        }
        let end = log.watermarks().end().offset;
        if end > self.recent {
            self.appended.note(end, now, APPEND_SPACING_MS);
        }
        // Only the segments tell the age of a history from before this leadership.
        let old = log.segments().iter().rev().find_map(|one| {
            let is_old =
                one.appended > Timestamp::NONE && v.time.elapsed_ms(one.appended) >= RETRY_MS;
            one.end.filter(|_| is_old)
        });
        self.recent = self.recent.max(old.map_or(Offset::ZERO, |end| end.next_offset));
    }

    /// The records below this offset are in the manifest, or deleted.
    pub(super) fn pass(&mut self, saved: Offset) {
        self.due.pass(saved);
        self.unsaved.pass(saved);
    }
}
