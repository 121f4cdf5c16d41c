//! How busy each shard is, shared so that connections can choose their shard. Each shard writes its
//! own entry a few times a second while it is awake.

use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64};
use std::time::Duration;

use corelog_core::id::{Instant, ShardId};
use corelog_core::placement::affinity::{Handoff, Reason};

/// Milliseconds over which a load is measured. A shard sheds one connection in that time.
const INTERVAL_MS: u64 = 50;

/// A shard that has not measured for so many milliseconds is asleep.
const STALE_MS: u64 = 4 * INTERVAL_MS;

/// Milliseconds between two connections that follow their traffic to one shard, so that its load
/// shows their effect before many more arrive.
const ARRIVAL_MS: u64 = 10;

/// One shard's entry, on a cache line of its own.
#[derive(Debug, Default)]
#[repr(align(128))]
pub(crate) struct SharedLoad {
    is_open: AtomicBool,
    lacks_memory: AtomicBool,
    percent: AtomicU8,
    measured_us: AtomicU64,
    /// When the next connection may arrive or be shed.
    next_move_us: AtomicU64,
}

/// A shard's access to all entries.
pub(crate) struct Loads {
    all: Arc<[SharedLoad]>,
    own: ShardId,
    /// When this shard last measured, and its busy time then.
    measured: Cell<(Instant, Duration)>,
}

impl Loads {
    pub(crate) fn new(all: Arc<[SharedLoad]>, own: ShardId) -> Loads {
        Loads { all, own, measured: Cell::new((Instant(0), Duration::ZERO)) }
    }

    fn entry(&self, shard: ShardId) -> &SharedLoad {
        &self.all[usize::from(shard.0)]
    }

    /// Sets whether this shard takes connections.
    pub(crate) fn set_open(&self, is_open: bool) {
        self.entry(self.own).is_open.store(is_open, Relaxed);
    }

    /// Whether this shard has started, and is not stopping.
    pub(crate) fn is_open(&self) -> bool {
        self.entry(self.own).is_open.load(Relaxed)
    }

    /// Whether [`publish`](Self::publish) is due.
    pub(crate) fn is_due(&self, now: Instant) -> bool {
        self.all.len() > 1 && now.ms_since(self.measured.get().0) >= INTERVAL_MS
    }

    /// Publishes this shard's load. `busy` counts from the start of its thread.
    pub(crate) fn publish(&self, now: Instant, busy: Duration, lacks_memory: bool) {
        let (since, before) = self.measured.replace((now, busy));
        let percent = 100 * busy.saturating_sub(before).as_micros() / u128::from(now.0 - since.0);
        let own = self.entry(self.own);
        own.percent.store(percent.min(100) as u8, Relaxed);
        own.lacks_memory.store(lacks_memory, Relaxed);
        own.measured_us.store(now.0, Relaxed);
    }

    /// Whether a shard takes connections, and its load in percent.
    pub(crate) fn of(&self, shard: ShardId, now: Instant) -> (bool, u8) {
        let entry = self.entry(shard);
        let is_open = entry.is_open.load(Relaxed);
        match now.0.saturating_sub(entry.measured_us.load(Relaxed)) < STALE_MS * 1_000 {
            true => (is_open && !entry.lacks_memory.load(Relaxed), entry.percent.load(Relaxed)),
            false => (is_open, 0),
        }
    }

    /// Whether a connection of this shard may make a move now.
    pub(crate) fn admit(&self, handoff: Handoff, now: Instant) -> bool {
        let (shard, pause_ms) = match handoff.reason {
            Reason::Follow => (handoff.to, ARRIVAL_MS),
            Reason::Shed => (self.own, INTERVAL_MS),
            Reason::Vacate | Reason::Balance => return true,
        };
        let slot = &self.entry(shard).next_move_us;
        let due = slot.load(Relaxed);
        due <= now.0
            && slot.compare_exchange(due, now.plus_ms(pause_ms).0, Relaxed, Relaxed).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn two_shards() -> [Loads; 2] {
        let all: Arc<[SharedLoad]> = Arc::new([SharedLoad::default(), SharedLoad::default()]);
        [0, 1].map(|own| Loads::new(all.clone(), ShardId(own)))
    }

    fn at(ms: u64) -> Instant {
        Instant(0).plus_ms(ms)
    }

    #[test]
    fn a_load_counts_while_it_is_recent() {
        let [first, second] = two_shards();
        assert_eq!(second.of(ShardId(0), at(0)), (false, 0), "it has not started");
        first.set_open(true);
        // The time, the busy time until then, a shortage; what the other shard sees.
        for (ms, busy_ms, lacks_memory, expected) in [
            (100, 20, false, (true, 20)),
            (150, 65, false, (true, 90)),
            (200, 65, true, (false, 0)),
        ] {
            assert!(first.is_due(at(ms)), "{ms}");
            first.publish(at(ms), Duration::from_millis(busy_ms), lacks_memory);
            assert!(!first.is_due(at(ms + INTERVAL_MS - 1)), "{ms}");
            assert_eq!(second.of(ShardId(0), at(ms - 1)), expected, "{ms}");
            assert_eq!(second.of(ShardId(0), at(ms + STALE_MS)), (true, 0), "{ms}");
        }
    }

    #[test]
    fn moves_are_spaced_out() {
        let [first, _] = two_shards();
        for (ms, reason, expected) in [
            (0, Reason::Follow, true),
            (ARRIVAL_MS - 1, Reason::Follow, false),
            (ARRIVAL_MS - 1, Reason::Vacate, true),
            (ARRIVAL_MS, Reason::Follow, true),
            (100, Reason::Shed, true),
            (100 + INTERVAL_MS - 1, Reason::Shed, false),
            (100 + INTERVAL_MS, Reason::Shed, true),
        ] {
            let handoff = Handoff { to: ShardId(1), reason };
            assert_eq!(first.admit(handoff, at(ms)), expected, "{ms} {reason:?}");
        }
    }
}
