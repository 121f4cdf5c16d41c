//! The compaction backlog of a shard, and the proportional controller that bounds it.
//!
//! The backlog is the uncompacted bytes of the logs that are due. As it grows, the cleaner's pauses
//! shrink to nothing, then its jobs get normal priority and larger pieces, and at last the
//! producers of the growing logs are throttled to a fraction of the cleaner's measured speed.

use std::collections::BTreeMap;

use crate::finding::{Finding, Findings};
use crate::id::{Instant, TopicPartition};
use crate::io::job::Priority;
use crate::log::Dirt;
use crate::storage::LogSlot;

/// The pressure at which the cleaner does not pause: one log has grown by its threshold since it
/// became due, or two by half of theirs.
const FULL: u64 = 1_000_000;
/// From this pressure on the cleaner does not wait for the end of its backoff.
const GROWING: u64 = FULL / 16;
/// From this pressure on the cleaner competes with the shard for the processor.
const URGENT: u64 = 3 * FULL;

/// Urgent pieces are four times as large, up to this size: each costs the shard three turns.
const URGENT_PIECE_BYTES: u32 = 2 << 20;

/// The cleaner reads and writes about so many bytes for each produced one.
const AMPLIFICATION: u64 = 4;
/// Far below the request timeout of clients, also for five requests in flight.
const MAX_THROTTLE_MS: u64 = 2_000;
/// Producers do not wait for a cleaner that has made no step for so long.
const STALLED_MS: u64 = 60_000;

/// The resources of the cleaner's next step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Effort {
    pub(super) piece_bytes: u32,
    pub(super) priority: Priority,
    /// Whether pieces come from the log's tail if possible. Reading the file also verifies it.
    pub(super) reads_tail: bool,
}

/// A log that is due.
#[derive(Clone, Copy, Debug)]
struct Due {
    partition: TopicPartition,
    /// Its dirty bytes when it became due or was last compacted, and all appends since.
    bytes: u64,
    least_bytes: u64,
    /// The part of `bytes` that was appended while the log was due.
    grown: u64,
    /// The dirty bytes that make the log due.
    threshold: u64,
    /// The larger of `threshold` and the clean bytes, which every pass copies.
    scale: u64,
    /// Room for the backlog that the log had at first, and for appends while that is compacted.
    grace: u64,
    throttled_until: Option<Instant>,
}

impl Due {
    fn allowance(&self) -> u64 {
        4 * self.scale + self.grace
    }

    fn pressure(&self) -> u64 {
        scaled(self.grown, FULL, self.threshold).min(URGENT)
    }

    fn is_excessive(&self) -> bool {
        self.bytes > self.allowance()
    }
}

/// Sums over the logs that are due.
#[derive(Debug, Default, PartialEq, Eq)]
struct Totals {
    bytes: u64,
    allowance: u64,
    pressure: u64,
    excessive_logs: u64,
}

impl Totals {
    fn add(&mut self, log: &Due) {
        self.bytes += log.bytes;
        self.allowance += log.allowance();
        self.pressure += log.pressure();
        self.excessive_logs += u64::from(log.is_excessive());
    }

    fn subtract(&mut self, log: &Due) {
        self.bytes -= log.bytes;
        self.allowance -= log.allowance();
        self.pressure -= log.pressure();
        self.excessive_logs -= u64::from(log.is_excessive());
    }
}

/// The logs that are due, and the cleaner's speed.
#[derive(Debug, Default)]
pub(super) struct Backlog {
    /// Bytes beyond the logs' allowances that throttle nobody.
    tolerance: u64,
    logs: BTreeMap<LogSlot, Due>,
    totals: Totals,
    /// Decaying sums over the cleaner's last steps.
    step_us: u64,
    step_bytes: u64,
    last_step: Instant,
}

fn scaled(value: u64, times: u64, over: u64) -> u64 {
    let exact = u128::from(value) * u128::from(times) / u128::from(over.max(1));
    u64::try_from(exact).unwrap_or(u64::MAX)
}

impl Backlog {
    pub(super) fn new(tolerance: u64) -> Backlog {
        Backlog { tolerance, ..Backlog::default() }
    }

