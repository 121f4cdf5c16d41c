//! Joins successive copies of a log into its records up to a time. Only for logs whose timestamps
//! come from brokers: those of the coordinators, and `_schemas`.

use bytes::Bytes;
use corelog_base::id::{Offset, Timestamp};
use corelog_base::record::{BatchHeader, split};

/// What a replay gets.
pub(crate) enum Piece<'a> {
    /// A batch, whose records count from this offset on.
    Batch(&'a BatchHeader, &'a Bytes, Offset),
    /// The next batches come from another copy, which may lack some in between.
    Seam,
}

#[derive(Debug)]
pub(crate) struct Timeline {
    until: Timestamp,
    /// The end and the latest time of the batches so far, and of those of the earlier copies.
    reached: (Offset, Timestamp),
    earlier: (Offset, Timestamp),
    is_past: bool,
}

impl Timeline {
    /// Without a time, it takes all records.
    pub(crate) fn until(time: Option<Timestamp>) -> Timeline {
        let (until, none) = (time.unwrap_or(Timestamp(i64::MAX)), (Offset::ZERO, Timestamp::NONE));
        Timeline { until, reached: none, earlier: none, is_past: false }
    }

    pub(crate) fn next_copy(&mut self) {
        self.earlier = self.reached;
    }

    /// The latest time of the earlier copies' batches.
    pub(crate) fn known_until(&self) -> Timestamp {
        self.earlier.1
    }

    /// Whether an earlier copy has had the batches with this end and this latest time. Offsets
    /// alone do not tell, since a restored cluster's coordinators begin their logs anew.
    pub(crate) fn has(&self, end: Offset, time: Timestamp) -> bool {
        end <= self.earlier.0 && time <= self.earlier.1
    }

    /// Whether the next batch, with this end and time, is replayed.
    pub(crate) fn admits(&mut self, end: Offset, time: Timestamp) -> bool {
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
            // A restore has begun the log anew.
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
}
