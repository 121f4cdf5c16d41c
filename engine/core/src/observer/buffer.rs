//! Fetched batches that are not replayed yet. Only these can be truncated: batches leave the buffer
//! when they are committed.

use std::collections::VecDeque;

use bytes::Bytes;

use crate::id::Offset;
use crate::log::EpochEnd;
use crate::metadata::batch::is_no_op;
use crate::record::BatchHeader;
use crate::record::batch::{FrameError, crc_matches, split};

/// Bytes above which no further batch is buffered. Kafka's largest has 8 MiB.
const MOST_BYTES: usize = 32 << 20;

/// Batches above which no further one is buffered, so that a step handles few.
const MOST_BATCHES: usize = if cfg!(test) { 8 } else { 4_096 };

/// Committed batches without a change that are worth a write: eight minutes of an idle quorum.
const IDLE_BATCHES: usize = MOST_BATCHES / 4;

/// A batch of the metadata log.
pub(super) type Batch = (BatchHeader, Bytes);

/// The end of the observer's log.
#[derive(Debug)]
pub(super) struct Buffer {
    /// The end of all committed batches, also of those that have left the buffer.
    committed_end: EpochEnd,
    committed: Vec<Batch>,
    uncommitted: VecDeque<Batch>,
    bytes: usize,
    /// The end of the last committed batch that may change the image.
    last_change: Offset,
}

impl Buffer {
    /// An empty buffer after a log or snapshot that ends here.
    pub(super) fn new(end: EpochEnd) -> Buffer {
        let (committed, uncommitted) = Default::default();
        Buffer { committed_end: end, committed, uncommitted, bytes: 0, last_change: end.end }
    }

    /// The log end offset, and the epoch of the batch before it.
    pub(super) fn end(&self) -> EpochEnd {
        self.uncommitted.back().map_or(self.committed_end, |(header, _)| end_of(header))
    }

    pub(super) fn committed_end(&self) -> EpochEnd {
        self.committed_end
    }

    pub(super) fn last_change(&self) -> Offset {
        self.last_change
    }

    pub(super) fn is_full(&self) -> bool {
        self.bytes >= MOST_BYTES || self.committed.len() + self.uncommitted.len() >= MOST_BATCHES
    }

    /// Whether the committed batches are worth a replay.
    pub(super) fn has_news(&self) -> bool {
        self.committed.first().is_some_and(|(first, _)| first.base_offset < self.last_change)
            || self.committed.len() >= IDLE_BATCHES
    }

    /// Adds the whole batches of a response, as far as there is room.
    ///
    /// # Errors
    ///
    /// A batch is damaged or misplaced. Those before it are added.
    pub(super) fn append(&mut self, records: &Bytes) -> Result<(), String> {
        for batch in split(records) {
            let EpochEnd { epoch, end } = self.end();
            let (header, bytes) = match batch {
                Ok(_) if self.is_full() => break,
                Ok(batch) => batch,
                Err(FrameError::Truncated { .. }) => break,
                Err(error) => return Err(format!("the batch at offset {end}: {error}")),
            };
            if header.base_offset != end || header.leader_epoch < epoch {
                return Err(format!(
                    "a batch at offset {} of epoch {} follows offset {end} of epoch {}",
                    header.base_offset, header.leader_epoch.0, epoch.0
                ));
            }
            if header.last_offset_delta < 0 || !crc_matches(&header, &bytes) {
                return Err(format!("the batch at offset {end} is damaged"));
            }
            self.bytes += bytes.len();
            self.uncommitted.push_back((header, bytes));
        }
        Ok(())
    }

    /// Commits the batches below the high watermark of a leader that has accepted the log end.
    pub(super) fn commit(&mut self, high_watermark: Offset) {
        let is_below = |(header, _): &&Batch| header.next_offset() <= high_watermark;
        let count = self.uncommitted.iter().take_while(is_below).count();
        for (header, bytes) in self.uncommitted.drain(..count) {
            self.committed_end = end_of(&header);
            if !is_no_op(&header, &bytes) {
                self.last_change = header.next_offset();
            }
            self.committed.push((header, bytes));
        }
    }

