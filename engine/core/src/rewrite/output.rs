//! A segment file that is being built, with its index.

use bytes::Bytes;
use corelog_mem::{BLOCK, SlabSlice};

use crate::file::{PADDING, SegmentId};
use crate::id::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Timestamp};
use crate::log::{CleanedSegment, Pages, Points, whole_index};
use crate::record::batch::{Attributes, crc_matches};
use crate::record::retain::put_empty;
use crate::record::{BatchHeader, Sequence, split};

/// The state of a new file.
#[derive(Clone, Debug)]
pub struct Output {
    spacing: u64,
    /// Bytes that were taken as whole blocks.
    taken: u64,
    rest: Vec<u8>,
    points: Points,
    max_timestamp: Timestamp,
}

impl Output {
    /// An empty file with so many bytes between two index points.
    #[must_use]
    pub fn new(spacing: u64) -> Output {
        let (rest, points) = (Vec::new(), Points::with_gaps());
        Output { spacing, taken: 0, rest, points, max_timestamp: Timestamp::NONE }
    }

    pub(super) fn bytes(&self) -> u64 {
        self.taken + self.rest.len() as u64
    }

    pub(super) fn push(&mut self, header: &BatchHeader, batch: &[u8]) {
        self.points.offer(header.base_offset, self.bytes(), self.max_timestamp, self.spacing);
        self.max_timestamp = self.max_timestamp.max(header.max_timestamp);
        self.rest.extend_from_slice(batch);
    }

    /// Appends the empty batch that ends a skipped range. It takes consumers and followers past
    /// the range even if no record follows.
    pub(super) fn push_placeholder(&mut self, offset: Offset, leader_epoch: LeaderEpoch) {
        self.push_empty(&empty(offset, leader_epoch));
    }

    /// Appends the empty batch that begins an open transaction in place of its lost first batch.
    pub(super) fn push_beginning(
        &mut self,
        (offset, leader_epoch): (Offset, LeaderEpoch),
        (producer_id, producer_epoch): (ProducerId, ProducerEpoch),
    ) -> BatchHeader {
        let attributes = Attributes::default().transactional();
        let header =
            BatchHeader { attributes, producer_id, producer_epoch, ..empty(offset, leader_epoch) };
        self.push_empty(&header);
        header
    }

    fn push_empty(&mut self, header: &BatchHeader) {
        let mut batch = Vec::new();
        put_empty(header, &mut batch);
        self.push(header, &batch);
    }

    pub(super) fn take_blocks(&mut self) -> Option<(u64, SlabSlice)> {
        let (at, len) = (self.taken, self.rest.len() - self.rest.len() % BLOCK);
        let blocks = (len > 0).then(|| SlabSlice::padded(&self.rest[..len], PADDING))?;
        self.rest.drain(..len);
        self.taken += len as u64;
        Some((at, blocks))
    }

    /// Ends the file and begins an empty one. Returns the padded last block with its position, the
    /// index, and the file's description.
    pub fn seal(
        &mut self,
        segment: SegmentId,
    ) -> (Option<(u64, SlabSlice)>, Pages, CleanedSegment) {
        let bytes = self.bytes();
        assert!(bytes > 0, "{segment} would be empty");
        let Output { spacing, taken, rest, points, max_timestamp } =
            std::mem::replace(self, Output::new(self.spacing));
        let last = (!rest.is_empty()).then(|| (taken, SlabSlice::padded(&rest, PADDING)));
        let index = whole_index(segment.base, &points, spacing, bytes);
        (last, index, CleanedSegment { segment, bytes, spacing, max_timestamp })
    }
}

/// The header of a batch without records, producer and time.
fn empty(offset: Offset, leader_epoch: LeaderEpoch) -> BatchHeader {
    BatchHeader {
        base_offset: offset,
        batch_length: 0,
        leader_epoch,
        crc: 0,
        attributes: Attributes::default(),
        last_offset_delta: 0,
        base_timestamp: Timestamp::NONE,
        max_timestamp: Timestamp::NONE,
        producer_id: ProducerId(-1),
        producer_epoch: ProducerEpoch(-1),
        base_sequence: Sequence::NONE,
        record_count: 0,
    }
}

/// The batches up to the first one that is incomplete or fails its CRC.
pub(super) fn valid_batches(bytes: &Bytes) -> impl Iterator<Item = (BatchHeader, Bytes)> {
    let batches = split(bytes).map_while(Result::ok);
    batches
        .take_while(|(header, batch)| header.last_offset_delta >= 0 && crc_matches(header, batch))
}
