//! How closed segments are read to be cleaned: one after the other, in pieces that a job takes in
//! as far as they have whole batches.

use std::collections::VecDeque;

use bytes::Bytes;

use crate::cleaner::{Taken, Uncleanable};
use crate::file::SegmentId;
use crate::id::Offset;
use crate::io::event::Outcome;
use crate::log::{BatchCheck, Expected, Log, Source};
use crate::position::Position;
use crate::storage::LogSlot;
use crate::storage::cleaning_step::{CleanerView, Stopped};

/// Segments being read, the first one from a batch on.
#[derive(Debug, Default)]
pub(super) struct Reading {
    sources: VecDeque<Source>,
    at: u64,
    /// Bytes that are asked for, and at least wanted for the next batch.
    asked: u32,
    wanted: u32,
    is_in_flight: bool,
    /// Of the first segment's headers. The jobs compare the CRCs, off the shard.
    check: Option<BatchCheck>,
    /// The piece that a job has. The check advances only as far as the job does, because the rest
    /// is read again and may differ then.
    piece: Bytes,
    awaits_index: bool,
    needs_rewrite: bool,
    /// The position of the batch that has filled the key map.
    last_batch: Option<u64>,
    /// The records before this offset are dropped, so they need not be read.
    unwanted_before: Option<Offset>,
}

impl Reading {
    /// The file and the byte that it is at, unless it has read all.
    pub(super) fn place(&self) -> Option<(SegmentId, u64)> {
        self.sources.front().map(|source| (source.segment, self.at))
    }

    pub(super) fn of(sources: Vec<Source>) -> Reading {
        Reading { sources: sources.into(), ..Reading::default() }
    }

    /// The same from the last index point at or before an offset, if one is given.
    pub(super) fn without(self, unwanted_before: Option<Offset>) -> Reading {
        Reading { unwanted_before, ..self }
    }

    /// Whether a segment has deleted records that were passed, or gaps that its index does not
    /// cover.
    pub(super) fn needs_rewrite(&self) -> bool {
        self.needs_rewrite
    }

    /// Prepares the next piece. Returns the segment whose index file must be read first.
    pub(super) fn prepare(&mut self, log: &Log) -> Result<Option<SegmentId>, Stopped> {
        let Some(source) = self.sources.front().filter(|_| self.check.is_none()) else {
            return Ok(None);
        };
        if log.segment_of(source.segment.base).index.loaded().is_some() {
            return self.begin_segment(log, &[]).map(|()| None);
        }
        self.awaits_index = true;
        Ok(Some(source.segment))
    }

    /// Takes the outcome of an effect, and returns whether that was the read of an index file.
    pub(super) fn take_index(&mut self, log: &Log, outcome: &Outcome) -> Result<bool, Stopped> {
        if !std::mem::take(&mut self.awaits_index) {
            return Ok(false);
        }
        let file = if let Outcome::Read(bytes) = outcome { &bytes[..] } else { &[] };
        self.begin_segment(log, file).map(|()| true)
    }

    /// Starts after any damage below the log start offset, which no repair removes.
    fn begin_segment(&mut self, log: &Log, index_file: &[u8]) -> Result<(), Stopped> {
        let (Source { segment, end }, log_start) = (self.sources[0], log.watermarks().log_start());
        let deleted = log.damage_in(segment.base).iter().rfind(|one| one.until <= log_start);
        self.at = deleted.map_or(0, |damage| damage.end);
        if !log.has_segment(segment.base) || (deleted.is_some() && self.at == end.bytes) {
            return Err(Stopped::Changed);
        }
        if let Some(start) = self.unwanted_before {
            let points = Expected::whole(log, segment.base, index_file).points;
            let point = points.iter().rfind(|point| point.offset <= start);
            self.at = self.at.max(point.map_or(0, |point| point.at));
        }
        self.needs_rewrite |= self.at > 0;
        let mut expected = Expected::rest(log, Position { segment: segment.base, at: self.at });
        if expected.points.is_empty() {
            let points = log.decode_index(segment.base, index_file, end.bytes).points;
            expected.points = points.between(self.at, end.bytes).to_vec();
        }
        self.check = Some(BatchCheck::new(expected).without_crc());
        Ok(())
    }

    /// The next piece of at least `piece` bytes, if the segment has them; `None` at the end of all.
    pub(super) fn next(&mut self, piece: u32) -> Option<(SegmentId, u64, u32)> {
        let source = self.sources.front()?;
        let left = u32::try_from(source.end.bytes - self.at).unwrap_or(u32::MAX);
        self.asked = piece.max(self.wanted).min(left);
        self.is_in_flight = true;
        Some((source.segment, self.at, self.asked))
    }

    /// Verifies the outcome of an effect, if that effect was the read of a piece.
    pub(super) fn verify(
        &mut self,
        slot: LogSlot,
        outcome: &Outcome,
        view: &mut CleanerView<'_>,
    ) -> Result<(), Stopped> {
        if !std::mem::take(&mut self.is_in_flight) {
            return Ok(());
        }
        let (log, base) = (&view.logs[&slot].log, self.sources[0].segment.base);
        if !log.has_segment(base) {
            return Err(Stopped::Changed);
        }
        let mut check = self.check.clone().expect("the piece was prepared");
        let Outcome::Read(bytes) = outcome else {
            self.suspect(slot, view);
            return Ok(());
        };
        if bytes.len() != self.asked as usize || check.feed(bytes).is_err() {
            self.suspect(slot, view);
            return Err(Uncleanable::Damaged(0).into());
        }
        self.needs_rewrite |= check.lacks_checksums();
        self.piece = bytes.clone();
        Ok(())
    }

    /// Has the present segment scanned for damage.
    pub(super) fn suspect(&self, slot: LogSlot, view: &mut CleanerView<'_>) {
        if let Some(source) = self.sources.front() {
            view.suspects.add(slot, source.segment.base);
        }
    }

    /// No more batches are wanted. Reading continues only to compare their offset checksum.
    pub(super) fn end_at(&mut self, taken: Taken) {
        self.last_batch = Some(self.at + taken.bytes);
        self.pass_unwanted();
    }

    /// Whether the next piece is for a job.
    pub(super) fn wants_batches(&self) -> bool {
        self.last_batch.is_none()
    }

    /// Passes a verified piece if no more batches are wanted. Returns whether that is so.
    pub(super) fn pass_unwanted(&mut self) -> bool {
        let Some(last) = self.last_batch else { return false };
        let piece = std::mem::take(&mut self.piece);
        let check = self.check.as_mut().expect("the piece was prepared");
        check.feed(&piece).expect("the piece was verified");
        let is_pending = check.pending().is_some_and(|point| point.at <= last);
        self.at += piece.len() as u64;
        if !is_pending || self.at == self.sources[0].end.bytes {
            *self = Reading::default();
        }
        true
    }

    /// A piece was taken in so far; `None` if it is not what a segment has.
    pub(super) fn advance(&mut self, taken: Taken) -> Option<()> {
        let end = self.sources.front()?.end.bytes;
        let piece = std::mem::take(&mut self.piece);
        self.check.as_mut()?.feed(piece.get(..taken.bytes as usize)?).ok()?;
        self.at += taken.bytes;
        self.wanted = taken.next.unwrap_or(0);
        if self.at == end {
            self.sources.pop_front();
            (self.at, self.wanted, self.check) = (0, 0, None);
            return Some(());
        }
        let goes_on = taken.bytes > 0 || self.wanted > self.asked;
        (goes_on && self.at + u64::from(self.wanted) <= end).then_some(())
    }
}