    /// Removes the uncommitted batches that are beyond the end of the leader's epoch, or of a later
    /// epoch. Returns whether there were any.
    pub(super) fn truncate(&mut self, leaders: EpochEnd) -> bool {
        let is_shared = |(header, _): &&Batch| {
            header.next_offset() <= leaders.end && header.leader_epoch <= leaders.epoch
        };
        let shared = self.uncommitted.iter().take_while(is_shared).count();
        let removed = self.uncommitted.split_off(shared);
        self.bytes -= removed.iter().map(|(_, bytes)| bytes.len()).sum::<usize>();
        !removed.is_empty()
    }

    pub(super) fn take_committed(&mut self) -> Vec<Batch> {
        self.bytes -= self.committed.iter().map(|(_, bytes)| bytes.len()).sum::<usize>();
        std::mem::take(&mut self.committed)
    }
}

fn end_of(header: &BatchHeader) -> EpochEnd {
    EpochEnd { epoch: header.leader_epoch, end: header.next_offset() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::{LeaderEpoch, Timestamp};
    use crate::metadata::record::AnyRecord;
    use crate::metadata::{Record, batch};
    use crate::record::batch::stamp;

    fn end(epoch: i32, end: i64) -> EpochEnd {
        EpochEnd { epoch: LeaderEpoch(epoch), end: Offset(end) }
    }

    /// One NoOp for each offset and epoch.
    fn no_ops(places: impl IntoIterator<Item = (i64, i32)>) -> Vec<u8> {
        let record = Record::Other(AnyRecord::decode(&[1, 20, 0, 0]).expect("a NoOp"));
        let (_, one) = batch::encode(&[record], Timestamp(1)).expect("a batch");
        let stamped = places.into_iter().flat_map(|(offset, epoch)| {
            let mut bytes = one.to_vec();
            stamp(&mut bytes, Offset(offset), LeaderEpoch(epoch));
            bytes
        });
        stamped.collect()
    }

    #[test]
    fn only_whole_batches_that_follow_the_log_are_buffered() {
        let two = no_ops([(5, 1), (6, 2)]);
        let mut damaged = two.clone();
        *damaged.last_mut().expect("bytes") ^= 1;
        let rows = [
            ("two batches", two.clone(), true, end(2, 7)),
            ("an incomplete batch", two[..two.len() - 1].to_vec(), true, end(1, 6)),
            ("an incomplete header", two[..9].to_vec(), true, end(1, 5)),
            ("a wrong checksum", damaged, false, end(1, 6)),
            ("a gap", no_ops([(6, 1)]), false, end(1, 5)),
            ("an overlap", no_ops([(4, 1)]), false, end(1, 5)),
            ("a lower epoch", no_ops([(5, 0)]), false, end(1, 5)),
            ("no batch", vec![0xff; 100], false, end(1, 5)),
            ("more than fit", no_ops((5..30).map(|at| (at, 1))), true, end(1, 13)),
        ];
        for (name, bytes, is_ok, expected) in rows {
            let mut buffer = Buffer::new(end(1, 5));
            assert_eq!(buffer.append(&bytes.into()).is_ok(), is_ok, "{name}");
            assert_eq!(buffer.end(), expected, "{name}");
        }
    }

    #[test]
    fn truncation_keeps_the_batches_that_the_leader_has() {
        let rows = [
            (end(3, 9), false, end(3, 9)),
            (end(3, 8), true, end(3, 8)),
            (end(2, 20), true, end(1, 7)),
            (end(1, 6), true, end(1, 6)),
        ];
        for (leaders, removes, expected) in rows {
            let mut buffer = Buffer::new(end(1, 5));
            buffer.append(&no_ops([(5, 1), (6, 1), (7, 3), (8, 3)]).into()).expect("valid");
            buffer.commit(Offset(6));
            assert_eq!((buffer.truncate(leaders), buffer.end()), (removes, expected));
            assert!(!buffer.has_news() && buffer.take_committed().len() == 1);
        }
    }
}
