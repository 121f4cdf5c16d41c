//! Which leader epoch wrote what. A reader whose last record is of an epoch that ends before the
//! reader's position has read what is in the log no more (KIP-101, KIP-320; Kafka's
//! `LeaderEpochFileCache`).

use crate::id::{LeaderEpoch, Offset};
use crate::invariant;
use crate::log::Log;

/// How far a log goes in an epoch and those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EpochEnd {
    /// The greatest epoch of the log that is not greater than the one asked for; that one itself
    /// when all of the log is newer.
    pub epoch: LeaderEpoch,
    /// The offset behind its last record.
    pub end: Offset,
}

/// The leader epochs of a log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Epochs {
    /// Where each one starts: epochs and offsets both ascend.
    starts: Vec<(LeaderEpoch, Offset)>,
    /// The epoch and the offset of the last deleted record.
    last_deleted: Option<(LeaderEpoch, Offset)>,
}

impl Epochs {
    /// `epoch` starts at `offset`, the log's end. An epoch that has started there has no record and
    /// will get none.
    pub fn start(&mut self, epoch: LeaderEpoch, offset: Offset) {
        while self.starts.pop_if(|(known, start)| *known >= epoch || *start >= offset).is_some() {}
        self.starts.push((epoch, offset));
    }

    /// A batch of `epoch` is appended at `base` to a log that ends at `end`. Another epoch that has
    /// started there will get no record.
    pub fn append(&mut self, epoch: LeaderEpoch, base: Offset, end: Offset) {
        if self.starts.last().is_none_or(|(latest, _)| *latest != epoch) {
            while self.starts.pop_if(|(_, start)| *start >= end).is_some() {}
            self.note(epoch, base);
        }
    }

    /// The latest that has started, or -1.
    #[must_use]
    pub fn latest(&self) -> LeaderEpoch {
        self.starts.last().map_or(LeaderEpoch(-1), |(latest, _)| *latest)
    }

    /// Takes note of a batch at the log's end.
    pub fn note(&mut self, epoch: LeaderEpoch, base: Offset) {
        let newer = self.starts.last().is_none_or(|(latest, _)| *latest < epoch);
        if newer && epoch >= LeaderEpoch(0) {
            self.start(epoch, base);
        }
    }

    /// Appends what a manifest holds. An epoch that is known started earlier, in a part of the log
    /// that has been deleted since. An earlier epoch can follow one whose records are all deleted.
    pub fn restore(&mut self, starts: Vec<(LeaderEpoch, Offset)>) {
        for (epoch, start) in starts {
            match self.starts.last() {
                Some(&(latest, at)) if latest == epoch || (latest > epoch && at > start) => {}
                _ => self.start(epoch, start),
            }
        }
    }

    /// The epoch of the record before `offset`, or -1.
    #[must_use]
    pub fn before(&self, offset: Offset) -> LeaderEpoch {
        self.at(offset.plus(-1)).unwrap_or(LeaderEpoch(-1))
    }

    /// Adds the epochs that start below `until` and before the known ones.
    pub fn prepend(&mut self, earlier: &[(LeaderEpoch, Offset)], until: Offset) {
        let known = std::mem::take(&mut self.starts);
        let precedes = |(epoch, start): &&(LeaderEpoch, Offset)| {
            *start < until
                && known.first().is_none_or(|first| *epoch <= first.0 && *start < first.1)
        };
        for (epoch, start) in earlier.iter().filter(precedes).chain(&known) {
            self.note(*epoch, *start);
        }
    }

    /// The log starts at `offset`: only the epoch of that offset, and later ones, have records
    /// (Kafka's `LeaderEpochFileCache.truncateFromStart`).
    pub fn trim_before(&mut self, offset: Offset) {
        let last = Offset(offset.0 - 1);
        self.last_deleted = self.at(last).zip(Some(last)).or(self.last_deleted);
        let started = self.starts.partition_point(|(_, start)| *start <= offset);
        if let Some(ended) = started.checked_sub(1) {
            self.starts.drain(..ended);
            self.starts[0].1 = offset;
        }
    }

