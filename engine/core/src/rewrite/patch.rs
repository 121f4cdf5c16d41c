//! Copies a segment, and fills its damaged ranges with batches of other replicas.
//!
//! A range only takes the very batches that it has lost. A less compacted replica could bring back
//! a key whose tombstone this log has dropped, and a more compacted one could lack a tombstone that
//! this log still needs. There are two proofs: the remains of a lost batch's header match, or the
//! batches have a record at every offset and exactly the length of the range. The store of
//! a tiered log needs only that length, since its batches will replace the local ones anyway.
//!
//! A skip takes batches without such a proof, and drops only the offsets that no replica serves.

use std::collections::VecDeque;
use std::ops::Range;

use bytes::Bytes;

use crate::id::Offset;
use crate::log::{Cause, Damage, Epochs, Expected, Log, OffsetCheck, Source};
use crate::position::{Point, Position};
use crate::record::BatchHeader;
use crate::record::batch::{HEADER_LEN, total_len};
use crate::record::retain::is_substitute;
use crate::rewrite::markers::Markers;
use crate::rewrite::output::{Output, valid_batches};
use crate::rewrite::{Input, Need, PIECE_BYTES, Rejection};

/// The CRC in a batch header, and the fields that it covers.
const CRC: Range<usize> = 17..21;
const COVERED: Range<usize> = 21..HEADER_LEN;

/// The responses of the replicas for an offset that none has supplied so far.
#[derive(Clone, Copy, Debug, Default)]
struct Misses {
    /// The first later offset that one of them may have.
    resume: Option<Offset>,
    /// One has skipped the offset, at the operator's request.
    is_skipped: bool,
    /// One has a batch that could bring back a deleted key.
    is_refused: bool,
}

impl Misses {
    fn resume_at(&mut self, offset: Offset) {
        self.resume = Some(self.resume.map_or(offset, |other| other.min(offset)));
    }
}

/// The progress through one damaged segment.
#[derive(Clone, Debug)]
pub struct Patch {
    source: Source,
    holes: VecDeque<Damage>,
    epochs: Epochs,
    log_start: Offset,
    /// An index point below which all records are deleted. The scrub finds no damage there.
    first_live: Option<Point>,
    is_compacted: bool,
    is_tiered: bool,
    may_skip: bool,
    purged: Offset,
    markers: Markers,
    points: Vec<Point>,
    offsets: OffsetCheck,
    /// The position in the damaged file. It stays at the start of a range until that is filled.
    at: u64,
    next: Offset,
    /// The length of the batch at `at`, if the last read had only a part of it.
    wanted: u32,
    /// The first bytes of the current range, once they are read.
    remains: Option<Bytes>,
    /// Bytes that the current range has got.
    filled: u64,
    /// The current range has taken a batch that only the range's whole length can prove.
    has_gap: bool,
    /// No replica has the offsets from `next` up to this one.
    lost_until: Offset,
    misses: Misses,
    is_merged: bool,
    dropped: Vec<Range<Offset>>,
}

impl Patch {
    /// `holes` are all damaged ranges of the segment, in order.
    #[must_use]
    pub fn new(log: &Log, source: Source, holes: Vec<Damage>, may_skip: bool) -> Patch {
        let (log_start, index) =
            (log.watermarks().log_start(), &log.segment_of(source.segment.base).index);
        Patch {
            source,
            holes: holes.into(),
            epochs: log.epochs().clone(),
            log_start,
            first_live: index.find(|points| points.by_offset(log_start)).ok().flatten(),
            is_compacted: log.config().compaction.compacts,
            is_tiered: log.config().tiering.is_enabled,
            may_skip,
            purged: log.purged_offset(),
            markers: Markers::new(log, source, may_skip),
            points: Expected::rest(log, Position::start_of(source.segment.base)).points,
            offsets: OffsetCheck::default(),
            at: 0,
            next: source.segment.base,
            wanted: 0,
            remains: None,
            filled: 0,
            has_gap: false,
            lost_until: Offset::ZERO,
            misses: Misses::default(),
            is_merged: false,
            dropped: Vec::new(),
        }
    }

