//! The smoothed load of one replica.
//!
//! A request only adds to a counter. A leader's work for producers and followers is derived from
//! the appended batches, which every replica sees. So a new leader knows most of its load at once,
//! and no load depends on how often followers fetch, or on one that catches up.

use std::mem::take;

use crate::id::Instant;
use crate::placement::meter::{REQUEST_WEIGHT, append_weight, read_weight, transfer_weight};

/// The past weighs as much as so many rounds, at most.
const REMEMBERED_ROUNDS: u64 = 3;

/// The time that a measurement covers.
#[derive(Clone, Copy, Debug)]
pub struct Span {
    /// The shard's previous measurement.
    pub since: Instant,
    /// The present.
    pub now: Instant,
    /// The length of a round.
    pub interval_ms: u64,
}

/// The mean of a rate, in which earlier rounds weigh less and less.
#[derive(Clone, Copy, Debug, Default)]
struct Rate {
    counted: u64,
    per_second: f32,
    /// The milliseconds that `per_second` stands for. With 0, the next round replaces it.
    covered_ms: u32,
}

impl Rate {
    fn add(&mut self, weight: u64) {
        self.counted = self.counted.saturating_add(weight);
    }

    /// A round that has seen the work only in part is good until the next one.
    fn end_round(&mut self, ms: u64, interval_ms: u64, is_partial: bool) -> u64 {
        let remembered = interval_ms.saturating_mul(REMEMBERED_ROUNDS);
        let past_ms = if is_partial { 0 } else { u64::from(self.covered_ms).min(remembered) };
        let all_ms = past_ms.saturating_add(ms).max(1);
        let sum = self.per_second * past_ms as f32 + take(&mut self.counted) as f32 * 1e3;
        self.per_second = sum / all_ms as f32;
        self.covered_ms = if is_partial { 0 } else { u32::try_from(all_ms).unwrap_or(u32::MAX) };
        self.per_second as u64
    }
}

/// The work of one replica. It goes with its log to another shard.
#[derive(Clone, Copy, Debug, Default)]
pub struct Gauge {
    batches: Rate,
    bytes: Rate,
    /// The weight of consumers' reads.
    reads: Rate,
    /// `None` until its first round has ended.
    measured: Option<Instant>,
    has_caught_up: bool,
    was_leader: bool,
}

/// Batches are counted in thousandths, so that rare ones are not rounded away.
const BATCH: u64 = 1_000;

/// The weight of so many thousandths of batches with so many bytes in all.
fn weigh(weight: fn(u64) -> u64, batches: u64, bytes: u64) -> u64 {
    (weight(0).saturating_mul(batches) / BATCH).saturating_add(weight(bytes) - weight(0))
}

fn receiving(bytes: u64) -> u64 {
    transfer_weight(bytes) + append_weight(bytes)
}

fn sending(bytes: u64) -> u64 {
    transfer_weight(bytes) + read_weight(bytes)
}

impl Gauge {
    /// The log has got a batch, as a leader or as a follower that is in sync.
    pub fn count_append(&mut self, bytes: u64) {
        self.batches.add(BATCH);
        self.bytes.add(bytes);
    }

    /// It has got a batch while it was out of sync.
    pub fn count_catch_up(&mut self) {
        self.has_caught_up = true;
    }

    /// A consumer has read records.
    pub fn count_read(&mut self, bytes: u64) {
        self.reads.add(sending(bytes));
    }

    /// Ends a round. Returns the replica's load, and its further load as a leader. A leader has
    /// `Some` number of followers.
    pub fn end_round(&mut self, span: Span, followers: Option<u16>) -> (u64, u64) {
        let previous = self.measured.replace(span.now);
        let ms = span.now.ms_since(previous.unwrap_or(span.since));
        let is_partial = take(&mut self.has_caught_up) || previous.is_none();
        let leads = followers.is_some();
        let has_new_role = std::mem::replace(&mut self.was_leader, leads) != leads;
        if has_new_role && !leads {
            // Its consumers have left with the leadership.
            self.reads.counted = 0;
        }
        let batches = self.batches.end_round(ms, span.interval_ms, is_partial);
        let bytes = self.bytes.end_round(ms, span.interval_ms, is_partial);
        let reads = self.reads.end_round(ms, span.interval_ms, is_partial || has_new_role);
        let load = weigh(receiving, batches, bytes);
        let Some(followers) = followers else { return (load.saturating_add(reads), 0) };
        let requests = weigh(|_| REQUEST_WEIGHT, batches, bytes);
        let copies = weigh(sending, batches, bytes).saturating_mul(followers.into());
        (load, requests.saturating_add(copies).saturating_add(reads))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BYTES: u64 = 192;
    const COPY: u64 = 3_612;
    const SEND: u64 = 1_567;
    const LEAD: u64 = REQUEST_WEIGHT + 2 * SEND;

    #[test]
    fn a_load_is_smoothed_and_follows_elections_at_once() {
        // In rounds of a second: batches, reads, whether it catches up, its followers; its loads.
        let rows = [
            ("its first round", 4, 0, false, None, (4 * COPY, 0)),
            ("replaces the partial one", 8, 0, false, None, (8 * COPY, 0)),
            ("steady", 8, 0, false, None, (8 * COPY, 0)),
            ("elected", 8, 1, false, Some(2), (8 * COPY, 8 * LEAD + SEND)),
            ("its consumers have come", 8, 6, false, Some(2), (8 * COPY, 8 * LEAD + 6 * SEND)),
            ("a burst", 40, 2, false, Some(2), (16 * COPY, 16 * LEAD + 4 * SEND)),
            ("a pause", 0, 4, false, Some(2), (12 * COPY, 12 * LEAD + 4 * SEND)),
            ("deposed", 12, 3, false, None, (12 * COPY, 0)),
            ("read as a follower", 12, 3, false, None, (12 * COPY + 3 * SEND, 0)),
            ("out of sync", 0, 0, true, None, (0, 0)),
            ("in sync again", 12, 0, false, None, (12 * COPY, 0)),
        ];
        let mut gauge = Gauge::default();
        for (round, (name, batches, reads, catches_up, followers, expected)) in (0..).zip(rows) {
            (0..batches).for_each(|_| gauge.count_append(BYTES));
            (0..reads).for_each(|_| gauge.count_read(BYTES));
            if catches_up {
                gauge.count_catch_up();
            }
            let since = Instant(0).plus_ms(round * 1_000);
            let span = Span { since, now: since.plus_ms(1_000), interval_ms: 1_000 };
            assert_eq!(gauge.end_round(span, followers), expected, "{name}");
        }
    }

    #[test]
    fn no_figure_overflows() {
        let mut gauge = Gauge::default();
        for interval_ms in [0, u64::MAX] {
            gauge.count_append(u64::MAX);
            gauge.count_read(u64::MAX);
            let span = Span { since: Instant(0), now: Instant(0), interval_ms };
            assert_eq!(gauge.end_round(span, Some(u16::MAX)).1, u64::MAX);
        }
    }
}
