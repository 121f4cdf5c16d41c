//! Copies a segment, and fills its damaged ranges with batches of other replicas.
//!
//! A range only takes the very batches that it has lost. A less compacted replica could bring back
//! a key whose tombstone this log has dropped, and a more compacted one could lack a tombstone that
//! this log still needs. There are two proofs: the remains of a lost batch's header match, or the
//! batches have a record at every offset and exactly the length of the range.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use bytes::Bytes;

use crate::id::{Offset, ProducerEpoch, ProducerId, Timestamp};
use crate::log::{Damage, Epochs, Log, Source};
use crate::position::Point;
use crate::record::batch::{HEADER_LEN, stamp, total_len};
use crate::record::{BatchHeader, Marker, TransactionEnd};
use crate::rewrite::output::{Output, is_placeholder, valid_batches};
use crate::rewrite::{Input, Need, PIECE_BYTES, Rejection};

/// The CRC in a batch header, and the fields that it covers.
const CRC: Range<usize> = 17..21;
const COVERED: Range<usize> = 21..HEADER_LEN;

/// The progress through one damaged segment.
#[derive(Clone, Debug)]
pub struct Patch {
    source: Source,
    holes: VecDeque<Damage>,
    epochs: Epochs,
    log_start: Offset,
    /// An index point below which all records are deleted. No scan looks for damage there.
    first_live: Option<Point>,
    is_compacted: bool,
    may_skip: bool,
    /// The abort markers in the damaged ranges.
    aborts: BTreeMap<Offset, ProducerId>,
    /// The last epoch that the segment shows of each producer in `aborts`.
    producers: BTreeMap<ProducerId, ProducerEpoch>,
    /// The position in the damaged file. It stays at the start of a range until that is filled.
    at: u64,
    next: Offset,
    /// The length of the batch at `at`, if the last read had only a part of it.
    wanted: u32,
    /// The first bytes of the current range, once they are read.
    remains: Option<Bytes>,
    /// Bytes that the current range has got.
    filled: u64,
    moves_batches: bool,
    dropped: Vec<Range<Offset>>,
}

impl Patch {
    /// `holes` are all damaged ranges of the segment, in order.
    #[must_use]
    pub fn new(log: &Log, source: Source, holes: Vec<Damage>, may_skip: bool) -> Patch {
        let aborted = holes.iter().filter(|_| may_skip).flat_map(|hole| {
            log.aborted_from(hole.from).iter().take_while(|one| one.last < hole.until)
        });
        let aborts = BTreeMap::from_iter(aborted.map(|one| (one.last, one.producer)));
        let (log_start, index) =
            (log.watermarks().log_start(), &log.segment_of(source.segment.base).index);
        Patch {
            source,
            holes: holes.into(),
            epochs: log.epochs().clone(),
            log_start,
            first_live: index.find(|points| points.by_offset(log_start)).ok().flatten(),
            is_compacted: log.config().compaction.compacts,
            may_skip,
            producers: aborts.values().map(|id| (*id, ProducerEpoch(0))).collect(),
            aborts,
            at: 0,
            next: source.segment.base,
            wanted: 0,
            remains: None,
            filled: 0,
            moves_batches: false,
            dropped: Vec::new(),
        }
    }

