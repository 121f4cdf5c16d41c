//! The batches that a share-partition has read, with their offsets. Many fetches are served from
//! one read, and none walks a header again.

use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;

use bytes::Bytes;

use crate::id::{Offset, ProducerId};
use crate::record::batch::HEADER_LEN;
use crate::record::{BatchHeader, FrameError};
use crate::share::partition::{Extent, Source};

/// Runs of a share-partition: for first deliveries, redeliveries and dead letters.
const RUNS: usize = 3;

/// Further runs for records whose back-off has ended, and the bytes from which none is added.
pub(super) const RETRY_RUNS: usize = 32;
const RETRY_BYTES: u64 = 2 << 20;

/// Bytes of delivered batches that a run keeps for redeliveries.
const KEPT_BYTES: u64 = 256 << 10;

/// All batches of the log with offsets in `from..until`.
#[derive(Debug)]
pub(super) struct Run {
    from: Offset,
    until: Offset,
    extents: Vec<Extent>,
    /// Consecutive bytes, each with its position in the run.
    pieces: VecDeque<(u64, Bytes)>,
    end: u64,
}

impl Run {
    fn new(from: Offset) -> Run {
        Run { from, until: from, extents: Vec::new(), pieces: VecDeque::new(), end: 0 }
    }

    pub(super) fn first(&self) -> Offset {
        self.from
    }

    pub(super) fn until(&self) -> Offset {
        self.until
    }

    fn has(&self, offset: Offset) -> bool {
        (self.from..self.until).contains(&offset)
    }

    pub(super) fn source(&self) -> Source<'_> {
        Source { from: self.from, extents: &self.extents }
    }

    /// Bytes of memory, about.
    fn bytes(&self) -> u64 {
        let batches = self.pieces.front().map_or(0, |(at, _)| self.end - at);
        batches + size_of_val(&self.extents[..]) as u64
    }

    /// The mean bytes of an offset, rounded up.
    fn offset_bytes(&self) -> u64 {
        let Some(first) = self.extents.first() else { return 0 };
        (self.end - first.bytes.start).div_ceil(self.until.0.abs_diff(first.first.0).max(1))
    }

    /// The batches from the one with this offset on.
    pub(super) fn extents_from(&self, offset: Offset) -> &[Extent] {
        &self.extents[self.extents.partition_point(|extent| extent.end <= offset)..]
    }

    /// Bytes of those batches.
    pub(super) fn bytes_from(&self, offset: Offset) -> u64 {
        self.extents_from(offset).first().map_or(0, |extent| self.end - extent.bytes.start)
    }

    /// The bytes at these positions, without a copy.
    pub(super) fn slices(&self, wanted: Range<u64>) -> impl Iterator<Item = Bytes> {
        let Range { start, end } = wanted;
        let first = self.pieces.partition_point(|(at, bytes)| at + bytes.len() as u64 <= start);
        self.pieces.range(first..).take_while(move |(at, _)| *at < end).map(move |(at, bytes)| {
            bytes.slice(start.saturating_sub(*at) as usize..bytes.len().min((end - at) as usize))
        })
    }

    fn header(&self, at: u64) -> Result<BatchHeader, FrameError> {
        let (mut header, mut len) = ([0; HEADER_LEN], 0);
        for slice in self.slices(at..at + HEADER_LEN as u64) {
            header[len..len + slice.len()].copy_from_slice(&slice);
            len += slice.len();
        }
        BatchHeader::parse(&header[..len])
    }

    /// Appends whole batches, and returns their number; `None` if malformed, or if none is new.
    fn extend(
        &mut self,
        pieces: Vec<Bytes>,
        mut aborted: Vec<(ProducerId, Offset)>,
    ) -> Option<u64> {
        let (mut at, mut count) = (self.end, 0);
        for piece in pieces {
            let len = piece.len() as u64;
            self.pieces.push_back((self.end, piece));
            self.end += len;
        }
        aborted.sort_by_key(|(_, first)| *first);
        let (mut aborted, mut aborting) = (aborted.into_iter().peekable(), BTreeSet::new());
        while at < self.end {
            let header = self.header(at).ok()?;
            let (first, end) = (header.base_offset, header.next_offset());
            let bytes = at..at + header.total_len() as u64;
            if bytes.end > self.end {
                return None;
            }
            while let Some((producer, _)) = aborted.next_if(|(_, first)| *first < end) {
                aborting.insert(producer);
            }
            if header.is_control() {
                aborting.remove(&header.producer_id);
            }
            let is_aborted = header.is_transactional() && aborting.contains(&header.producer_id);
            at = bytes.end;
            // A mirror fills a gap of up to two billion offsets with one empty batch.
            let is_aborted = is_aborted || (header.count() == 0 && header.producer().is_none());
            if end > self.until {
                (self.until, count) = (end, count + 1);
                self.extents.push(Extent { first, end, bytes, is_aborted });
            }
        }
        Some(count).filter(|count| *count > 0)
    }

    /// Drops the batches below an offset, once they are many.
    fn trim(&mut self, offset: Offset) {
        let below = self.extents.len() - self.extents_from(offset).len();
        let Some(last) = self.extents[..below].last() else { return };
        let (from, at) = (last.end, last.bytes.end);
        if at - self.extents[0].bytes.start > KEPT_BYTES {
            self.from = from;
            self.extents.drain(..below);
            let gone = self.pieces.partition_point(|(of, bytes)| of + bytes.len() as u64 <= at);
            self.pieces.drain(..gone);
        }
    }
}