    /// The epoch of the last record before the log start offset, if that epoch is still known.
    #[must_use]
    pub fn last_deleted(&self) -> Option<LeaderEpoch> {
        self.last_deleted.map(|(epoch, _)| epoch)
    }

    /// What a new manifest keeps of a table that begins at `from`: the last deleted record's epoch,
    /// and the epochs that start below `to`. [`Epochs::trim_before`] restores the table from that.
    #[must_use]
    pub fn stored(&self, from: Offset, to: Offset) -> Vec<(LeaderEpoch, Offset)> {
        let is_apart = |last: Offset| last.plus(1) == from && self.at(last).is_none();
        let deleted = self.last_deleted.filter(|(_, last)| is_apart(*last));
        let mut stored = Epochs { starts: deleted.into_iter().collect(), last_deleted: None };
        stored.restore(self.between(Offset::ZERO, to));
        stored.starts
    }

    /// The log ends at `offset`: epochs that started there, or behind, have no record.
    pub fn end_at(&mut self, offset: Offset) {
        self.starts.truncate(self.starts.partition_point(|(_, start)| *start < offset));
    }

    /// All of them.
    #[must_use]
    pub fn all(&self) -> &[(LeaderEpoch, Offset)] {
        &self.starts
    }

    /// Those that start in `from..to`.
    #[must_use]
    pub fn between(&self, from: Offset, to: Offset) -> Vec<(LeaderEpoch, Offset)> {
        self.starts.iter().filter(|(_, start)| *start >= from && *start < to).copied().collect()
    }

    /// The epoch of the record at `offset`; `None` before the first.
    #[must_use]
    pub fn at(&self, offset: Offset) -> Option<LeaderEpoch> {
        let behind = self.starts.partition_point(|(_, start)| *start <= offset);
        behind.checked_sub(1).map(|at| self.starts[at].0)
    }

    /// Where `epoch` ends in a log that ends at `log_end`; `None` when it has not started yet, and
    /// for epoch -1, which stands for none.
    #[must_use]
    pub fn end_of(&self, epoch: LeaderEpoch, log_end: Offset) -> Option<EpochEnd> {
        let behind = self.starts.partition_point(|(known, _)| *known <= epoch);
        let floor = behind.checked_sub(1).map_or(epoch, |at| self.starts[at].0);
        let end = match self.starts.get(behind) {
            Some((_, next)) => *next,
            None if floor == epoch && behind > 0 => log_end,
            None => return None,
        };
        (epoch != LeaderEpoch(-1)).then_some(EpochEnd { epoch: floor, end })
    }
}

impl Log {
    /// Starts a leader epoch at the log end offset; later appends are stamped with it.
    pub fn start_epoch(&mut self, epoch: LeaderEpoch) {
        invariant::check(self.partition, epoch >= self.epoch, || {
            format!("leader epoch {} follows leader epoch {}", epoch.0, self.epoch.0)
        });
        self.epoch = epoch;
        self.epochs.note(epoch, self.watermarks.end().offset);
    }

    /// The offset at which the current leader epoch starts; the log end offset if it has no record.
    #[must_use]
    pub fn epoch_start(&self) -> Offset {
        let current = self.epochs.all().last().filter(|(epoch, _)| *epoch == self.epoch);
        current.map_or(self.watermarks.end().offset, |(_, start)| *start)
    }

    /// This replica becomes the leader: another one may have refused batches that will be retried.
    pub fn take_over(&mut self) {
        self.producers.take_over();
    }

    /// The leader epoch of the batch that holds `offset`.
    #[must_use]
    pub fn epoch_of(&self, offset: Offset) -> LeaderEpoch {
        self.epochs.at(offset).unwrap_or(self.epoch)
    }

