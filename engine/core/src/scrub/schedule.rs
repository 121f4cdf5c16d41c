//! The order and pace of the background scrub. A pass verifies a broker's logs in the order of
//! their partitions. The driver stores its [`Cursor`], so that a restart continues the pass.

use std::collections::VecDeque;
use std::fmt;

use crate::id::{Offset, PartitionIndex, Timestamp, TopicId, TopicPartition};
use crate::io::verify::{Verified, Verify};

/// Bytes of one request. Larger requests are urgent, and get longer reads.
pub(super) const STEP_BYTES: u64 = 4 << 20;

/// What opening a log counts for, in bytes.
const LOG_BYTES: u64 = 64 << 10;

/// A pass that is late runs at most so many times faster than one that takes the whole period.
const MAX_SPEEDUP: u64 = 4;

/// How far a pass has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cursor {
    /// When the pass began.
    pub began: Timestamp,
    /// Everything before this place has been verified.
    next: (TopicPartition, Offset),
}

impl Cursor {
    /// The start of a pass.
    #[must_use]
    pub fn new(began: Timestamp) -> Cursor {
        let first = TopicPartition { topic: TopicId([0; 16]), index: PartitionIndex(0) };
        Cursor { began, next: (first, Offset::ZERO) }
    }

    /// Reads what [`Display`](fmt::Display) has written.
    #[must_use]
    pub fn parse(text: &str) -> Option<Cursor> {
        let ["1", began, topic, index, offset] = Vec::from_iter(text.split_whitespace())[..] else {
            return None;
        };
        let topic = TopicId(u128::from_str_radix(topic, 16).ok()?.to_be_bytes());
        let partition = TopicPartition { topic, index: PartitionIndex(index.parse().ok()?) };
        let next = (partition, Offset(offset.parse().ok()?));
        Some(Cursor { began: Timestamp(began.parse().ok()?), next })
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (TopicPartition { topic, index }, offset) = self.next;
        let topic = u128::from_be_bytes(topic.0);
        write!(f, "1 {} {topic:032x} {} {}", self.began.0, index.0, offset.0)
    }
}

/// A log at the start of a pass. Later records belong to the next pass.
#[derive(Clone, Copy, Debug)]
pub struct ScrubbedLog {
    /// Its partition.
    pub partition: TopicPartition,
    /// Its log end offset.
    pub end: Offset,
    /// Its size.
    pub bytes: u64,
}

/// One pass over all logs.
#[derive(Debug)]
pub struct Pass {
    cursor: Cursor,
    period_ms: u64,
    /// The logs that remain, each with the bytes that remain of it.
    logs: VecDeque<ScrubbedLog>,
    left_bytes: u64,
    all_bytes: u64,
}

impl Pass {
    /// Starts or continues a pass.
    #[must_use]
    pub fn new(cursor: Cursor, mut logs: Vec<ScrubbedLog>, period_ms: u64, now: Timestamp) -> Pass {
        let bytes = |logs: &[ScrubbedLog]| logs.iter().map(|log| log.bytes + LOG_BYTES).sum();
        logs.retain(|log| log.bytes > 0);
        let all_bytes = bytes(&logs);
        logs.retain(|log| (log.partition, log.end) > cursor.next);
        logs.sort_unstable_by_key(|log| log.partition);
        // The clock may have been set back.
        let cursor = Cursor { began: cursor.began.min(now), ..cursor };
        Pass { cursor, period_ms, left_bytes: bytes(&logs), logs: logs.into(), all_bytes }
    }

    /// What a restart needs.
    #[must_use]
    pub fn cursor(&self) -> Cursor {
        self.cursor
    }

    /// The next request; `None` when the pass is complete.
    #[must_use]
    pub fn request(&self) -> Option<Verify> {
        let ScrubbedLog { partition, end, .. } = *self.logs.front()?;
        let from = if self.cursor.next.0 == partition { self.cursor.next.1 } else { Offset::ZERO };
        Some(Verify { partition, from, until: end, max_bytes: STEP_BYTES, is_remote: false })
    }

    /// Takes the reply, or `None` to skip the log. Returns the microseconds from the start of that
    /// request to the start of the next.
    pub fn advance(&mut self, verified: Option<&Verified>, now: Timestamp) -> u64 {
        let before = self.left_bytes;
        let log = self.logs.front_mut().expect("a request was made");
        let read = verified.map_or(0, |verified| verified.bytes).max(LOG_BYTES);
        match verified.filter(|verified| !verified.is_complete) {
            Some(verified) => {
                self.cursor.next = (log.partition, verified.next);
                self.left_bytes -= read.min(log.bytes);
                log.bytes -= read.min(log.bytes);
            }
            None => {
                self.cursor.next = (log.partition, Offset(i64::MAX));
                self.left_bytes -= log.bytes + LOG_BYTES;
                self.logs.pop_front();
            }
        }
        let share = |ms: u64, of: u64| {
            let us = u128::from(ms) * 1_000 * u128::from(read.min(of)) / u128::from(of);
            u64::try_from(us).unwrap_or(u64::MAX)
        };
        // A tenth of the period is left for slow reads.
        let even = share(self.left_ms(now).saturating_sub(self.period_ms / 10), before);
        let pause = even.max(share(self.period_ms / MAX_SPEEDUP, self.all_bytes));
        if self.logs.is_empty() { 0 } else { pause }
    }

    /// Milliseconds until the next pass is due.
    #[must_use]
    pub fn left_ms(&self, now: Timestamp) -> u64 {
        let passed = u64::try_from(now.0.saturating_sub(self.cursor.began.0)).unwrap_or(0);
        self.period_ms.saturating_sub(passed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pass_reads_everything_once_at_an_even_pace_across_restarts() {
        const PERIOD_MS: u64 = 100_000;
        let logs = [(2, 30), (0, 50), (3, 0), (1, 20)].map(|(index, steps)| ScrubbedLog {
            partition: TopicPartition { topic: TopicId([7; 16]), index: PartitionIndex(index) },
            end: Offset(steps),
            bytes: steps as u64 * STEP_BYTES,
        });
        // Requests between restarts, the time of the first, and that of the last.
        for (life, start, end) in [
            (1_000, 0, 85_000..90_000),
            (1, 0, 50_000..90_000),
            (7, 50_000, 75_000..95_000),
            (1_000, 500_000, 524_000..526_000),
        ] {
            let (mut now, mut read) = (Timestamp(start), Vec::new());
            let mut pass = Pass::new(Cursor::new(Timestamp(0)), logs.to_vec(), PERIOD_MS, now);
            while let Some(Verify { partition, from, until, max_bytes: bytes, .. }) = pass.request()
            {
                read.push((partition.index.0, from.0));
                let (next, is_complete) = (from.plus(1), from.plus(1) == until);
                let verified = Verified { next, is_complete, bytes, ..Verified::default() };
                now.0 += pass.advance(Some(&verified), now) as i64 / 1_000;
                if read.len() % life == 0 {
                    let cursor = Cursor::parse(&pass.cursor().to_string()).expect("a cursor");
                    pass = Pass::new(cursor, logs.to_vec(), PERIOD_MS, now);
                }
            }
            assert!(read.len() == 100 && read.is_sorted_by(|a, b| a < b), "{life}: {read:?}");
            assert!(end.contains(&now.0), "{life} {start}: {now:?}");
        }
    }
}
