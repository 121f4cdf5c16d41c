//! What a mirror or a restore changes in the batches that it copies, and what it puts between them.

use std::ops::Range;

use crc32c::{crc32c, crc32c_combine};

use super::batch::{ATTRIBUTES_AT, Attributes, BatchHeader};
use super::sequence::Sequence;
use crate::id::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Timestamp};

const CRC_AT: usize = ATTRIBUTES_AT - size_of::<u32>();
const PRODUCER_ID_AT: usize = 43;

/// The header of an uncompressed batch of one offset, without a producer.
#[must_use]
pub fn plain_header(offset: i64, timestamp: Timestamp) -> BatchHeader {
    BatchHeader {
        base_offset: Offset(offset),
        batch_length: 0,
        leader_epoch: LeaderEpoch(-1),
        crc: 0,
        attributes: Attributes::default(),
        last_offset_delta: 0,
        base_timestamp: timestamp,
        max_timestamp: timestamp,
        producer_id: ProducerId(-1),
        producer_epoch: ProducerEpoch(-1),
        base_sequence: Sequence::NONE,
        record_count: 0,
    }
}

/// The header of an empty batch that covers as much of a gap as one batch can.
#[must_use]
pub fn filler_header(gap: Range<Offset>, timestamp: Timestamp) -> BatchHeader {
    let offsets = i32::try_from(gap.end.0 - gap.start.0).unwrap_or(i32::MAX);
    // Without a timestamp, a filler would be the placeholder for lost records.
    let header = plain_header(gap.start.0, timestamp.max(Timestamp(0)));
    BatchHeader { last_offset_delta: offsets - 1, ..header }
}

/// Makes the producer id of a whole batch a [mirrored](ProducerId::mirrored) one, which it is not
/// yet. A CRC is linear, so the new one follows from the bit's distance to the end, without a pass.
pub fn set_producer_bit(batch: &mut [u8]) {
    let bit = ProducerId(0).mirrored().0.to_be_bytes()[0];
    batch[PRODUCER_ID_AT] ^= bit;
    let change = crc32c_combine(crc32c(&[bit]) ^ crc32c(&[0]), 0, batch.len() - PRODUCER_ID_AT - 1);
    for (byte, change) in batch[CRC_AT..].iter_mut().zip(change.to_be_bytes()) {
        *byte ^= change;
    }
}
