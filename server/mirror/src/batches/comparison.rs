//! Compares two logs by their records, however each is batched, compressed or compacted.

use std::hash::{DefaultHasher, Hash, Hasher};

use bytes::Bytes;
use corelog_base::id::LeaderEpoch;
use corelog_base::record::batch::HEADER_LEN;
use corelog_base::record::{BatchHeader, Record};

use super::batch::Batch;
use super::malformed::Malformed;
use super::reader::{Reader, is_foreign_control};

/// The result of [`compare`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Comparison {
    /// All common offsets agree, and this is the last one with a data record.
    Same(i64),
    /// The records at this offset differ.
    Different(i64),
    /// The batches at this offset have different bytes, and one is too large to expand.
    Unproven(i64),
    /// No offset has a data record on both sides.
    Disjoint,
}

/// Compares the records at the offsets that two responses share.
///
/// # Errors
/// A batch that the comparison needs is malformed.
pub fn compare(local: &Bytes, source: &Bytes) -> Result<Comparison, Malformed> {
    let (mut one, mut other) = (Side::new(local), Side::new(source));
    // The last common data record, and the last identical batch with data.
    let (mut last, mut identical) = (None, None);
    while let (Some(long), Some(short)) = (one.batch.clone(), other.batch.clone()) {
        let (long, short) = (long?, short?);
        if long.end() < short.end() {
            std::mem::swap(&mut one, &mut other);
        } else if short.end() <= long.base() {
            other.advance(long.base());
        } else if is_identical(&long, &short) {
            one.advance(long.end());
            other.advance(long.end());
            identical = Some(long).filter(Batch::has_data).or(identical);
        } else if let Some(offset) = first_difference(&long, &mut other, &mut last)? {
            return Ok(Comparison::Different(offset));
        } else {
            one.advance(long.end());
        }
    }
    let last = last.max(identical.as_ref().map(last_record).transpose()?);
    Ok(last.map_or(Comparison::Disjoint, Comparison::Same))
}

/// A response, at one of its batches with data or a marker.
struct Side {
    reader: Reader,
    batch: Option<Result<Batch, Malformed>>,
}

impl Side {
    fn new(records: &Bytes) -> Side {
        let mut side = Side { reader: Reader::new(records.clone()), batch: None };
        side.advance(0);
        side
    }

    fn advance(&mut self, from: i64) {
        let is_void = |batch: &Batch| batch.header.count() == 0 || is_foreign_control(batch);
        let mut batches = std::iter::from_fn(|| self.reader.next_after(from).transpose());
        self.batch = batches.find(|batch| !batch.as_ref().is_ok_and(is_void));
    }
}

/// Compares `long` with the batches of `other` that it overlaps. One that ends later stays, so no
/// batch is decompressed more than twice.
fn first_difference(
    long: &Batch,
    other: &mut Side,
    last: &mut Option<i64>,
) -> Result<Option<i64>, Malformed> {
    let records = long.records()?;
    let mut records = records.iter();
    let mut next = || records.next().transpose().map_err(|why| long.fault(why));
    let mut current = next()?;
    while let Some(short) = other.batch.clone().transpose()?.filter(|it| it.base() < long.end()) {
        for theirs in short.records()?.iter() {
            let theirs = theirs.map_err(|why| short.fault(why))?;
            while current.is_some_and(|ours| ours.offset < theirs.offset) {
                current = next()?;
            }
            let Some(ours) = current.filter(|ours| ours.offset == theirs.offset) else { continue };
            if !Digest::of(&long.header, ours).matches(Digest::of(&short.header, theirs)) {
                return Ok(Some(ours.offset.0));
            }
            if long.has_data() {
                *last = Some(ours.offset.0);
            }
        }
        if short.end() <= long.end() {
            other.advance(short.end());
        }
        if short.end() >= long.end() {
            break;
        }
    }
    Ok(None)
}

/// What makes two records the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Digest {
    pub(crate) hash: u64,
    /// Unknown in a compacted batch: when Redpanda drops a first record, it shifts the others'
    /// times.
    pub(crate) timestamp: Option<i64>,
}

impl Digest {
    /// Of a marker only the key counts, which has the outcome: after a failover, each cluster
    /// writes its own abort.
    pub(crate) fn of(header: &BatchHeader, record: Record<'_>) -> Digest {
        let mut hasher = DefaultHasher::new();
        (header.producer_id.mirrored().0, record.key).hash(&mut hasher);
        if !header.is_control() {
            record.value.hash(&mut hasher);
            record.headers.for_each(|header| header.hash(&mut hasher));
        }
        let has_time = !header.is_control() && header.record_count > header.last_offset_delta;
        Digest { hash: hasher.finish(), timestamp: has_time.then_some(record.timestamp.0) }
    }

    pub(crate) fn matches(self, other: Digest) -> bool {
        self.hash == other.hash && self.timestamp.zip(other.timestamp).is_none_or(|(a, b)| a == b)
    }
}

fn is_identical(one: &Batch, other: &Batch) -> bool {
    let header = |batch: &Batch| BatchHeader {
        leader_epoch: LeaderEpoch(-1),
        crc: 0,
        producer_id: batch.header.producer_id.mirrored(),
        ..batch.header
    };
    header(one) == header(other) && one.bytes[HEADER_LEN..] == other.bytes[HEADER_LEN..]
}

/// Only a compacted batch is decompressed.
fn last_record(batch: &Batch) -> Result<i64, Malformed> {
    if i64::from(batch.header.count()) == batch.end() - batch.base() {
        return Ok(batch.end() - 1);
    }
    let records = batch.records()?;
    let last = records.iter().last().expect("the batch has data");
    last.map(|record| record.offset.0).map_err(|why| batch.fault(why))
}