    fn due(&self, partition: TopicPartition, dirt: Dirt) -> Due {
        let (bytes, threshold) = (dirt.bytes, dirt.threshold.max(self.tolerance / 64));
        Due {
            partition,
            bytes,
            least_bytes: bytes,
            grown: 0,
            threshold,
            scale: threshold.max(dirt.clean_bytes),
            grace: 2 * bytes,
            throttled_until: None,
        }
    }

    /// A log is due, perhaps since earlier.
    pub(super) fn add(&mut self, slot: LogSlot, partition: TopicPartition, dirt: Dirt) {
        if !self.logs.contains_key(&slot) {
            let log = self.due(partition, dirt);
            self.totals.add(&log);
            self.logs.insert(slot, log);
        }
    }

    /// A log is not due, or cannot be compacted.
    pub(super) fn remove(&mut self, slot: LogSlot) {
        if let Some(log) = self.logs.remove(&slot) {
            self.totals.subtract(&log);
        }
    }

    /// A pass over a log has ended, and has left `dirt` if the log is due again.
    pub(super) fn compacted(&mut self, slot: LogSlot, dirt: Option<Dirt>) {
        let Some((&before, dirt)) = self.logs.get(&slot).zip(dirt) else {
            return self.remove(slot);
        };
        let cleaned = before.bytes.saturating_sub(dirt.bytes);
        let log = Due {
            least_bytes: before.least_bytes.min(dirt.bytes),
            grown: before.grown.min(dirt.bytes),
            grace: before.grace - cleaned.min(before.grace) / 2,
            throttled_until: before.throttled_until,
            ..self.due(before.partition, dirt)
        };
        self.totals.subtract(&before);
        self.totals.add(&log);
        self.logs.insert(slot, log);
    }

    /// Counts an append. Returns whether its log is due.
    pub(super) fn appended(&mut self, slot: LogSlot, bytes: u64) -> bool {
        let Some(log) = self.logs.get_mut(&slot) else { return false };
        self.totals.subtract(log);
        log.bytes += bytes;
        log.grown += bytes;
        self.totals.add(log);
        true
    }

    /// Allows for bytes that a follower has copied to catch up, as for an old backlog.
    pub(super) fn add_grace(&mut self, slot: LogSlot, bytes: u64) {
        let log = self.logs.get_mut(&slot).expect("the log is due");
        self.totals.subtract(log);
        log.grace += 2 * bytes;
        self.totals.add(log);
    }

    pub(super) fn bytes_of(&self, slot: LogSlot) -> u64 {
        self.logs.get(&slot).map_or(0, |log| log.bytes)
    }

    pub(super) fn is_growing(&self) -> bool {
        self.totals.pressure >= GROWING
    }

    /// A step of the cleaner has read and written so many bytes.
    pub(super) fn stepped(&mut self, took_us: u64, bytes: u64, now: Instant) {
        self.step_us = self.step_us - self.step_us / 64 + took_us;
        self.step_bytes = self.step_bytes - self.step_bytes / 64 + bytes;
        self.last_step = now;
    }

    /// The longest pause after a step. A backlog that does not grow earns up to a quarter of the
    /// time, by its size.
    pub(super) fn max_pause_us(&self, took_us: u64) -> u64 {
        let for_size = scaled(self.totals.bytes, FULL / 16, self.tolerance).min(FULL / 4);
        let share = (self.totals.pressure + for_size).min(FULL);
        scaled(took_us, FULL - share, share)
    }

    /// `piece_bytes` is the configured size.
    pub(super) fn effort(&self, piece_bytes: u32) -> Effort {
        let larger = piece_bytes.saturating_mul(4).min(URGENT_PIECE_BYTES).max(piece_bytes);
        let (piece_bytes, priority) = match self.totals.pressure >= URGENT {
            true => (larger, Priority::Normal),
            false => (piece_bytes, Priority::Low),
        };
        Effort { piece_bytes, priority, reads_tail: self.is_growing() }
    }