/// The runs of a share-partition.
#[derive(Debug, Default)]
pub(super) struct Cache {
    /// The last used first.
    runs: Vec<Run>,
    retries: Vec<Run>,
    offset_bytes: u64,
}

impl Cache {
    /// The run that knows the next batch from this offset on.
    pub(super) fn find(&mut self, offset: Offset) -> Option<&Run> {
        let index = self.runs.iter().position(|run| run.has(offset))?;
        self.runs[..=index].rotate_right(1);
        self.runs[0].trim(offset);
        self.runs.first()
    }

    /// Adds what a read from an offset has found. Returns the number of batches, or `None` if the
    /// bytes have no whole batch from that offset on.
    pub(super) fn add(
        &mut self,
        from: Offset,
        pieces: Vec<Bytes>,
        aborted: Vec<(ProducerId, Offset)>,
    ) -> Option<u64> {
        let before = self.runs.iter().position(|run| run.until == from);
        let mut run = before.map_or_else(|| Run::new(from), |index| self.runs.remove(index));
        let count = run.extend(pieces, aborted)?;
        self.offset_bytes = run.offset_bytes();
        self.runs.truncate(RUNS - 1);
        self.runs.insert(0, run);
        Some(count)
    }

    /// Drops the main runs that end at or below the start offset.
    pub(super) fn start_at(&mut self, start: Offset) {
        self.runs.retain(|run| run.until > start);
    }

    pub(super) fn clear(&mut self) {
        self.runs.clear();
        self.retries.clear();
    }

    /// Bytes of memory, about.
    pub(super) fn bytes(&self) -> u64 {
        self.all().map(Run::bytes).sum()
    }

    /// The mean bytes of an offset in the run that was read last; 0 before any read.
    pub(super) fn offset_bytes(&self) -> u64 {
        self.offset_bytes
    }

    /// The main runs, the last used first, and then those for retries.
    pub(super) fn all(&self) -> impl Iterator<Item = &Run> {
        self.runs.iter().chain(&self.retries)
    }

    /// The end of a run that has this offset.
    pub(super) fn known_until(&self, offset: Offset) -> Option<Offset> {
        self.all().find(|run| run.has(offset)).map(Run::until)
    }

    /// As [`add`](Self::add), for records whose back-off has ended.
    pub(super) fn add_retry(
        &mut self,
        from: Offset,
        pieces: Vec<Bytes>,
        aborted: Vec<(ProducerId, Offset)>,
    ) -> Option<u64> {
        let mut run = Run::new(from);
        let count = run.extend(pieces, aborted)?;
        self.offset_bytes = run.offset_bytes();
        self.retries.push(run);
        Some(count)
    }

    /// Whether there is room for a further run for retries.
    pub(super) fn takes_retries(&self) -> bool {
        self.retries.len() < RETRY_RUNS
            && self.retries.iter().map(Run::bytes).sum::<u64>() < RETRY_BYTES
    }

    /// Keeps the runs for retries whose offsets, as `from..until`, are still needed.
    pub(super) fn keep_retries(&mut self, is_needed: impl Fn(Offset, Offset) -> bool) {
        self.retries.retain(|run| is_needed(run.from, run.until));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::ProducerEpoch;
    use crate::record::{BatchBuilder, Codec, NewRecord, Sequence};

    #[test]
    fn batches_are_found_across_pieces_and_aborted_until_their_marker() {
        // Producer 1 aborts at offset 2, and its next transaction counts.
        let batches = [(0, 1, false), (1, 2, false), (2, 1, true), (7, 1, false)];
        let batches = batches.map(|(offset, producer, is_marker)| {
            let builder = BatchBuilder::new(Codec::None).base_offset(Offset(offset));
            let builder = builder.producer(ProducerId(producer), ProducerEpoch(0), Sequence::NONE);
            let builder = builder.transactional();
            let mut builder = if is_marker { builder.control() } else { builder };
            builder.append(NewRecord::default());
            builder.build().expect("it is small")
        });
        let all = batches.concat();
        for size in [1, 50, 1_000] {
            let (mut cache, aborted) = (Cache::default(), vec![(ProducerId(1), Offset(0))]);
            let pieces = all.chunks(size).map(Bytes::copy_from_slice).collect();
            assert_eq!(cache.add(Offset(0), pieces, aborted), Some(4));
            assert_eq!(cache.offset_bytes(), all.len().div_ceil(8) as u64);
            assert!(cache.find(Offset(8)).is_none());
            let run = cache.find(Offset(4)).expect("it knows the hole");
            let found = run.extents_from(Offset(0)).iter().map(|one| (one.first.0, one.is_aborted));
            assert_eq!(Vec::from_iter(found), [(0, true), (1, false), (2, false), (7, false)]);
            let last = run.extents_from(Offset(4))[0].bytes.clone();
            assert_eq!(Vec::from_iter(run.slices(last)).concat(), batches[3]);
        }
    }
}
