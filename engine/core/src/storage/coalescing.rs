//! Delays the commits that nobody waits for (`write.delay.ms`).
//!
//! A delayed log stays out of the commit queue, so the commits of other logs neither wait for it
//! nor carry its bytes. All delayed logs enter the queue together and share their flushes.

use std::collections::BTreeSet;
use std::mem;

use crate::id::{Instant, Now};
use crate::log::Log;
use crate::storage::{LogSlot, Queued, Storage};

/// So many logs end the delay, because one step queues them all.
const LOGS: usize = if cfg!(test) { 3 } else { 4_096 };

/// A log whose next commit may be delayed.
#[derive(Clone, Copy, Debug)]
pub(super) struct Candidate {
    slot: LogSlot,
    queued: Queued,
    delay_ms: u64,
    has_unjournaled: bool,
}

impl Candidate {
    pub(super) fn of(slot: LogSlot, log: &Log, queued: Queued) -> Candidate {
        Candidate { slot, queued, delay_ms: delay_ms(log), has_unjournaled: log.has_unjournaled() }
    }
}

/// The delayed logs of a shard.
#[derive(Debug)]
pub(super) struct Coalescer {
    logs: BTreeSet<LogSlot>,
    /// Appended since the first log was delayed.
    bytes: u64,
    max_bytes: u64,
    due: Option<Instant>,
}

impl Coalescer {
    pub(super) fn new(max_bytes: u64) -> Coalescer {
        Coalescer { logs: BTreeSet::new(), bytes: 0, max_bytes, due: None }
    }

    /// A batch is about to be appended to a log. Returns the log's new place.
    pub(super) fn on_append(
        &mut self,
        Candidate { slot, queued, delay_ms, has_unjournaled }: Candidate,
        bytes: u64,
        now: Instant,
    ) -> Queued {
        match queued {
            Queued::Delayed => {}
            // Earlier batches that wait for a commit are not delayed a second time.
            Queued::No if delay_ms > 0 && !has_unjournaled => _ = self.logs.insert(slot),
            Queued::No | Queued::Yes => return queued,
        }
        self.bytes += bytes;
        let is_full = self.bytes >= self.max_bytes || self.logs.len() >= LOGS;
        let due = if is_full { now } else { now.plus_ms(delay_ms) };
        self.due = Some(self.due.map_or(due, |earlier| earlier.min(due)));
        Queued::Delayed
    }

    /// When the delay ends, unless somebody waits.
    fn due(&self) -> Option<Instant> {
        self.due
    }

    fn contains(&self, slot: LogSlot) -> bool {
        self.logs.contains(&slot)
    }

    /// Returns whether the log was delayed.
    fn remove(&mut self, slot: LogSlot) -> bool {
        let was_delayed = self.logs.remove(&slot);
        if self.logs.is_empty() {
            (self.bytes, self.due) = (0, None);
        }
        was_delayed
    }

    fn take_all(&mut self) -> BTreeSet<LogSlot> {
        (self.bytes, self.due) = (0, None);
        mem::take(&mut self.logs)
    }
}

/// The delay of a log's writes. With followers, the high watermark waits for every disk.
pub(super) fn delay_ms(log: &Log) -> u64 {
    if log.is_replicated() { 0 } else { log.config().caching.delay_ms() }
}

impl Storage {
    /// When the delayed logs are to be queued: at once for a stop, a truncation, a move, a deletion
    /// of records, or producers that wait for memory.
    pub(super) fn delay_deadline(&self) -> Option<Instant> {
        let (due, flusher) = (self.coalescer.due()?, &self.flusher);
        let is_awaited = flusher.is_stopping()
            || !flusher.settling.is_empty()
            || !flusher.starts.is_empty()
            || self.is_pressed();
        Some(if is_awaited { Instant::default() } else { due })
    }

    /// Queues all delayed logs if their deadline has come.
    pub(super) fn end_due_delays(&mut self, now: Now) {
        if self.delay_deadline().is_some_and(|due| due <= now.instant) {
            self.coalescer.take_all().into_iter().for_each(|slot| self.queue_delayed(slot, now));
        }
    }

    /// Somebody waits for a log to be durable.
    pub(crate) fn end_delay(&mut self, slot: LogSlot, now: Now) {
        if self.coalescer.remove(slot) {
            self.queue_delayed(slot, now);
        }
    }

    fn queue_delayed(&mut self, slot: LogSlot, now: Now) {
        let Some(stored) = self.logs.get_mut(&slot) else { return };
        assert_eq!(mem::replace(&mut stored.queued, Queued::No), Queued::Delayed, "{slot:?}");
        self.has_more(slot, now);
    }

    /// Whether a log's next commit is delayed.
    pub(crate) fn is_delayed(&self, slot: LogSlot) -> bool {
        self.coalescer.contains(slot)
    }
}