    /// Takes the segment's index file, before any other input.
    pub(crate) fn take_index(&mut self, log: &Log, file: &[u8]) {
        self.points = Expected::whole(log, self.source.segment.base, file).points;
    }

    /// Whether the new file may have records that this log had compacted away.
    #[must_use]
    pub fn is_merged(&self) -> bool {
        self.is_merged
    }

    /// Whether the offset of the last fetch may be dropped, once all replicas have been asked.
    #[must_use]
    pub fn may_drop(&self) -> bool {
        // In a compacted log, the gap before a placeholder is more than the skipped offsets.
        let follows_skip = self.misses.is_skipped && !self.is_compacted;
        (self.may_skip || follows_skip) && !self.misses.is_refused && !self.has_gap
    }

    /// The offsets that the new file lacks.
    #[must_use]
    pub fn dropped(&self) -> &[Range<Offset>] {
        &self.dropped
    }

    pub(super) fn need(&self) -> Need {
        let read = |len| Need::Read(self.source.segment, self.at, len);
        match (self.hole(), &self.remains) {
            (Some(_), None) => read(HEADER_LEN as u32),
            (Some(hole), Some(_)) => Need::Fetch(self.fetch_offset(hole)),
            (None, _) if self.at == self.source.end.bytes => {
                Need::Seal(self.source.end.next_offset)
            }
            (None, _) => read(self.sound_bytes().min(PIECE_BYTES.max(self.wanted).into()) as u32),
        }
    }

    pub(super) fn take(&mut self, input: Input, output: &mut Output) -> Result<(), Rejection> {
        match (input, self.hole()) {
            (Input::Own(bytes), None) => return self.take_own(&bytes, output),
            (Input::Own(_), Some(hole)) if hole.until <= self.log_start => self.end_hole(),
            (Input::Own(bytes), Some(hole)) => {
                (self.remains, self.next) = (Some(bytes), self.next.max(hole.from));
                if let Some(header) = self.lost_header(hole) {
                    self.markers.note_remains(&header);
                }
            }
            (Input::Peer(bytes, purged), Some(hole)) => {
                return self.fill(hole, (&bytes, Some(purged)), output);
            }
            (Input::Stored(bytes), Some(hole)) => return self.fill(hole, (&bytes, None), output),
            (Input::Unstored(until), Some(_)) => {
                self.misses.resume_at(until);
                return Err(Rejection::Lacking);
            }
            (Input::Missing, Some(hole)) => {
                self.misses.resume_at(self.fetch_offset(hole).plus(1));
                return Err(Rejection::Lacking);
            }
            (Input::Lost, Some(hole)) => self.skip(hole, output),
            (input, None) => unreachable!("{input:?} is for no damaged range"),
        }
        Ok(())
    }

    /// The damaged range at the current position.
    fn hole(&self) -> Option<Damage> {
        self.holes.front().copied().filter(|hole| hole.at == self.at)
    }

    /// The header of a range's only batch, if its remains are plausible.
    fn lost_header(&self, hole: Damage) -> Option<BatchHeader> {
        BatchHeader::parse(self.remains.as_ref()?).ok().filter(|header| {
            hole.cause != Cause::Offset
                && header.total_len() as u64 == hole.end - hole.at
                && (hole.from..hole.until).contains(&header.base_offset)
                && header.next_offset() <= hole.until
        })
    }

    fn first_wanted(&self) -> Offset {
        self.next.max(self.log_start).max(self.lost_until)
    }

    /// A less compacted replica has other batches in front of the lost one.
    fn fetch_offset(&self, hole: Damage) -> Offset {
        self.first_wanted().max(self.lost_header(hole).map_or(hole.from, |one| one.base_offset))
    }

    fn sound_bytes(&self) -> u64 {
        self.holes.front().map_or(self.source.end.bytes, |hole| hole.at) - self.at
    }

