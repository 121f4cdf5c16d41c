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

    /// A batch is about to be appended to `log`. Returns the log's new place.
    pub(super) fn on_append(
        &mut self,
        (slot, log, queued): (LogSlot, &Log, Queued),
        bytes: u64,
        now: Instant,
    ) -> Queued {
        let delay_ms = delay_ms(log);
        match queued {
            Queued::Delayed => {}
            // Earlier batches that wait for a commit are not delayed a second time.
            Queued::No if delay_ms > 0 && !log.has_unjournaled() => _ = self.logs.insert(slot),
            Queued::No | Queued::Yes => return queued,
        }
        self.bytes += bytes;
        let is_full = self.bytes >= self.max_bytes || self.logs.len() >= LOGS;
        let due = if is_full { now } else { now.plus_ms(delay_ms) };
        self.due = Some(self.due.map_or(due, |earlier| earlier.min(due)));
        Queued::Delayed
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

/// When the delayed logs are to be queued: at once for a stop, a truncation, a move, a deletion
/// of records, or producers that wait for memory.
pub(super) fn deadline(storage: &Storage) -> Option<Instant> {
    let (due, flusher) = (storage.coalescer.due?, &storage.flusher);
    let is_awaited = flusher.is_stopping()
        || !flusher.settling.is_empty()
        || !flusher.starts.is_empty()
        || storage.is_pressed();
    Some(if is_awaited { Instant::default() } else { due })
}

/// Queues all delayed logs if their deadline has come.
pub(super) fn queue_due(storage: &mut Storage, now: Now) {
    if deadline(storage).is_some_and(|due| due <= now.instant) {
        storage.coalescer.take_all().into_iter().for_each(|slot| queue(storage, slot, now));
    }
}

/// Somebody waits for a log to be durable.
pub(crate) fn end_delay(storage: &mut Storage, slot: LogSlot, now: Now) {
    if storage.coalescer.remove(slot) {
        queue(storage, slot, now);
    }
}

fn queue(storage: &mut Storage, slot: LogSlot, now: Now) {
    let Some(stored) = storage.logs.get_mut(&slot) else { return };
    assert_eq!(mem::replace(&mut stored.queued, Queued::No), Queued::Delayed, "{slot:?}");
    storage.has_more(slot, now);
}

/// Whether a log's next commit is delayed.
pub(crate) fn is_delayed(storage: &Storage, slot: LogSlot) -> bool {
    storage.coalescer.logs.contains(&slot)
}
