//! Finds and verifies a range of an object's batches.

use std::ops::Range;

use bytes::{BufMut, Bytes};
use corelog_base::id::{Offset, ProducerId, Timestamp};
use corelog_base::little_endian::{Fields, put_list};
use corelog_base::producer::AbortedTransaction;

use crate::frame::{Format, Malformed};
use crate::manifest::{Name, ObjectRef};

const FORMAT: Format = Format(b"CLRI", "remote indexes");

/// Whole batches that are read and verified together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Interval {
    /// The end of the previous interval, or the object's base. A gap may follow.
    pub offset: Offset,
    /// The offset after the last batch.
    pub end: Offset,
    /// The first byte.
    pub position: u32,
    /// The length.
    pub bytes: u32,
    /// The greatest timestamp of these batches.
    pub max_timestamp: Timestamp,
    /// The CRC-32C of all bytes. A batch's own CRC omits its offset and epoch.
    pub checksum: u32,
}

/// The intervals of an object, at least one, and all aborted transactions that overlap the object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Index {
    pub(super) intervals: Vec<Interval>,
    pub(super) aborted: Vec<AbortedTransaction>,
}

impl Index {
    pub(super) fn encode(&self, name: Name) -> Bytes {
        FORMAT.encode(&name.binding(), |out| {
            put_list(out, &self.intervals, |out, one| {
                out.put_i64_le(one.end.0);
                out.put_u32_le(one.bytes);
                out.put_i64_le(one.max_timestamp.0);
                out.put_u32_le(one.checksum);
            });
            put_list(out, &self.aborted, |out, one| {
                for field in [one.producer.0, one.first.0, one.last.0, one.stable.0] {
                    out.put_i64_le(field);
                }
            });
        })
    }

    /// If `bytes` begin with an index, its end offset and the bytes after it. Verifies nothing.
    pub(super) fn skip(bytes: &[u8]) -> Option<(Offset, &[u8])> {
        let mut f = Fields::new(bytes.strip_prefix(FORMAT.0)?);
        let _version = f.u8()?;
        let ends = f.list(|f| f.i64().zip(f.take(16)).map(|(end, _)| Offset(end)))?;
        let (_aborted, _crc) = (f.list(|f| f.take(32))?, f.u32()?);
        Some((*ends.last()?, f.rest()))
    }

    /// Reads and verifies the bytes of [`ObjectRef::index_range`].
    pub fn decode(object: &ObjectRef, bytes: &[u8]) -> Result<Index, Malformed> {
        FORMAT.decode(&object.name.binding(), bytes, |f| {
            let (mut offset, mut position) = (object.name.base, 0u32);
            let intervals = f.list(|f| {
                let one = Interval {
                    offset,
                    position,
                    end: Offset(f.i64()?),
                    bytes: f.u32()?,
                    max_timestamp: Timestamp(f.i64()?),
                    checksum: f.u32()?,
                };
                (offset, position) = (one.end, position.checked_add(one.bytes)?);
                (one.offset < one.end && one.bytes > 0).then_some(one)
            })?;
            let aborted = f.list(|f| {
                Some(AbortedTransaction {
                    producer: ProducerId(f.i64()?),
                    first: Offset(f.i64()?),
                    last: Offset(f.i64()?),
                    stable: Offset(f.i64()?),
                })
            })?;
            let is_whole =
                !intervals.is_empty() && (offset, position) == (object.end, object.bytes);
            is_whole.then_some(Index { intervals, aborted })
        })
    }

    /// The intervals, in order.
    #[must_use]
    pub fn intervals(&self) -> &[Interval] {
        &self.intervals
    }

    /// The aborted transactions that overlap these offsets, in the order of their markers.
    pub fn aborted(&self, offsets: Range<Offset>) -> impl Iterator<Item = AbortedTransaction> {
        self.aborted
            .iter()
            .copied()
            .filter(move |one| one.first < offsets.end && one.last >= offsets.start)
    }

    /// The interval with the first batch that ends after `offset`.
    #[must_use]
    pub fn locate(&self, offset: Offset) -> Option<usize> {
        self.locate_time(Timestamp(i64::MIN), offset)
    }

    /// The first interval that ends after `from` and has a timestamp of at least `time`.
    #[must_use]
    pub fn locate_time(&self, time: Timestamp, from: Offset) -> Option<usize> {
        self.intervals.iter().position(|one| one.end > from && one.max_timestamp >= time)
    }

    /// The interval `first`, and those after it that fit into `max_bytes` with it.
    #[must_use]
    pub fn span(&self, first: usize, max_bytes: u64) -> Range<usize> {
        let limit = u64::from(self.intervals[first].position).saturating_add(max_bytes);
        let end =
            self.intervals.partition_point(|one| u64::from(one.position + one.bytes) <= limit);
        first..end.max(first + 1)
    }

    /// The bytes of one or more intervals.
    #[must_use]
    pub fn range(&self, span: Range<usize>) -> Range<u64> {
        let (first, last) = (self.intervals[span.start], self.intervals[span.end - 1]);
        u64::from(first.position)..u64::from(last.position + last.bytes)
    }

    /// Checks that `bytes` are exactly these intervals, as they were uploaded.
    pub fn verify(&self, span: Range<usize>, mut bytes: &[u8]) -> Result<(), Malformed> {
        for one in self.intervals.get(span).ok_or(Malformed::Invalid)? {
            match bytes.split_at_checked(one.bytes as usize) {
                Some((own, rest)) if crc32c::crc32c(own) == one.checksum => bytes = rest,
                _ => return Err(Malformed::Checksum),
            }
        }
        if bytes.is_empty() { Ok(()) } else { Err(Malformed::Checksum) }
    }
}