    /// Checks the fields that the CRC does not cover. Two logs that have the same leader epoch at
    /// an offset have the same batch there.
    fn fits(&self, header: &BatchHeader, until: Offset) -> bool {
        header.base_offset >= self.next
            && header.next_offset() <= until
            && self.epochs.at(header.last_offset()).is_none_or(|own| own == header.leader_epoch)
    }

    fn push(&mut self, header: &BatchHeader, batch: &[u8], output: &mut Output) {
        self.markers.note(header);
        self.next = header.next_offset();
        output.push(header, batch);
    }

    fn take_own(&mut self, bytes: &Bytes, output: &mut Output) -> Result<(), Rejection> {
        let until = self.holes.front().map_or(self.source.end.next_offset, |hole| hole.from);
        let (from, asked) = (self.at, PIECE_BYTES.max(std::mem::take(&mut self.wanted)));
        for (header, batch) in valid_batches(bytes) {
            if !self.fits(&header, until) {
                break;
            }
            let checked = self.offsets.take(&self.points, self.at, header.base_offset);
            checked.map_err(|point| Rejection::MoreDamage(point.offset))?;
            self.push(&header, &batch, output);
            self.at += batch.len() as u64;
        }
        if self.at == from {
            let len = total_len(bytes).map_or(0, |len| len as u64);
            if len <= u64::from(asked) || len > self.sound_bytes() {
                return self.skip_deleted();
            }
            self.wanted = len as u32;
        }
        Ok(())
    }

    /// Continues after unrecorded damage, if that concerns only deleted records.
    fn skip_deleted(&mut self) -> Result<(), Rejection> {
        let point = self.first_live.filter(|point| point.at > self.at);
        let point = point.ok_or(Rejection::MoreDamage(self.next))?;
        self.holes.retain(|hole| hole.end > point.at);
        self.at = self.holes.front().map_or(point.at, |hole| hole.at.min(point.at));
        self.offsets = OffsetCheck::default();
        Ok(())
    }

    /// The object store has no purged offset.
    fn fill(
        &mut self,
        hole: Damage,
        (bytes, purged): (&Bytes, Option<Offset>),
        output: &mut Output,
    ) -> Result<(), Rejection> {
        let (before, mut batches) = (self.next, valid_batches(bytes).peekable());
        if batches.peek().is_none() && !bytes.is_empty() {
            // A Java broker serves damaged batches.
            return self.take(Input::Missing, output);
        }
        let mut result = Err(Rejection::Lacking);
        for (header, batch) in batches {
            let room = self.room_for_stored(hole).filter(|_| purged.is_none());
            if room == Some(0) && header.base_offset >= hole.until {
                self.end_hole();
                break;
            }
            let left = room.and_then(|room| room.checked_sub(batch.len() as u64));
            let fits = left.is_some_and(|left| left == 0 || header.next_offset() < hole.until);
            // The replicas are asked for the offsets of the first gap.
            let is_sized = fits && (self.has_gap || self.next == before);
            result = self.take_batch(hole, (&header, &batch), (purged, is_sized), output);
            if result.is_err() || self.hole() != Some(hole) {
                break;
            }
        }
        if self.next > before {
            (self.misses, result) = (Misses::default(), Ok(()));
        }
        result
    }

