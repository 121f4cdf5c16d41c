//! Which transactions were aborted: readers that want committed records alone skip theirs (Kafka's
//! `TransactionIndex`). Derived from the batches, as [`Epochs`](super::Epochs) are.

use crate::id::{Offset, ProducerId};
use crate::log::Log;
use crate::position::Boundary;
use crate::producer::{AbortedTransaction, EndedTransaction, Producers};
use crate::record::TransactionEnd;

/// Those of a log, in the order of their markers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Aborted(Vec<AbortedTransaction>);

impl Aborted {
    /// A transaction has ended; `producers` know that already.
    pub fn note(&mut self, ended: EndedTransaction, producers: &Producers) {
        let EndedTransaction { producer, first, last, end } = ended;
        if end == TransactionEnd::Aborted {
            let stable = producers.oldest_open().map_or(last.plus(1), |(first, _)| first);
            self.0.push(AbortedTransaction { producer, first, last, stable });
        }
    }

    /// Appends what a manifest holds, but for what is known.
    pub fn restore(&mut self, transactions: Vec<AbortedTransaction>) {
        let last = self.0.last().map(|known| known.last);
        self.0.extend(transactions.into_iter().filter(|one| Some(one.last) > last));
    }

    /// The log starts at `offset`: of those that ended before it, nothing is left.
    pub fn trim_before(&mut self, offset: Offset) {
        self.0.drain(..self.ended_before(offset));
    }

    /// The log ends at `offset`: markers from there on are gone.
    pub fn end_at(&mut self, offset: Offset) {
        self.0.truncate(self.ended_before(offset));
    }

    /// Compaction has removed these markers, whose transactions have no record.
    pub fn forget(&mut self, markers: &[Offset]) {
        self.0.retain(|one| markers.binary_search(&one.last).is_err());
    }

    /// Those whose markers are in `from..to`.
    #[must_use]
    pub fn between(&self, from: Offset, to: Offset) -> &[AbortedTransaction] {
        let from = self.ended_before(from);
        &self.0[from..self.ended_before(to).max(from)]
    }

    /// All of them.
    #[must_use]
    pub fn all(&self) -> &[AbortedTransaction] {
        &self.0
    }

    /// Those that a reader of `from..to` has to skip records of.
    pub fn overlapping(
        &self,
        from: Offset,
        to: Offset,
    ) -> impl Iterator<Item = &AbortedTransaction> {
        overlapping(&self.0[self.ended_before(from)..], to)
    }

    fn ended_before(&self, offset: Offset) -> usize {
        self.0.partition_point(|one| one.last < offset)
    }
}

/// Those that begin before `to`, of transactions in the order of their markers.
pub(crate) fn overlapping(
    later: &[AbortedTransaction],
    to: Offset,
) -> impl Iterator<Item = &AbortedTransaction> {
    // Whatever ends behind one that left everything before `to` decided begins behind it, too.
    let last = later.iter().position(|one| one.stable >= to);
    let some = &later[..last.map_or(later.len(), |last| last + 1)];
    some.iter().filter(move |one| one.first < to)
}

/// Which records a reader wants (`isolation.level`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Isolation {
    /// All.
    #[default]
    ReadUncommitted,
    /// Those that count: none behind the first open transaction.
    ReadCommitted,
    /// Also those above the high watermark: for followers, and for a coordinator that loads.
    LogEnd,
}

impl Log {
    /// Where reading ends.
    #[must_use]
    pub fn readable(&self, isolation: Isolation) -> Boundary {
        match isolation {
            Isolation::ReadUncommitted => self.high_watermark(),
            Isolation::ReadCommitted => self.last_stable(),
            Isolation::LogEnd => self.watermarks.end(),
        }
    }

    /// The first record of an open transaction, or else the high watermark. A marker counts once it
    /// is below that. The position may be that of an earlier batch.
    #[must_use]
    pub fn last_stable(&self) -> Boundary {
        let (high, start) = (self.high_watermark(), self.watermarks.log_start());
        let unstable = self.producers.first_unstable(high.offset);
        let stable = match unstable.filter(|first| first.offset < high.offset) {
            // Nothing is readable then, wherever that is.
            Some(first) if first.offset < start => Boundary { offset: start, ..first },
            Some(first) => first,
            None => high,
        };
        self.rebuilt_stable().filter(|bound| bound.offset < stable.offset).unwrap_or(stable)
    }

    /// Those with markers from an offset on.
    #[must_use]
    pub fn aborted_from(&self, from: Offset) -> &[AbortedTransaction] {
        self.aborted.between(from, Offset(i64::MAX))
    }

    /// Compaction has removed these markers.
    pub fn forget_aborted(&mut self, markers: &[Offset]) {
        self.aborted.forget(markers);
    }

    /// The aborted transactions of which a reader of `from..to` has to skip records.
    #[must_use]
    pub fn aborted(&self, from: Offset, to: Offset) -> Vec<(ProducerId, Offset)> {
        self.aborted.overlapping(from, to).map(|one| (one.producer, one.first)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn transaction((producer, first, last, stable): (i64, i64, i64, i64)) -> AbortedTransaction {
        AbortedTransaction {
            producer: ProducerId(producer),
            first: Offset(first),
            last: Offset(last),
            stable: Offset(stable),
        }
    }

    #[test]
    fn a_reader_hears_of_those_that_overlap_what_it_reads() {
        let mut aborted = Aborted::default();
        let rows = [(1, 10, 20, 5), (2, 5, 30, 25), (3, 25, 40, 41), (4, 50, 60, 61)];
        aborted.restore(rows.into_iter().map(transaction).collect());
        for (from, to, found) in [
            (0, 5, &[][..]),
            (0, 6, &[2]),
            (0, 11, &[1, 2]),
            (21, 24, &[2]),
            (20, 26, &[1, 2, 3]),
            (31, 41, &[3]),
            (41, 50, &[]),
            (41, 100, &[4]),
            (61, 100, &[]),
        ] {
            let told = aborted.overlapping(Offset(from), Offset(to));
            let told: Vec<i64> = told.map(|one| one.producer.0).collect();
            assert_eq!(told, found, "{from}..{to}");
        }
        aborted.restore(vec![transaction(rows[3]), transaction((5, 70, 80, 81))]);
        aborted.trim_before(Offset(21));
        aborted.forget(&[Offset(40)]);
        aborted.end_at(Offset(80));
        assert_eq!(aborted.all(), [transaction(rows[1]), transaction(rows[3])]);
    }
}
