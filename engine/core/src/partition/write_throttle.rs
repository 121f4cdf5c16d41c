//! Slows producers whose batches are acknowledged from memory to the rate of the disk.
//!
//! Acknowledgements leave in order, at a rate that halves with each step of the backlog. The rate
//! therefore settles at that of any disk, without an estimate, before producers have to pause. A
//! held acknowledgement also leaves when its batch is durable.

use std::collections::VecDeque;

use crate::id::{Instant, Offset};
use crate::io::context::Context;
use crate::log::Log;
use crate::map::Map;
use crate::partition::{Partitions, Waiter};
use crate::storage::{CACHING_STEPS, LogSlot};

/// The rate at which throttling begins: 4 GB/s.
const BYTES_PER_NS: u64 = 4;

/// The rate halves so often at most, to 60 KB/s.
const HALVINGS: u64 = 16;

/// Unused time that later acknowledgements may use. It makes up for late timers.
const BURST_NS: u64 = 1_000_000;

/// The shortest timer, so that small batches share a turn.
const TIMER_US: u64 = 100;

/// Acknowledgements that one turn looks at.
const RELEASES: usize = 1_000;

/// An acknowledgement from memory.
#[derive(Clone, Copy, Debug)]
pub(super) struct CachedAck {
    pub(super) slot: LogSlot,
    pub(super) end: Offset,
    pub(super) waiter: Waiter,
    pub(super) bytes: u64,
}

/// A shard's throttle.
#[derive(Debug, Default)]
pub(super) struct WriteThrottle {
    step: u64,
    /// The bytes of caching logs that are not durable, and their sum.
    backlogs: Map<LogSlot, u64>,
    backlog: u64,
    held: VecDeque<CachedAck>,
    /// The time that earlier acknowledgements have used up.
    used_ns: u64,
    due: Option<Instant>,
}

impl WriteThrottle {
    pub(super) fn new(step: u64) -> WriteThrottle {
        WriteThrottle { step, ..WriteThrottle::default() }
    }

    /// A batch is appended. Returns whether it is acknowledged now; otherwise it is held.
    pub(super) fn admit(&mut self, ack: CachedAck, headroom: u64, now: Instant) -> bool {
        let is_admitted = self.held.is_empty() && {
            self.use_until(self.used_ns, now);
            self.charge(ack.bytes, headroom, now)
        };
        if !is_admitted {
            self.held.push_back(ack);
        }
        *self.backlogs.entry(ack.slot).or_default() += ack.bytes;
        self.backlog += ack.bytes;
        is_admitted
    }

    /// More of a log is durable. `None` for a log that takes no more batches from producers.
    pub(super) fn update(&mut self, slot: LogSlot, log: Option<&Log>) {
        let Some(before) = self.backlogs.remove(&slot) else { return };
        let left = log.map_or(0, |log| log.unflushed().saturating_sub(log.flushable())).min(before);
        self.backlog -= before - left;
        if left > 0 {
            self.backlogs.insert(slot, left);
        }
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.due
    }

    /// The logs that have a backlog.
    pub(super) fn logs(&self) -> impl Iterator<Item = LogSlot> {
        self.backlogs.keys().copied()
    }

    /// Whether the throttle holds this waiter's acknowledgement. For tests: it looks at each.
    pub(super) fn holds(&self, waiter: Waiter) -> bool {
        self.held.iter().any(|ack| ack.waiter == waiter)
    }

    /// Takes out the first acknowledgement if its time has come, or if it has left already.
    fn pop(
        &mut self,
        is_open: impl FnOnce(&CachedAck) -> bool,
        headroom: u64,
        now: Instant,
    ) -> Option<CachedAck> {
        self.due = None;
        let first = *self.held.front()?;
        if is_open(&first) && !self.charge(first.bytes, headroom, now) {
            return None;
        }
        // The caller may leave the rest to the next turn.
        self.due = Some(now);
        self.held.pop_front()
    }

