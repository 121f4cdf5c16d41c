//! Verifies stored batches as their bytes arrive, in parts of any size.
//!
//! The CRC covers neither the base offset, the length, the leader epoch nor the magic. A wrong
//! length fails the CRC, and the epoch table gives the epoch. A wrong base offset makes a batch
//! overlap a neighbour or an index point, so a batch is sound only once the next header fits too.
//! A batch that has moved within a gap of a compacted log fails the checksum of its index point.

use std::sync::Arc;

use crate::log::offset_check::point_at;
use crate::log::{Cause, Expected, OffsetCheck, Piece};
use crate::position::{Boundary, Point, Position};
use crate::record::BatchHeader;
use crate::record::batch::{ATTRIBUTES_AT, HEADER_LEN};

/// The verification of consecutive batches. It must not be fed again after an error.
#[derive(Clone, Debug)]
pub struct BatchCheck {
    expected: Arc<Expected>,
    /// The next byte.
    at: u64,
    /// The end of the sound batches.
    sound: Boundary,
    /// The batch at `sound`, if only the next header is missing to confirm it.
    unconfirmed: Option<BatchHeader>,
    /// The start of the batch that is arriving, and its header once that is admitted.
    batch_at: u64,
    current: Option<BatchHeader>,
    header: [u8; HEADER_LEN],
    crc: u32,
    checks_crc: bool,
    offsets: Option<OffsetCheck>,
    /// Whether any batch has followed a gap, and whether the index has covered all batches.
    has_gap: bool,
    is_covered: bool,
}

impl BatchCheck {
    /// Starts at the first expected byte.
    pub fn new(expected: impl Into<Arc<Expected>>) -> BatchCheck {
        let expected: Arc<Expected> = expected.into();
        let position = Position { segment: expected.segment.base, at: expected.bytes.start };
        BatchCheck {
            at: position.at,
            sound: Boundary { offset: expected.offsets.start, position },
            unconfirmed: None,
            batch_at: position.at,
            current: None,
            header: [0; HEADER_LEN],
            crc: 0,
            checks_crc: true,
            offsets: Some(OffsetCheck::default()),
            has_gap: false,
            is_covered: true,
            expected,
        }
    }

    /// The check for all bytes of one partition's read; `None` if they are all in memory.
    #[must_use]
    pub fn of(pieces: &[Piece]) -> Option<BatchCheck> {
        match pieces.first()? {
            Piece::File { expected, .. } => Some(BatchCheck::new(expected.clone())),
            Piece::Memory(_) => None,
        }
    }

    /// For a reader that compares the CRCs itself.
    pub(crate) fn without_crc(self) -> BatchCheck {
        BatchCheck { checks_crc: false, ..self }
    }

    /// For a reader that compares the checksums of the index points itself.
    pub(super) fn without_offset_checksums(self) -> BatchCheck {
        BatchCheck { offsets: None, ..self }
    }

    /// The index point whose checksum may yet fail batches that have passed.
    pub(crate) fn pending(&self) -> Option<Point> {
        self.offsets?.pending()
    }

    /// Whether a batch could move within a gap and still pass.
    pub(crate) fn lacks_checksums(&self) -> bool {
        let ends_early = self.is_complete() && self.sound.offset < self.expected.offsets.end;
        (self.has_gap || ends_early) && !self.is_covered
    }

    /// What it compares with.
    #[must_use]
    pub fn expected(&self) -> &Expected {
        &self.expected
    }

    /// The next byte that it needs.
    #[must_use]
    pub fn position(&self) -> Position {
        Position { at: self.at, ..self.sound.position }
    }

    /// The end of the batches that have passed.
    #[must_use]
    pub fn sound(&self) -> Boundary {
        self.sound
    }

