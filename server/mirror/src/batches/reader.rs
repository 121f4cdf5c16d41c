//! Reads a fetch response of any format as verified magic-2 batches.

use bytes::{Buf, Bytes};
use corelog_base::record::batch::{FRAME_LEN, MAGIC, crc_matches};
use corelog_base::record::{BatchHeader, FrameError, Marker};

use super::batch::Batch;
use super::expansion::expand;
use super::legacy;
use super::malformed::Malformed;

/// All formats have their magic here.
const MAGIC_AT: usize = 16;

/// The length field of the smallest message of magic 0.
const LENGTH_MIN: i32 = 14;

/// The most that a control batch may expand to.
const CONTROL_BYTES: usize = 1 << 10;

pub(super) struct Reader {
    rest: Bytes,
}

impl Reader {
    pub(super) fn new(records: Bytes) -> Reader {
        Reader { rest: records }
    }

    pub(super) fn rest(&self) -> &[u8] {
        &self.rest
    }

    /// The next whole batch that ends after `from`. An error consumes nothing.
    pub(super) fn next_after(&mut self, from: i64) -> Result<Option<Batch>, Malformed> {
        while let Some(magic) = self.rest.get(MAGIC_AT).map(|magic| *magic as i8) {
            let mut frame = self.rest();
            let (offset, length) = (frame.get_i64(), frame.get_i32());
            if !(0..=MAGIC).contains(&magic) {
                return Err(Malformed::at(from, FrameError::Magic(magic)));
            }
            if length < LENGTH_MIN {
                return Err(Malformed::at(from, FrameError::Length(length)));
            }
            if !(0..i64::MAX - i64::from(i32::MAX)).contains(&offset) {
                return Err(Malformed::at(from, format!("the offset {offset} is out of range")));
            }
            let len = FRAME_LEN + length as usize;
            if len > self.rest.len() {
                break;
            }
            if magic == MAGIC {
                // Verified even if skipped: a damaged last offset would turn records into a gap.
                let batch = verify(self.rest.slice(..len));
                let batch = batch.map_err(|why| Malformed::at(offset, why))?;
                self.rest.advance(len);
                if batch.end() > from {
                    return Ok(Some(batch));
                }
            } else if offset < from {
                self.rest.advance(len);
            } else {
                let mut rest = self.rest();
                let batch = legacy::convert(offset, &mut rest)?;
                let taken = self.rest.len() - rest.len();
                self.rest.advance(taken);
                return Ok(Some(batch));
            }
        }
        Ok(None)
    }
}

/// Whether a batch holds a control record other than a marker, which consumers skip.
pub(super) fn is_foreign_control(batch: &Batch) -> bool {
    let Batch { header, bytes, .. } = batch;
    let is_marker = || header.count() == 0 || Marker::of(header, bytes).is_some();
    header.is_control()
        && !(header.is_transactional() && header.producer().is_some() && is_marker())
}

fn verify(bytes: Bytes) -> Result<Batch, String> {
    let header = BatchHeader::parse(&bytes).map_err(|why| why.to_string())?;
    if !crc_matches(&header, &bytes) {
        return Err("the batch does not match its CRC".to_owned());
    }
    header.codec().map_err(|why| why.to_string())?;
    let (count, offsets) = (header.record_count, i64::from(header.last_offset_delta) + 1);
    if offsets < 1 || !(0..=offsets).contains(&i64::from(count)) {
        return Err(format!("the batch claims {count} records at {offsets} offsets"));
    }
    if header.is_control() && count > 0 {
        verify_control(&header, &bytes)?;
        // Redpanda's compaction clears the bit. The copy may still have the transaction open.
        if !header.is_transactional() && Marker::of(&header, &bytes).is_some() {
            return Ok(Batch::transactional(&header, &bytes));
        }
    }
    Ok(Batch { header, bytes, work: 0 })
}

fn verify_control(header: &BatchHeader, bytes: &[u8]) -> Result<(), String> {
    let records = expand(header, bytes, CONTROL_BYTES).map_err(|batch| batch.why)?;
    for record in records.iter() {
        // A version and a type.
        if record.map_err(|why| why.to_string())?.key.is_none_or(|key| key.len() < 4) {
            return Err("a control record has no type".to_owned());
        }
    }
    match Marker::of(header, bytes) {
        Some(_) if header.producer().is_none() => {
            Err("a marker has no transactional producer".to_owned())
        }
        Some(_) if header.last_offset_delta > 0 => Err("a marker has several offsets".to_owned()),
        _ => Ok(()),
    }
}