    fn limit(&self) -> u64 {
        self.totals.allowance + self.tolerance
    }

    /// Whether the shard is over its limit, and this log over its allowance.
    pub(super) fn is_over_limit(&self, slot: LogSlot) -> bool {
        self.totals.bytes > self.limit() && self.logs.get(&slot).is_some_and(Due::is_excessive)
    }

    /// Whether producers of a log have been throttled since it became due.
    pub(super) fn has_throttled(&self, slot: LogSlot) -> bool {
        self.logs.get(&slot).is_some_and(|log| log.throttled_until.is_some())
    }

    /// Charges a producer's append, and returns the milliseconds for which the producer must pause.
    /// The charge rises from nothing at the limit to the cleaner's own cost at twice the limit.
    pub(super) fn throttle(&mut self, slot: LogSlot, bytes: u64, now: Instant) -> u16 {
        let is_stalled = self.step_bytes == 0 || now.ms_since(self.last_step) > STALLED_MS;
        if is_stalled || !self.is_over_limit(slot) {
            return 0;
        }
        let work = bytes * AMPLIFICATION * self.totals.excessive_logs;
        let work = scaled(work, self.totals.bytes - self.limit(), self.limit());
        let us = scaled(work, self.step_us, self.step_bytes);
        let log = self.logs.get_mut(&slot).expect("the log is over its allowance");
        let from = log.throttled_until.unwrap_or(now).max(now);
        let until = Instant(from.0.saturating_add(us)).min(now.plus_ms(MAX_THROTTLE_MS));
        log.throttled_until = Some(until);
        until.ms_since(now) as u16
    }