    /// Whether all expected batches have passed.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.sound.position.at >= self.expected.bytes.end
    }

    /// Takes the next bytes, and ignores those after the expected end.
    pub fn feed(&mut self, bytes: &[u8]) -> Result<(), Cause> {
        self.feed_each(bytes, &mut |_, _| {})
    }

    /// The same for bytes that start at `at`, of which it may have had the first already.
    pub fn feed_from(&mut self, at: u64, bytes: &[u8]) -> Result<(), Cause> {
        self.feed(bytes.get((self.at - at) as usize..).unwrap_or_default())
    }

    /// Takes all remaining bytes. Returns whether they are complete and sound.
    pub fn passes(&mut self, bytes: &[u8]) -> bool {
        self.feed(bytes).is_ok() && self.is_complete()
    }

    /// Takes the next bytes, and calls `passed` for each sound batch.
    pub(super) fn feed_each(
        &mut self,
        mut bytes: &[u8],
        passed: &mut impl FnMut(Position, BatchHeader),
    ) -> Result<(), Cause> {
        while !bytes.is_empty() && !self.is_complete() {
            let have = (self.at - self.batch_at) as usize;
            let need = self.current.map_or(HEADER_LEN, |header| header.total_len());
            if self.batch_at + need as u64 > self.expected.bytes.end {
                return Err(Cause::Frame);
            }
            let part;
            (part, bytes) = bytes.split_at(bytes.len().min(need - have));
            self.at += part.len() as u64;
            if self.current.is_none() {
                self.header[have..have + part.len()].copy_from_slice(part);
                if have + part.len() == HEADER_LEN {
                    self.begin_batch(passed)?;
                }
            } else if self.checks_crc {
                self.crc = crc32c::crc32c_append(self.crc, part);
            }
            if let Some(header) = self.current.filter(|one| one.total_len() == have + part.len()) {
                self.end_batch(header, passed)?;
            }
        }
        Ok(())
    }

    fn begin_batch(&mut self, passed: &mut impl FnMut(Position, BatchHeader)) -> Result<(), Cause> {
        let header = BatchHeader::parse(&self.header).map_err(|_| Cause::Frame)?;
        self.expected.admit(&header, self.batch_at)?;
        if header.base_offset <= self.sound.offset && self.unconfirmed.is_some() {
            return Err(Cause::Offset);
        }
        if header.base_offset < self.unconfirmed.map_or(self.sound.offset, |one| one.next_offset())
        {
            // If the batch before follows a gap, either of the two may have moved.
            self.unconfirmed.take_if(|before| before.base_offset > self.sound.offset);
            return Err(Cause::Offset);
        }
        self.confirm(passed);
        self.has_gap |= header.base_offset > self.sound.offset;
        if let Some(offsets) = &mut self.offsets {
            match offsets.take(&self.expected.points, self.batch_at, header.base_offset) {
                Ok(is_covered) => self.is_covered &= is_covered,
                Err(point) => {
                    (self.sound.offset, self.sound.position.at) = (point.offset, point.at);
                    return Err(Cause::Offset);
                }
            }
        }
        (self.current, self.crc) = (Some(header), crc32c::crc32c(&self.header[ATTRIBUTES_AT..]));
        Ok(())
    }

    fn end_batch(
        &mut self,
        header: BatchHeader,
        passed: &mut impl FnMut(Position, BatchHeader),
    ) -> Result<(), Cause> {
        if self.checks_crc && self.crc != header.crc {
            return Err(Cause::Checksum);
        }
        (self.current, self.unconfirmed) = (None, Some(header));
        if self.expected.limit_after(self.batch_at).0 == self.at {
            self.confirm(passed);
        }
        self.batch_at = self.at;
        Ok(())
    }

    /// After an error: accepts the last whole batch, unless one wrong bit explains an unexpected
    /// gap before it. The next header no longer shows such a move. Returns whether there is one.
    pub(super) fn settle(&mut self, passed: &mut impl FnMut(Position, BatchHeader)) -> bool {
        let (Expected { bytes, points, is_compacted, .. }, sound) = (&*self.expected, self.sound);
        // At a first batch inside a segment, `sound` has only a lower bound of the offset.
        let is_exact = sound.position.at == 0 || sound.position.at > bytes.start;
        let is_doubted = !is_compacted && is_exact && point_at(points, sound.position.at).is_none();
        let wrong_bits = |one: &BatchHeader| (one.base_offset.0 ^ sound.offset.0).count_ones();
        let moved = self.unconfirmed.take_if(|one| is_doubted && wrong_bits(one) == 1);
        self.confirm(passed);
        moved.is_some()
    }

    /// Accepts the last whole batch.
    fn confirm(&mut self, passed: &mut impl FnMut(Position, BatchHeader)) {
        if let Some(header) = self.unconfirmed.take() {
            passed(self.sound.position, header);
            let position = self.sound.position.plus(header.total_len() as u64);
            self.sound = Boundary { offset: header.next_offset(), position };
        }
    }

    /// The admitted header of the batch that is arriving.
    pub(super) fn current(&self) -> Option<BatchHeader> {
        self.current
    }

    /// After an error: where the failed batch starts, and where its header says that it ends.
    pub(super) fn failed_batch(&self) -> (u64, Option<u64>) {
        let header = BatchHeader::parse(&self.header).ok();
        let end = header.map(|header| self.batch_at + header.total_len() as u64);
        (self.batch_at, end.filter(|end| *end <= self.expected.limit_after(self.batch_at).0))
    }

    /// Continues with a batch at `at`, after an error.
    pub(super) fn restart(&mut self, at: u64) {
        (self.at, self.batch_at, self.sound.position.at) = (at, at, at);
        (self.current, self.unconfirmed) = (None, None);
    }
}