    /// Uses the time for these bytes if it has passed, or else sets the timer.
    fn charge(&mut self, bytes: u64, headroom: u64, now: Instant) -> bool {
        let until_ns = self.used_ns + self.cost_ns(bytes, headroom);
        let until = Instant(until_ns / 1_000);
        match until <= now {
            true => self.use_until(until_ns, now),
            false => self.due = Some(until.max(Instant(now.0 + TIMER_US))),
        }
        until <= now
    }

    fn use_until(&mut self, ns: u64, now: Instant) {
        self.used_ns = ns.max((now.0 * 1_000).saturating_sub(BURST_NS));
    }

    fn cost_ns(&self, bytes: u64, headroom: u64) -> u64 {
        let shortage = (CACHING_STEPS * self.step).saturating_sub(headroom);
        let excess = self.backlog.saturating_sub(self.step).max(shortage);
        if excess == 0 {
            return 0;
        }
        let excess = excess.min(HALVINGS * self.step);
        let interpolated = bytes + bytes * (excess % self.step) / self.step;
        (interpolated << (excess / self.step)) / BYTES_PER_NS
    }
}

impl Partitions {
    /// Sends the held acknowledgements whose time has come.
    pub(super) fn release_throttled(&mut self, cx: &mut Context<'_>) {
        let headroom = self.storage.headroom();
        for _ in 0..RELEASES {
            let (Partitions { write_throttle, all, .. }, mut index) = (&mut *self, None);
            let is_open = |held: &CachedAck| {
                let Some(acks) = all.get(&held.slot).map(|one| &one.acks) else { return false };
                let from = acks.partition_point(|ack| ack.end < held.end);
                let mut duplicates = (from..acks.len()).take_while(|at| acks[*at].end == held.end);
                index = duplicates.find(|at| acks[*at].waiter == held.waiter);
                index.is_some()
            };
            let Some(held) = write_throttle.pop(is_open, headroom, cx.now.instant) else { return };
            if let Some(ack) = index.and_then(|at| all.get_mut(&held.slot)?.acks.remove(at)) {
                self.appended(ack.waiter, Ok(ack.answer), cx);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;
    const ACK: CachedAck =
        CachedAck { slot: LogSlot(0), end: Offset(1), waiter: Waiter::Controller, bytes: 100_000 };

    #[test]
    fn the_rate_halves_with_each_step_of_backlog_or_of_lacking_headroom() {
        // MiB of backlog and of headroom, and the microseconds for 4 MB.
        for (backlog, headroom, us) in [
            (4, 40, 0),
            (6, 40, 1_500),
            (8, 40, 2_000),
            (12, 36, 4_000),
            (0, 32, 4_000),
            (0, 0, 1_024_000),
            (9_999, 0, 65_536_000),
        ] {
            let throttle = WriteThrottle { backlog: backlog * MIB, ..WriteThrottle::new(4 * MIB) };
            assert_eq!(throttle.cost_ns(4_000_000, headroom * MIB), us * 1_000, "{backlog}");
        }
    }

    #[test]
    fn a_producer_gets_the_rate_of_any_disk_without_its_bursts() {
        const COMMIT: u64 = 4_000_000;
        for commit_us in [4_000, 20_000, 200_000] {
            let mut throttle = WriteThrottle::new(4 * MIB);
            let mut times = Vec::new();
            for now in (0..40 * commit_us).step_by(commit_us as usize / 200).map(Instant) {
                if now.0.is_multiple_of(commit_us) {
                    throttle.backlog = throttle.backlog.saturating_sub(COMMIT);
                }
                while throttle.pop(|_| true, u64::MAX, now).is_some()
                    || throttle.held.is_empty() && throttle.admit(ACK, u64::MAX, now)
                {
                    times.extend((now.0 >= 20 * commit_us).then_some(now.0));
                }
            }
            assert!(times.len().abs_diff(800) < 8, "{commit_us}: {} batches", times.len());
            let longest = times.windows(2).map(|pair| pair[1] - pair[0]).max();
            assert!(longest <= Some(commit_us / 20), "{commit_us}: a gap of {longest:?}");
        }
    }
}