    fn take_batch(
        &mut self,
        hole: Damage,
        (header, batch): (&BatchHeader, &[u8]),
        (purged, is_sized): (Option<Offset>, bool),
        output: &mut Output,
    ) -> Result<(), Rejection> {
        let base = header.base_offset;
        let after = header.next_offset().max(self.fetch_offset(hole).plus(1));
        if base < hole.until && !self.fits(header, hole.until) {
            self.misses.resume_at(after);
            return Err(Rejection::Lacking);
        }
        let is_only = base < hole.until && self.is_only_batch(hole, batch);
        if is_substitute(header) && !is_only {
            // Another replica may still have the records.
            self.markers.note_substitute(header);
            self.misses.resume_at(after);
            self.misses.is_skipped = true;
            return Err(if self.is_compacted { Rejection::Compacted } else { Rejection::Lacking });
        }
        let is_exact = is_only || self.continues(hole, header);
        let is_proven = is_exact || is_sized;
        if base >= hole.until || !(is_proven || self.may_skip) {
            return Err(Rejection::Compacted);
        }
        if !is_proven && purged.is_none() && self.purged > base {
            // A backup may have a key whose tombstone this log has dropped.
            self.misses.resume_at(after);
            return Err(Rejection::Compacted);
        }
        let purged = purged.unwrap_or(base);
        if !is_proven && self.purged > purged.max(base) {
            // That replica can take the batches of this log, and then serve a whole copy.
            self.misses.is_refused = true;
            return Err(Rejection::Compacted);
        }
        if !is_only {
            self.drop_until(self.lost_until.min(base), output);
        }
        if !is_proven {
            self.is_merged = true;
            if self.next < purged.min(base) {
                self.markers.write(self.next..purged.min(base), &self.epochs, output);
            }
        }
        self.has_gap |= is_proven && !is_exact;
        self.push(header, batch, output);
        self.filled += batch.len() as u64;
        if is_only || self.next == hole.until {
            self.end_hole();
        }
        Ok(())
    }

    /// Whether the range held this batch and no other.
    fn is_only_batch(&self, hole: Damage, batch: &[u8]) -> bool {
        let remains = self.remains.as_deref().unwrap_or_default();
        let matches = |part: Range<usize>| remains.get(part.clone()) == Some(&batch[part]);
        self.filled == 0
            && batch.len() as u64 == hole.end - hole.at
            && (matches(CRC) || matches(COVERED))
    }

    /// Whether a batch is the next one of a range that neither replica has compacted.
    fn continues(&self, hole: Damage, header: &BatchHeader) -> bool {
        let is_dense = header.base_offset <= self.first_wanted()
            && i64::from(header.record_count) == i64::from(header.last_offset_delta) + 1;
        let end = hole.at + self.filled + header.total_len() as u64;
        let has_length = end.cmp(&hole.end) == header.next_offset().cmp(&hole.until);
        match self.is_compacted {
            // A skip keeps a partly filled range, whose length has proved nothing.
            true => is_dense && has_length && !self.may_skip,
            // Deleted and dropped batches are missing from the length.
            false => is_dense && (has_length || hole.from < self.log_start.max(self.lost_until)),
        }
    }

    /// The bytes that a range lacks, if the store may fill the range with gaps, as a mirror has
    /// them. The other replicas may have deleted their local copies, so no whole copy can follow.
    fn room_for_stored(&self, hole: Damage) -> Option<u64> {
        let is_whole = hole.from >= self.purged.max(self.log_start).max(self.lost_until);
        let room = (hole.end - hole.at).checked_sub(self.filled);
        room.filter(|_| self.is_tiered && !self.may_skip && is_whole)
    }

    /// Continues at the next offset that a replica may have.
    fn skip(&mut self, hole: Damage, output: &mut Output) {
        assert!(self.may_drop(), "{hole:?} is dropped without the operator's request");
        let resume = std::mem::take(&mut self.misses).resume;
        self.lost_until = resume.map_or(hole.until, |offset| offset.min(hole.until));
        if self.lost_until == hole.until {
            self.drop_until(hole.until, output);
            self.end_hole();
        }
    }

    /// Replaces lost offsets by their markers and a placeholder.
    fn drop_until(&mut self, until: Offset, output: &mut Output) {
        let (from, last) = (self.next.max(self.log_start), Offset(until.0 - 1));
        if from < until {
            if self.markers.write(from..until, &self.epochs, output) != Some(last) {
                output.push_placeholder(last, self.epochs.at(last).unwrap_or_default());
            }
            self.dropped.push(from..until);
            self.next = until;
        }
    }

    fn end_hole(&mut self) {
        let hole = self.holes.pop_front().expect("a range is being filled");
        (self.at, self.next, self.remains, self.filled) = (hole.end, hole.until, None, 0);
        (self.offsets, self.has_gap) = (OffsetCheck::default(), false);
    }
}
