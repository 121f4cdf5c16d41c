//! Checks a downloaded object, and makes its batches fit for a copied log.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Range, RangeInclusive};

use bytes::{Buf, Bytes, BytesMut};
use corelog_base::id::{Offset, ProducerId, Timestamp};
use corelog_base::limits::HIGHEST_END;
use corelog_base::record::copied::set_producer_bit;
use corelog_base::record::{BatchHeader, Marker, TransactionEnd};

use crate::frame::Malformed;
use crate::manifest::ObjectRef;
use crate::object::{self, Outcome};

/// The batches of an object that a log still lacks. All producer ids are mirrored ones, which no
/// live producer has.
#[derive(Debug)]
pub(super) struct Contents {
    batches: Bytes,
    loaded_bytes: u64,
    ending: Ending,
}

/// Which transactions are open after the batches.
#[derive(Debug)]
enum Ending {
    /// Those that the object states.
    Announced(Vec<Outcome>),
    /// The log ends within the object, whose batches up to there have changed the earlier ones.
    Cut { ended: BTreeSet<ProducerId>, begun: BTreeMap<ProducerId, Outcome> },
}

impl Contents {
    /// Keeps the batches with records in `offsets`. Copies nothing, unless `bytes` are shared.
    pub(super) fn new(
        object: &ObjectRef,
        bytes: Bytes,
        offsets: &Range<Offset>,
    ) -> Result<Contents, Malformed> {
        let mut open = object::verify(object, &bytes)?.1.open;
        open.iter_mut().for_each(|one| one.producer = one.producer.mirrored());
        let mut ending = match object.end <= offsets.end {
            true => Ending::Announced(open),
            false => Ending::Cut { ended: BTreeSet::new(), begun: BTreeMap::new() },
        };
        let (mut bytes, mut walk, mut kept) = (BytesMut::from(bytes), Walk::of(object), 0..0);
        while let Some((header, place)) = walk.next(&bytes)? {
            if header.next_offset() > offsets.end {
                break;
            }
            ending.note(&header);
            kept.end = place.end;
            if header.next_offset() <= offsets.start {
                kept.start = place.end;
            } else if header.producer_id.0 >= 0 && !header.producer_id.is_mirrored() {
                set_producer_bit(&mut bytes[place]);
            }
        }
        let batches = bytes.freeze().slice(kept);
        Ok(Contents { loaded_bytes: batches.len() as u64, batches, ending })
    }

    pub(super) fn batches(&self) -> &Bytes {
        &self.batches
    }

    /// The length of all batches that were kept.
    pub(super) fn loaded_bytes(&self) -> u64 {
        self.loaded_bytes
    }

    /// Drops the batches that begin before `end`. Returns the end of one that reaches beyond that.
    pub(super) fn drop_before(&mut self, end: Offset) -> Option<Offset> {
        loop {
            let header =
                BatchHeader::parse(&self.batches).ok().filter(|it| it.base_offset < end)?;
            self.batches.advance(header.total_len());
            if header.next_offset() > end {
                return Some(header.next_offset());
            }
        }
    }

    /// The transactions that are open at the end, given those at the beginning.
    pub(super) fn open_after(&self, mut earlier: Vec<Outcome>) -> Vec<Outcome> {
        match &self.ending {
            Ending::Announced(open) => open.clone(),
            Ending::Cut { ended, begun } => {
                earlier.retain(|one| !ended.contains(&one.producer));
                let mut all = begun.clone();
                all.extend(earlier.into_iter().map(|one| (one.producer, one)));
                all.into_values().collect()
            }
        }
    }
}

impl Ending {
    fn note(&mut self, header: &BatchHeader) {
        let Ending::Cut { ended, begun } = self else { return };
        let producer = header.producer_id.mirrored();
        if header.is_control() {
            ended.insert(producer);
            begun.remove(&producer);
        } else if header.is_transactional() && producer.0 >= 0 {
            let marker = Marker { end: TransactionEnd::Aborted, coordinator_epoch: 0 };
            let (epoch, first) = (header.producer_epoch, header.base_offset);
            begun.entry(producer).or_insert(Outcome { producer, epoch, first, marker });
        }
    }
}

/// Goes through the batches of an object whose length is verified.
struct Walk {
    /// The bytes that are left.
    rest: Range<usize>,
    /// The offsets that are left. The first batch may begin before the object's base.
    offsets: Range<Offset>,
}

impl Walk {
    fn of(object: &ObjectRef) -> Walk {
        Walk { rest: 0..object.bytes as usize, offsets: Offset::ZERO..object.end }
    }

    fn next(&mut self, bytes: &[u8]) -> Result<Option<(BatchHeader, Range<usize>)>, Malformed> {
        if self.rest.is_empty() {
            return Ok(None);
        }
        let header =
            BatchHeader::parse(&bytes[self.rest.clone()]).map_err(|_| Malformed::Invalid)?;
        let (base, end) = (header.base_offset, header.next_offset());
        let is_ordered = self.offsets.start <= base && base < end && end <= self.offsets.end;
        if !is_ordered || end >= HIGHEST_END || header.total_len() > self.rest.len() {
            return Err(Malformed::Invalid);
        }
        let place = self.rest.start..self.rest.start + header.total_len();
        (self.rest.start, self.offsets.start) = (place.end, end);
        Ok(Some((header, place)))
    }
}

/// Verifies an object, and returns the end of its last batch with a timestamp in `times` that
/// precedes all batches with later ones.
pub fn cut(
    object: &ObjectRef,
    bytes: &[u8],
    times: RangeInclusive<Timestamp>,
) -> Result<Option<Offset>, Malformed> {
    object::verify(object, bytes)?;
    let (mut walk, mut end) = (Walk::of(object), None);
    while let Some((header, _)) = walk.next(bytes)? {
        if header.max_timestamp > *times.end() {
            break;
        } else if header.max_timestamp >= *times.start() {
            end = Some(header.next_offset());
        }
    }
    Ok(end)
}
