//! How far the letters of one partition are sent back: a committed offset and its metadata.

use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::letters::Key;

/// Ranges of unsent letters. With these, a position and its [`Selected`] fit Kafka's 4 KiB.
pub(super) const UNSENT_RANGES: usize = 32;

/// The metadata are JSON, or empty if the offset says everything.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Position {
    /// All letters below this offset are passed.
    #[serde(skip)]
    pub(super) offset: i64,
    /// The end of the chunk that begins at `offset`, while that chunk is being sent.
    pub(super) chunk_end: Option<i64>,
    /// The chunk's letters up to this one are passed.
    pub(super) passed: Option<Key>,
    /// The batch of the next letters, which may or may not be written.
    pub(super) batch: Option<Intent>,
    /// The highest leader epoch in the last chunk. A log that loses its end continues in a higher
    /// one.
    pub(super) epoch: Option<i32>,
    /// The latest timestamp in the last chunk. A restore or a mirror gives the same letters new
    /// epochs, but keeps their timestamps.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) time: Option<i64>,
    /// The first and last offsets of passed letters that were refused, or named an offset without
    /// a record. Such a letter must not make a later one look like a duplicate.
    unsent: Vec<(i64, i64)>,
    /// Whether there were too many ranges, so that `unsent` may include letters that were sent.
    pub(super) has_overflowed: bool,
    /// Whether such ranges were truncated, so that one may end with a letter that was sent.
    is_truncated: bool,
    /// Whether any batch is known to be written.
    pub(super) has_sent: bool,
    /// The progress of the partition's last `--letters`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) selected: Option<Box<Selected>>,
}

/// A position among selected letters. It outlives its run, as a kill may follow the last commit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Selected {
    pub(super) digest: u64,
    /// The offset of `position`, whose JSON has none.
    pub(super) offset: i64,
    /// The offset behind the last selected letter.
    #[serde(default)]
    pub(super) end: i64,
    pub(super) position: Position,
}

impl Selected {
    pub(super) fn may_have_sent(&self) -> bool {
        self.position.has_sent || self.position.batch.is_some()
    }
}

/// What the position shows of a passed letter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    /// A later letter for the same job is a duplicate.
    Taken,
    Unsent,
    /// The letter is inside a range that may have been joined.
    Unknown,
}

/// A batch that is about to be sent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Intent {
    pub(super) stamp: Stamp,
    /// The letter of its last record.
    pub(super) last: Key,
}

/// Identifies a batch in its partition. A broker appends one batch with a stamp, whoever sends it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Stamp {
    pub(super) producer_id: i64,
    pub(super) epoch: i16,
    pub(super) sequence: i32,
    /// The batch cannot have a lower offset.
    pub(super) from: i64,
}

impl Position {
    pub(super) fn at(offset: i64) -> Position {
        Position { offset, ..Position::default() }
    }

    /// What is committed for a log with these offsets. Any tool may have committed it.
    pub(super) fn load(committed: Option<&(i64, String)>, log: &Range<i64>) -> Position {
        let Some((offset, metadata)) = committed else {
            return Position::at(log.start);
        };
        serde_json::from_str::<Position>(metadata).unwrap_or_default().resume(*offset, log)
    }

    /// Gives a stored position its offset, and forgets the letters before the log's start.
    pub(super) fn resume(mut self, offset: i64, log: &Range<i64>) -> Position {
        self.offset = log.start.max(offset);
        self.unsent.retain(|(_, last)| *last >= log.start);
        self.has_overflowed &= !self.unsent.is_empty();
        self.is_truncated &= self.has_overflowed;
        if self.chunk_end.is_none_or(|end| end <= self.offset) {
            self.advance(self.offset);
        }
        self
    }

    pub(super) fn metadata(&self) -> String {
        match *self == Position::at(self.offset) {
            true => String::new(),
            false => serde_json::to_string(self).expect("numbers and text are valid JSON"),
        }
    }

    /// The offset behind the letters that were read.
    pub(super) fn read_end(&self) -> i64 {
        self.chunk_end.unwrap_or(self.offset)
    }

    /// Forgets the letters from `offset` on, which the log has lost.
    pub(super) fn truncate(&mut self, offset: i64) {
        assert!(offset < self.read_end(), "no letter from {offset} on was read");
        self.unsent.retain(|(first, _)| *first < offset);
        self.is_truncated |= self.has_overflowed;
        self.unsent.iter_mut().for_each(|(_, last)| *last = (*last).min(offset - 1));
        match offset <= self.offset {
            true => self.advance(offset),
            false => self.chunk_end = Some(offset),
        }
    }

    /// Ends the chunk.
    pub(super) fn advance(&mut self, offset: i64) {
        (self.offset, self.chunk_end, self.passed, self.batch) = (offset, None, None, None);
    }

    /// Passes the chunk's letters up to this one.
    pub(super) fn pass(&mut self, key: &Key) {
        self.batch.take_if(|batch| batch.last <= *key);
        self.passed = Some(key.clone());
    }

    /// Whether a letter of the chunk is passed.
    pub(super) fn has_passed(&self, key: &Key) -> bool {
        Some(key) <= self.passed.as_ref()
    }

    /// Whether a letter is among those of the batch in doubt.
    pub(super) fn is_in_doubt(&self, key: &Key) -> bool {
        self.batch.as_ref().is_some_and(|batch| *key <= batch.last)
    }

    pub(super) fn fate(&self, letter: i64) -> Fate {
        let range = self.unsent.iter().find(|(first, last)| (*first..=*last).contains(&letter));
        let Some(&(first, last)) = range else { return Fate::Taken };
        let is_inside = first < letter && (letter < last || self.is_truncated);
        if self.has_overflowed && is_inside { Fate::Unknown } else { Fate::Unsent }
    }

    /// With too many ranges the closest two are joined.
    pub(super) fn note_unsent(&mut self, letter: i64) {
        if self.fate(letter) != Fate::Taken {
            return;
        }
        let ranges = &mut self.unsent;
        ranges.insert(ranges.partition_point(|(first, _)| *first < letter), (letter, letter));
        let gaps = (1..ranges.len()).map(|at| (ranges[at].0.abs_diff(ranges[at - 1].1), at));
        if let Some((gap, at)) = gaps.min()
            && (gap == 1 || ranges.len() > UNSENT_RANGES)
        {
            let (_, last) = ranges.remove(at);
            ranges[at - 1].1 = last;
            self.has_overflowed |= gap > 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sent_letter_in_a_joined_range_never_reads_as_unsent() {
        let mut position = Position::at(1_000);
        (0..=UNSENT_RANGES as i64).for_each(|range| position.note_unsent(2 * range));
        let fates = [0, 1, 2, 3].map(|letter| position.fate(letter));
        assert_eq!(fates, [Fate::Unsent, Fate::Unknown, Fate::Unsent, Fate::Taken]);
        position.truncate(2);
        let loaded = Position::load(Some(&(2, position.metadata())), &(0..2));
        assert_eq!([0, 1].map(|letter| loaded.fate(letter)), [Fate::Unsent, Fate::Unknown]);
    }
}