    /// Whether any batch has another position in the new file.
    #[must_use]
    pub fn moves_batches(&self) -> bool {
        self.moves_batches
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
            (Some(hole), Some(remains)) => {
                // A less compacted replica has other batches in front of the lost one.
                let lost = BatchHeader::parse(remains).ok().filter(|header| {
                    header.total_len() as u64 == hole.end - hole.at
                        && header.next_offset() <= hole.until
                });
                let base = lost.map_or(self.next, |header| header.base_offset);
                Need::Fetch(base.max(self.next).max(self.log_start))
            }
            (None, _) if self.at == self.source.end.bytes => {
                Need::Seal(self.source.end.next_offset)
            }
            (None, _) => read(self.sound_bytes().min(PIECE_BYTES.max(self.wanted).into()) as u32),
        }
    }

    pub(super) fn take(&mut self, input: Input, output: &mut Output) -> Result<(), Rejection> {
        match (input, self.hole()) {
            (Input::Own(bytes), None) => return self.take_own(&bytes, output),
            (Input::Own(_), Some(hole)) if hole.until <= self.log_start => self.end_hole(output),
            (Input::Own(bytes), Some(hole)) => {
                (self.remains, self.next) = (Some(bytes), self.next.max(hole.from));
            }
            (Input::Peer(bytes), Some(hole)) => return self.fill(hole, &bytes, output),
            (Input::Lost, Some(hole)) => self.skip(hole, output),
            (input, None) => unreachable!("{input:?} is for no damaged range"),
        }
        Ok(())
    }

    /// The damaged range at the current position.
    fn hole(&self) -> Option<Damage> {
        self.holes.front().copied().filter(|hole| hole.at == self.at)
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
        self.producers.entry(header.producer_id).and_modify(|epoch| *epoch = header.producer_epoch);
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
        self.moves_batches = true;
        Ok(())
    }

    fn fill(&mut self, hole: Damage, bytes: &Bytes, output: &mut Output) -> Result<(), Rejection> {
        let (before, mut rejection) = (self.next, Rejection::Lacking);
        for (header, batch) in valid_batches(bytes) {
            let is_only = self.is_only_batch(hole, &batch);
            if header.base_offset < hole.until && !self.fits(&header, hole.until) {
                break;
            }
            if header.base_offset >= hole.until || !(is_only || self.continues(hole, &header)) {
                if !is_placeholder(&header) {
                    rejection = Rejection::Compacted;
                }
                break;
            }
            if !is_only {
                self.drop_until(header.base_offset.plus(is_placeholder(&header).into()));
            }
            self.push(&header, &batch, output);
            self.filled += batch.len() as u64;
            if is_only || self.next == hole.until {
                self.end_hole(output);
                break;
            }
        }
        if self.next > before { Ok(()) } else { Err(rejection) }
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
        let is_dense = header.base_offset <= self.next.max(self.log_start)
            && i64::from(header.record_count) == i64::from(header.last_offset_delta) + 1;
        let end = hole.at + self.filled + header.total_len() as u64;
        let has_length = end.cmp(&hole.end) == header.next_offset().cmp(&hole.until);
        match self.is_compacted {
            // A skip keeps a partly filled range, whose length has proved nothing.
            true => is_dense && has_length && !self.may_skip,
            // No replica serves the batches below the log start offset.
            false => self.may_skip || (is_dense && (has_length || hole.from < self.log_start)),
        }
    }

    /// Drops the rest of a range. Its abort markers are written again: without them, consumers
    /// would take the producers' later transactions for aborted too.
    fn skip(&mut self, hole: Damage, output: &mut Output) {
        assert!(self.may_skip, "{hole:?} is dropped without the operator's request");
        self.drop_until(hole.until);
        let epoch = |offset| self.epochs.at(offset).unwrap_or_default();
        for (offset, producer) in self.aborts.range(self.next..hole.until) {
            let marker = Marker { end: TransactionEnd::Aborted, coordinator_epoch: 0 };
            let time = Timestamp::NONE;
            let (header, batch) = marker.batch(*producer, self.producers[producer], time);
            let mut batch = batch.to_vec();
            stamp(&mut batch, *offset, epoch(*offset));
            output.push(&BatchHeader { base_offset: *offset, ..header }, &batch);
        }
        let last = Offset(hole.until.0 - 1);
        if last >= self.next && !self.aborts.contains_key(&last) {
            output.push_placeholder(last, epoch(last));
        }
        self.end_hole(output);
    }

    fn drop_until(&mut self, until: Offset) {
        let from = self.next.max(self.log_start);
        if from < until {
            self.dropped.push(from..until);
            self.moves_batches = true;
        }
    }

    fn end_hole(&mut self, output: &Output) {
        let hole = self.holes.pop_front().expect("a range is being filled");
        (self.at, self.next, self.remains, self.filled) = (hole.end, hole.until, None, 0);
        self.moves_batches |= output.bytes() != self.at;
    }
}
