//! What a scheduler stores with each transaction, and its form as text.
//!
//! The text is stored data: `docs/reference/formats.md` describes it.

use std::fmt;
use std::str::FromStr;

use crate::progress::{Cursor, Key, Progress};
use crate::ranges::{Range, Ranges};

const VERSION: &str = "1";

/// The log that a checkpoint speaks of.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Source {
    /// The holding topic's id.
    pub topic: u128,
    /// Changes when the log or its checkpoint may have come from a copy.
    pub origin: u64,
    /// The partition's leader epoch.
    pub leader_epoch: i32,
}

/// Earlier progress, for the deletion of sent records and for a rewind.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    /// At least a grace period old.
    settled: Progress,
    /// Becomes the settled one a grace period after `recent_ms`.
    recent: Progress,
    recent_ms: i64,
}

impl History {
    /// The records below this offset were sent at least a grace period ago.
    #[must_use]
    pub fn deletable(&self) -> i64 {
        self.settled.low()
    }

    /// Lets time pass. Nothing changes once the settled progress is the present one.
    pub fn age(&mut self, present: &Progress, now_ms: i64, grace_ms: u64) {
        if self.recent != self.settled {
            self.recent_ms = self.recent_ms.min(now_ms);
            if now_ms.abs_diff(self.recent_ms) >= grace_ms {
                self.settled = self.recent.clone();
            }
        }
        if self.recent == self.settled && self.recent != *present {
            (self.recent, self.recent_ms) = (present.clone(), now_ms);
        }
    }
}

/// The state of a partition's scheduler. The default is that of a log of which nothing is sent.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Checkpoint {
    /// The log that it speaks of.
    pub source: Source,
    /// What has been sent.
    pub progress: Progress,
    /// What had been sent earlier.
    pub history: History,
    /// The ranges have all unsent records below this offset.
    pub(crate) end: i64,
    pub(crate) ranges: Ranges,
}

impl Checkpoint {
    /// Goes back to the progress of a grace period ago or more.
    pub fn rewind(&mut self) {
        self.progress = self.history.settled.clone();
        self.history.recent = self.progress.clone();
        (self.end, self.ranges) = (self.progress.low(), Ranges::default());
    }

    /// Forgets the offsets from `end` on, which the log has lost or never had.
    pub fn truncate(&mut self, end: i64) {
        for progress in [&mut self.progress, &mut self.history.recent, &mut self.history.settled] {
            progress.truncate(end);
        }
        self.end = self.end.min(end);
        self.ranges.0.retain(|range| range.start < end);
        if let Some(last) = self.ranges.0.last_mut() {
            last.end = last.end.min(end);
        }
    }
}

impl fmt::Display for Checkpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Source { topic, origin, leader_epoch }, history) = (self.source, &self.history);
        write!(f, "{VERSION};{topic} {origin} {leader_epoch} {} {}", self.end, history.recent_ms)?;
        for progress in [&self.progress, &history.recent, &history.settled] {
            write!(f, ";{}", progress.low())?;
            for Cursor { end, before } in progress.cursors() {
                write!(f, " {end} {} {}", before.due_ms, before.offset)?;
            }
        }
        f.write_str(";")?;
        let mut previous = 0;
        for range in &self.ranges.0 {
            let (gap, length) = (range.start - previous, range.end - range.start);
            let due_ms = range.unread.map_or(0, |key| key.due_ms);
            write!(f, " {gap} {length} {} {due_ms}", range.waiting)?;
            previous = range.end;
        }
        Ok(())
    }
}

/// The text is no checkpoint of this release.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Unreadable;

impl FromStr for Checkpoint {
    type Err = Unreadable;

    fn from_str(text: &str) -> Result<Checkpoint, Unreadable> {
        let [VERSION, head, present, recent, settled, list] = Vec::from_iter(text.split(';'))[..]
        else {
            return Err(Unreadable);
        };
        let [topic, origin, leader_epoch, end, recent_ms] = Vec::from_iter(head.split(' '))[..]
        else {
            return Err(Unreadable);
        };
        let (topic, origin, end) = (number(topic)?, number(origin)?, number(end)?);
        let (recent, settled) = (progress(recent)?, progress(settled)?);
        Ok(Checkpoint {
            source: Source { topic, origin, leader_epoch: number(leader_epoch)? },
            progress: progress(present)?,
            history: History { settled, recent, recent_ms: number(recent_ms)? },
            end,
            ranges: ranges(list, end)?,
        })
    }
}

fn number<T: FromStr>(text: &str) -> Result<T, Unreadable> {
    text.parse().map_err(|_| Unreadable)
}

fn numbers(text: &str) -> Result<Vec<i64>, Unreadable> {
    text.split_whitespace().map(number).collect()
}

fn progress(text: &str) -> Result<Progress, Unreadable> {
    let (numbers, mut progress) = (numbers(text)?, Progress::default());
    let (low, cursors) = numbers.split_first().ok_or(Unreadable)?;
    let (cursors, []) = cursors.as_chunks() else { return Err(Unreadable) };
    progress.raise_low(*low);
    for &[end, due_ms, offset] in cursors {
        progress.add(Cursor { end, before: Key { due_ms, offset } });
    }
    Ok(progress)
}

fn ranges(text: &str, last: i64) -> Result<Ranges, Unreadable> {
    let (numbers, mut ranges, mut previous) = (numbers(text)?, Ranges::default(), 0_i64);
    let (all, []) = numbers.as_chunks() else { return Err(Unreadable) };
    for &[gap, length, waiting, due_ms] in all {
        let start = previous.saturating_add(gap);
        let end = start.saturating_add(length);
        if gap < 0 || length <= 0 || end > last || waiting < 0 {
            return Err(Unreadable);
        }
        let (waiting, unread) = (waiting.unsigned_abs(), Some(Key { due_ms, offset: start }));
        ranges.0.push(Range { start, end, waiting, unread });
        previous = end;
    }
    Ok(ranges)
}