    /// A growing backlog is a note, and a fault once it is over the limit with nothing to bound it.
    pub(super) fn add_findings(&self, is_rate_limited: bool, findings: &mut Findings) {
        let remedy = match is_rate_limited {
            true => "raise log.cleaner.io.max.bytes.per.second",
            false => "spread the topic over more cores or disks, or produce less",
        };
        let is_throttled = |log: &Due| log.throttled_until.is_some() && !is_rate_limited;
        let has_grown =
            |log: &Due| log.is_excessive() || log.bytes - log.least_bytes > 4 * log.scale;
        let growing = self.logs.iter().filter(|(_, log)| has_grown(log));
        let (faults, notes): (Vec<_>, Vec<_>) =
            growing.partition(|(slot, log)| self.is_over_limit(**slot) && !is_throttled(log));
        for (logs, is_fault) in [(faults, true), (notes, false)] {
            findings.add_all(logs.into_iter().map(|(_, log)| {
                let problem = format!(
                    "compaction falls behind: its backlog has grown from {} to {} MiB{}",
                    log.least_bytes >> 20,
                    log.bytes >> 20,
                    if is_throttled(log) { ", and producers are throttled" } else { "" },
                );
                let note = Finding::note("compaction_backlog", problem, remedy);
                Finding { is_fault, ..note.of(log.partition) }
            }));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::Offset;

    const MIB: u64 = 1 << 20;
    const LOG: LogSlot = LogSlot(0);
    const SEGMENT: u64 = 16 * MIB;
    const LIVE: u64 = 12 * MIB;

    fn dirt(bytes: u64) -> Option<Dirt> {
        let (from, until, clean_bytes) = (Offset::ZERO, Offset::ZERO, LIVE);
        let dirt = Dirt { from, until, share: 1, bytes, clean_bytes, threshold: SEGMENT };
        (bytes >= SEGMENT).then_some(dirt)
    }

    fn with_log(old: u64) -> Backlog {
        let mut backlog = Backlog::new(256 * MIB);
        backlog.add(LOG, TopicPartition::METADATA, dirt(old).expect("a segment"));
        backlog
    }

    /// Ten minutes of a cleaner that moves 100 MiB/s, beside a producer that offers `rate`. Returns
    /// the most dirty MiB and the accepted MiB/s of the second half, and the longest throttle.
    fn model(rate: u64, old: u64) -> (u64, u64, u16) {
        let (mut backlog, mut dirty, mut pass) = (with_log(old), old, None);
        let (mut produce_at, mut clean_at, mut most, mut accepted, mut longest) = (0, 0, 0, 0, 0);
        while let now @ ..600_000_000_u64 = u64::min(produce_at, clean_at) {
            if now == produce_at {
                dirty += MIB;
                backlog.appended(LOG, MIB);
                let ms = backlog.throttle(LOG, MIB, Instant(now));
                produce_at += (1_000_000 / rate).max(1_000 * u64::from(ms));
                longest = longest.max(ms);
                if now >= 300_000_000 {
                    (most, accepted) = (most.max(dirty / MIB), accepted + 1);
                }
                continue;
            }
            clean_at += 10_000 + backlog.max_pause_us(10_000).min(100_000);
            let Some(due) = dirt(dirty) else { continue };
            backlog.add(LOG, TopicPartition::METADATA, due);
            backlog.stepped(10_000, MIB, Instant(now));
            let (covered, work) = pass.take().unwrap_or((dirty, 2 * (dirty + LIVE)));
            if work > MIB {
                pass = Some((covered, work - MIB));
            } else {
                dirty -= covered;
                backlog.compacted(LOG, dirt(dirty));
            }
        }
        backlog.remove(LOG);
        assert_eq!(backlog.totals, Totals::default());
        (most, accepted / 300, longest)
    }

    #[test]
    fn the_backlog_is_bounded_at_any_rate_and_only_overload_is_throttled() {
        // Offered MiB/s and the old backlog; the bounds of dirty MiB, accepted MiB/s and throttles.
        for (rate, old, dirty, accepted, throttle_ms) in [
            (1, 16, 24, 1, 0),
            (8, 16, 40, 8, 0),
            (40, 16, 128, 40, 0),
            (20, 4_000, 64, 20, 0),
            (100, 16, 800, 45, 60),
            (5_000, 16, 800, 45, 60),
        ] {
            let got = model(rate, old * MIB);
            assert!(got.0 <= dirty && got.1 >= accepted && got.2 <= throttle_ms, "{rate}: {got:?}");
        }
    }

    #[test]
    fn growth_earns_time_and_then_priority_while_size_earns_a_quarter_of_the_time() {
        for (old, grown, pause_us, piece_bytes, priority) in [
            (16, 0, 255_016, 100, Priority::Low),
            (1 << 20, 0, 3_000, 100, Priority::Low),
            (1 << 20, 4, 1_000, 100, Priority::Low),
            (16, 16, 0, 100, Priority::Low),
            (16, 48, 0, 400, Priority::Normal),
        ] {
            let mut backlog = with_log(old * MIB);
            backlog.appended(LOG, grown * MIB);
            let effort = Effort { piece_bytes, priority, reads_tail: grown > 0 };
            assert_eq!((backlog.max_pause_us(1_000), backlog.effort(100)), (pause_us, effort));
        }
    }

    #[test]
    fn a_follower_that_catches_up_is_within_its_limit() {
        let mut backlog = with_log(SEGMENT);
        backlog.appended(LOG, 9_000 * MIB);
        assert!(backlog.is_over_limit(LOG));
        backlog.add_grace(LOG, 9_000 * MIB);
        assert!(!backlog.is_over_limit(LOG));
        backlog.remove(LOG);
        assert_eq!(backlog.totals, Totals::default());
    }

    #[test]
    fn neither_a_quiet_log_nor_a_stalled_cleaner_throttles() {
        let (quiet, not_due) = (LogSlot(1), LogSlot(2));
        for (slot, ms, expected) in
            [(LOG, 0, 2_000), (quiet, 0, 0), (not_due, 0, 0), (LOG, STALLED_MS + 1, 0)]
        {
            let mut backlog = with_log(SEGMENT);
            backlog.add(quiet, TopicPartition::METADATA, dirt(SEGMENT).expect("a segment"));
            backlog.appended(LOG, 1 << 50);
            backlog.stepped(1_000, MIB, Instant(0));
            assert_eq!(backlog.throttle(slot, MIB, Instant(0).plus_ms(ms)), expected, "{slot:?}");
        }
    }
}
