//! Joins successive copies of a log into its records up to a time. Only for logs whose timestamps
//! come from brokers: those of the coordinators, and `_schemas`.

use std::ops::Range;

use bytes::Bytes;
use corelog_base::id::{Offset, Timestamp};
use corelog_base::record::{BatchHeader, split};

/// What a replay gets.
pub(crate) enum Piece<'a> {
    /// A batch, whose records count from this offset on.
    Batch(&'a BatchHeader, &'a Bytes, Offset),
    /// Batches may be missing before the next one.
    Seam,
}

/// What a replay does with a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Turn {
    Skip,
    Take,
    /// It comes after a [`Piece::Seam`].
    Resume,
}

#[derive(Debug)]
pub(crate) struct Timeline {
    until: Timestamp,
    /// The end and the latest time of the batches so far, and of those of the earlier copies.
    reached: (Offset, Timestamp),
    earlier: (Offset, Timestamp),
    is_past: bool,
    /// The reader has jumped since the last batch that was replayed.
    has_jumped: bool,
}

impl Timeline {
    /// Without a time, it takes all records.
    pub(crate) fn until(time: Option<Timestamp>) -> Timeline {
        let (until, none) = (time.unwrap_or(Timestamp(i64::MAX)), (Offset::ZERO, Timestamp::NONE));
        Timeline { until, reached: none, earlier: none, is_past: false, has_jumped: false }
    }

    pub(crate) fn next_copy(&mut self) {
        self.earlier = self.reached;
        self.jump();
    }

    /// The next batches may not follow the last ones.
    pub(crate) fn jump(&mut self) {
        self.has_jumped = true;
    }

    /// The latest time of the earlier copies' batches.
    pub(crate) fn known_until(&self) -> Timestamp {
        self.earlier.1
    }

    /// Whether an earlier copy has had the batches with this end and this latest time. Offsets
    /// alone do not tell, since a restored cluster's coordinators begin with empty logs.
    pub(crate) fn has(&self, end: Offset, time: Timestamp) -> bool {
        end <= self.earlier.0 && time <= self.earlier.1
    }

    /// Decides on the next batch. A jump that misses no offset leaves no seam.
    pub(crate) fn turn(&mut self, offsets: Range<Offset>, time: Timestamp) -> Turn {
        let follows = offsets.start == self.reached.0;
        if !self.admits(offsets.end, time) {
            return Turn::Skip;
        }
        if std::mem::take(&mut self.has_jumped) && !follows { Turn::Resume } else { Turn::Take }
    }

    /// Whether the next batch, with this end and time, is replayed.
    fn admits(&mut self, end: Offset, time: Timestamp) -> bool {
        if self.has(end, time) {
            return false;
        }
        self.is_past = time > self.until;
        if !self.is_past {
            self.reached = (end, time.max(self.reached.1));
        }
        !self.is_past
    }

    /// Whether the last batch was too late, so that nothing more needs to be read.
    pub(crate) fn is_past(&self) -> bool {
        self.is_past
    }
}

/// The batches before the first one that is later than a time.
pub(crate) fn batches_until(batches: &Bytes, time: Timestamp) -> Bytes {
    let early = split(batches).map_while(Result::ok).take_while(|it| it.0.max_timestamp <= time);
    batches.slice(..early.map(|(_, batch)| batch.len()).sum::<usize>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_batch_counts_once_and_none_after_the_time() {
        type Copies<'a> = &'a [&'a [(i64, i64)]];
        let rows: [(Option<i64>, Copies<'_>, &[i64], bool); 6] = [
            (Some(20), &[&[(1, 10), (2, 20), (3, 21)]], &[10, 20], true),
            (None, &[&[(1, 10), (2, 20)], &[(2, 20), (3, 20), (4, 30)]], &[10, 20, 20, 30], false),
            // After a restore, the log begins empty.
            (Some(45), &[&[(7, 10), (8, 20)], &[(1, 40), (2, 50)]], &[10, 20, 40], true),
            // One coordinator's clock was ahead.
            (Some(20), &[&[(1, 10), (2, 99), (3, 15)]], &[10, 15], false),
            (Some(5), &[&[(1, 10)]], &[], true),
            (Some(30), &[&[], &[(9, 10)]], &[10], false),
        ];
        for (until, copies, expected, is_past) in rows {
            let (mut timeline, mut taken) = (Timeline::until(until.map(Timestamp)), Vec::new());
            for copy in copies {
                timeline.next_copy();
                let admitted =
                    copy.iter().filter(|it| timeline.admits(Offset(it.0), Timestamp(it.1)));
                taken.extend(admitted.map(|it| it.1));
            }
            assert_eq!((&taken[..], timeline.is_past()), (expected, is_past), "{copies:?}");
        }
    }

    /// A seam ends the open transactions, so their markers in the next copy would be in vain.
    #[test]
    fn only_missed_offsets_between_copies_make_a_seam() {
        type Copies<'a> = &'a [&'a [(i64, i64)]];
        let rows: [(Copies<'_>, &[i64]); 6] = [
            (&[&[(0, 10), (1, 20)], &[(1, 20), (2, 30)]], &[]),
            (&[&[(0, 10)], &[], &[(1, 20)]], &[]),
            // Compaction keeps the marker of a record that it keeps.
            (&[&[(0, 10), (5, 20)], &[(6, 30), (9, 40)]], &[]),
            (&[&[(0, 10)], &[(0, 10), (2, 30), (3, 40)]], &[30]),
            (&[&[(0, 10)], &[], &[(2, 30)]], &[30]),
            // After a restore, the log begins empty.
            (&[&[(0, 10), (1, 20)], &[(0, 30), (1, 40), (2, 50)]], &[30]),
        ];
        for (copies, expected) in rows {
            let (mut timeline, mut seams) = (Timeline::until(None), Vec::new());
            for copy in copies {
                timeline.next_copy();
                for &(offset, time) in *copy {
                    let turn = timeline.turn(Offset(offset)..Offset(offset + 1), Timestamp(time));
                    seams.extend((turn == Turn::Resume).then_some(time));
                }
            }
            assert_eq!(seams, expected, "{copies:?}");
        }
    }
}