    /// Where an epoch ends; `None` when it has not started yet, and for epoch -1.
    #[must_use]
    pub fn end_of_epoch(&self, epoch: LeaderEpoch) -> Option<EpochEnd> {
        self.epochs.end_of(epoch, self.watermarks.end().offset)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::id::{Instant, Now, PartitionIndex, Timestamp, TopicId, TopicPartition};
    use crate::log::{
        Isolation, LogConfig, LogImage, ManifestEntry, Offsets, Oversize, PreparedAppend, Want,
    };
    use crate::position::LogVersion;
    use crate::record::{BatchBuilder, BatchHeader, Codec, NewRecord};

    fn epochs(starts: &[(i32, i64)]) -> Epochs {
        let mut epochs = Epochs::default();
        for (epoch, offset) in starts {
            epochs.start(LeaderEpoch(*epoch), Offset(*offset));
        }
        epochs
    }

    #[test]
    fn epochs_of_deleted_records_are_forgotten() {
        type Starts<'a> = &'a [(i32, i64)];
        let rows: &[(i64, Starts)] = &[
            (0, &[(1, 0), (3, 10), (4, 20)]),
            (5, &[(1, 5), (3, 10), (4, 20)]),
            (10, &[(3, 10), (4, 20)]),
            (19, &[(3, 19), (4, 20)]),
            (25, &[(4, 25)]),
        ];
        for (offset, left) in rows {
            let mut trimmed = epochs(&[(1, 0), (3, 10), (4, 20)]);
            trimmed.trim_before(Offset(*offset));
            assert_eq!(trimmed.all(), epochs(left).all(), "before {offset}");
            let last_deleted = epochs(&[(1, 0), (3, 10), (4, 20)]).at(Offset(offset - 1));
            assert_eq!(trimmed.last_deleted(), last_deleted, "before {offset}");
            // What is told of them again adds nothing.
            trimmed.restore(vec![(LeaderEpoch(4), Offset(30))]);
            assert_eq!(trimmed.all(), epochs(left).all(), "before {offset}");
        }
    }

    #[test]
    fn an_epoch_ends_where_kafka_says() {
        type Epoch = (i32, i64);
        let rows: &[(&[Epoch], i32, Option<Epoch>)] = &[
            // The latest goes to the end of the log, the ones before to the start of the next.
            (&[(1, 0), (3, 10), (4, 20)], 4, Some((4, 25))),
            (&[(1, 0), (3, 10), (4, 20)], 3, Some((3, 20))),
            (&[(1, 0), (3, 10), (4, 20)], 1, Some((1, 10))),
            // One without a record: the one before it.
            (&[(1, 0), (3, 10), (4, 20)], 2, Some((1, 10))),
            (&[(1, 0), (2, 10), (3, 10), (4, 20)], 2, Some((1, 10))),
            (&[(1, 0), (2, 25)], 2, Some((2, 25))),
            (&[(1, 0), (2, 25)], 1, Some((1, 25))),
            // Older than all: itself, up to the first.
            (&[(3, 10), (4, 20)], 2, Some((2, 10))),
            (&[(3, 10), (4, 20)], 0, Some((0, 10))),
            (&[(3, 10), (4, 20)], -2, Some((-2, 10))),
            // None, and newer than all.
            (&[(3, 10), (4, 20)], -1, None),
            (&[(3, 10), (4, 20)], 5, None),
            (&[], 0, None),
            // A log of which all was lost.
            (&[(1, 0), (2, 0)], 1, Some((1, 0))),
            (&[(1, 0), (2, 0)], 2, Some((2, 25))),
        ];
        for (starts, asked, told) in rows {
            let found = epochs(starts).end_of(LeaderEpoch(*asked), Offset(25));
            let told =
                told.map(|(epoch, end)| EpochEnd { epoch: LeaderEpoch(epoch), end: Offset(end) });
            assert_eq!(found, told, "{starts:?}, epoch {asked}");
        }
    }

    /// A log that recovery has brought to `end`, with `appended` more records of `epoch`.
    fn life(known: &[(i32, i64)], end: i64, epoch: i32, appended: i64) -> Log {
        let partition = TopicPartition { topic: TopicId([7; 16]), index: PartitionIndex(0) };
        let image = LogImage {
            log_start: Offset::ZERO,
            epochs: epochs(known),
            ..LogImage::starting(LogVersion::default(), Offset(end))
        };
        let config = Arc::new(LogConfig::default());
        let mut log =
            Log::new(partition, image, config, LeaderEpoch(epoch), ManifestEntry::Present);
        let now = Now { instant: Instant(0), wall: Timestamp(0) };
        for _ in 0..appended {
            let mut batch = BatchBuilder::new(Codec::None);
            let value = Some(&b"v"[..]);
            batch.append(NewRecord { timestamp: now.wall, key: None, value, headers: &[] });
            let bytes = batch.build().expect("small");
            let header = BatchHeader::parse(&bytes).expect("a batch");
            log.append(now, &PreparedAppend { bytes: &bytes, header, offsets: Offsets::Assigned });
        }
        log
    }

    #[test]
    fn a_reader_of_lost_records_hears_of_it_though_the_log_has_grown_past_it() {
        // Read up to offset 20 in epoch 2, which began at 10; then a crash. Where the log ended
        // after it, what epoch 3 has appended since, and what the reader is told.
        let rows = [
            ("nothing lost", 20, 0, None),
            ("nothing lost, and more", 20, 10, None),
            ("some lost", 15, 0, Some((2, 15))),
            ("some lost, up to its position", 15, 5, Some((2, 15))),
            ("some lost, and past it", 15, 15, Some((2, 15))),
            ("its whole epoch lost", 10, 15, Some((1, 10))),
            ("more than its epoch lost", 5, 20, Some((1, 5))),
            ("all lost", 0, 25, Some((2, 0))),
        ];
        for (name, end, appended, told) in rows {
            let log = life(&[(1, 0), (2, 10)], end, 3, appended);
            let want = Want {
                offset: Offset(20),
                last_epoch: Some(LeaderEpoch(2)),
                max_bytes: 100,
                oversize: Oversize::Whole,
                isolation: Isolation::ReadCommitted,
            };
            let told =
                told.map(|(epoch, end)| EpochEnd { epoch: LeaderEpoch(epoch), end: Offset(end) });
            assert_eq!(log.divergence(want), Ok(told), "{name}");
            assert_eq!(log.epoch_of(Offset(end + appended)), LeaderEpoch(3), "{name}");
        }
    }

    #[test]
    fn an_offset_is_of_the_last_epoch_that_started() {
        let epochs = epochs(&[(1, 5), (2, 10), (4, 10), (5, 20)]);
        let told = [4, 5, 9, 10, 19, 20, 99].map(|offset| epochs.at(Offset(offset)));
        let known = [None, Some(1), Some(1), Some(4), Some(4), Some(5), Some(5)];
        assert_eq!(told, known.map(|epoch| epoch.map(LeaderEpoch)));
    }

    #[test]
    fn the_last_deleted_epoch_is_stored_only_where_the_table_lacks_it() {
        let mut table = epochs(&[(1, 0), (3, 4)]);
        table.trim_before(Offset(4));
        let end = Offset(9);
        assert_eq!(table.stored(Offset(4), end), epochs(&[(1, 3), (3, 4)]).all());
        assert_eq!(table.stored(Offset(5), end), epochs(&[(3, 4)]).all());
        table.prepend(&[(LeaderEpoch(1), Offset(0))], Offset(4));
        assert_eq!(table.stored(Offset(4), end), epochs(&[(1, 0), (3, 4)]).all());
    }

    #[test]
    fn a_batch_starts_an_epoch_only_when_it_is_newer() {
        let mut epochs = epochs(&[(3, 0)]);
        for (epoch, base) in [(3, 4), (2, 5), (-1, 6), (7, 7), (7, 8)] {
            epochs.note(LeaderEpoch(epoch), Offset(base));
        }
        assert_eq!(epochs.all(), [(LeaderEpoch(3), Offset(0)), (LeaderEpoch(7), Offset(7))]);
    }
}
