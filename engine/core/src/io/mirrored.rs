//! Checks the batches that a mirror has copied, and groups them into appends. As on a follower, no
//! record is read.

use std::fmt;

use bytes::Bytes;

use crate::id::{Offset, TopicPartition};
use crate::io::precondition::Precondition;
use crate::io::request::Append;
use crate::limits::HIGHEST_END;
use crate::record::batch::crc_matches;
use crate::record::{BatchHeader, FrameError};

/// Small batches share an append, whose admission and acknowledgement cost more than such a batch.
const GROUP_BATCHES: u8 = 64;
const GROUP_BYTES: usize = 16 << 10;

/// The checked batches of one partition.
#[derive(Debug, Default)]
pub struct CopiedBatches {
    /// To be submitted in order.
    pub appends: Vec<Append>,
    /// The offset after the last batch.
    pub end: Offset,
    /// The number of batches.
    pub batches: u64,
    /// The number of their records.
    pub records: u64,
}

/// Why none of a partition's copied batches is appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InvalidCopy {
    /// The bytes are not one or more whole batches.
    Frame(FrameError),
    /// The batch at this offset does not match its CRC.
    Crc(Offset),
    /// A batch has so many bytes, more than the node allows.
    TooLarge(usize),
    /// The header of the batch at this offset has the described fault.
    Header(Offset, &'static str),
}

impl fmt::Display for InvalidCopy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            InvalidCopy::Frame(error) => error.fmt(f),
            InvalidCopy::Crc(at) => write!(f, "the batch at offset {at} does not match its CRC"),
            InvalidCopy::TooLarge(size) => write!(f, "a batch of {size} bytes is too large"),
            InvalidCopy::Header(at, fault) => write!(f, "the batch at offset {at} {fault}"),
        }
    }
}

/// Makes the appends for consecutive batches of at most `max_bytes` each.
///
/// # Errors
/// [`InvalidCopy`] names the first fault.
pub fn split_copy(
    partition: TopicPartition,
    bytes: &Bytes,
    max_bytes: usize,
) -> Result<CopiedBatches, InvalidCopy> {
    let mut first = BatchHeader::parse(bytes).map_err(InvalidCopy::Frame)?;
    let mut copy = CopiedBatches { end: first.base_offset, ..CopiedBatches::default() };
    let group = |header, from: usize, to: usize, batches| Append {
        precondition: Precondition::Mirrored { batches },
        ..Append::new(partition, header, bytes.slice(from..to))
    };
    let (mut from, mut at, mut batches) = (0, 0, 0);
    while at < bytes.len() {
        let header = check(&bytes[at..], copy.end, max_bytes)?;
        let next = at + header.total_len();
        if batches == GROUP_BATCHES || (batches > 0 && next - from > GROUP_BYTES.min(max_bytes)) {
            copy.appends.push(group(first, from, at, batches));
            (first, from, batches) = (header, at, 0);
        }
        (at, batches, copy.end) = (next, batches + 1, header.next_offset());
        copy.batches += 1;
        copy.records += u64::from(header.count());
    }
    copy.appends.push(group(first, from, at, batches));
    Ok(copy)
}

/// Checks the first batch of `bytes`, which must start at `base`.
fn check(bytes: &[u8], base: Offset, max_bytes: usize) -> Result<BatchHeader, InvalidCopy> {
    let header = BatchHeader::parse(bytes).map_err(InvalidCopy::Frame)?;
    let (have, need) = (bytes.len(), header.total_len());
    let batch =
        bytes.get(..need).ok_or(InvalidCopy::Frame(FrameError::Truncated { have, need }))?;
    if need > max_bytes {
        return Err(InvalidCopy::TooLarge(need));
    }
    if !crc_matches(&header, batch) {
        return Err(InvalidCopy::Crc(header.base_offset));
    }
    let offsets = i64::from(header.last_offset_delta) + 1;
    let fault = if header.base_offset != base {
        "does not follow the batch before it"
    } else if base < Offset::ZERO || offsets < 1 || header.next_offset() >= HIGHEST_END {
        "has impossible offsets"
    } else if !(0..=offsets).contains(&i64::from(header.record_count)) {
        "has an impossible record count"
    } else if header.codec().is_err() {
        "has an unknown compression type"
    } else if header.producer_id.0 >= 0 && !header.producer_id.is_mirrored() {
        "has a producer id without bit 62"
    } else {
        return Ok(header);
    };
    Err(InvalidCopy::Header(header.base_offset, fault))
}

/// The batches of an append that [`split_copy`] has made.
pub(crate) fn batches_of(append: &Append) -> impl Iterator<Item = (BatchHeader, &[u8])> {
    let mut rest = &append.batch[..];
    (0..append.precondition.batches()).map(move |_| {
        let header = BatchHeader::parse(rest).expect("a copied batch was checked");
        (header, rest.split_off(..header.total_len()).expect("a copied batch is whole"))
    })
}
