//! Records as the batch that the metadata partition stores: values without keys, as Kafka writes
//! them.

use bytes::Bytes;

use crate::id::{Offset, Timestamp};
use crate::metadata::image::Image;
use crate::metadata::record::Record;
use crate::record::compress::MAX_DECOMPRESSED;
use crate::record::{BatchBuilder, BatchHeader, Codec, NewRecord, Records};

/// The value of a `NoOpRecord`: frame version, type, version, and no tagged fields.
const NO_OP: &[u8] = &[1, 20, 0, 0];

/// Bytes of the largest batch that is searched for NoOps. Kafka's have 72.
const NO_OP_BATCH_BYTES: u64 = 128;

/// The most bytes that a batch adds to a record's value.
pub const RECORD_OVERHEAD: usize = 15;

/// The most bytes that these records take in a batch.
#[must_use]
pub fn bytes(records: &[Record]) -> usize {
    records.iter().map(|record| RECORD_OVERHEAD + record.encode().len()).sum()
}

/// One batch at offset 0 with these records; `None` when they are more than a batch can hold.
#[must_use]
pub fn encode(records: &[Record], now: Timestamp) -> Option<(BatchHeader, Bytes)> {
    let mut builder = BatchBuilder::new(Codec::None).base_offset(Offset::ZERO);
    for record in records {
        let value = record.encode();
        builder.append(NewRecord { timestamp: now, key: None, value: Some(&value), headers: &[] });
    }
    let batch = builder.build().ok()?;
    let header = BatchHeader::parse(&batch).ok()?;
    Some((header, batch))
}

/// The batch that these bytes begin with, or why none does.
pub fn first(bytes: &[u8]) -> Result<(BatchHeader, &[u8]), String> {
    let header = BatchHeader::parse(bytes).map_err(|error| error.to_string())?;
    Ok((header, bytes.get(..header.total_len()).ok_or("the file ends within a batch")?))
}

/// Whether a batch certainly changes nothing but the image's version. Takes constant time.
#[must_use]
pub fn is_no_op(header: &BatchHeader, batch: &[u8]) -> bool {
    let has_only_no_ops = || {
        Records::open(header, batch, NO_OP_BATCH_BYTES).is_ok_and(|records| {
            records.iter().all(|record| record.is_ok_and(|record| record.value == Some(NO_OP)))
        })
    };
    header.is_control() || (batch.len() as u64 <= NO_OP_BATCH_BYTES && has_only_no_ops())
}

/// Replays a stored batch; the error says which record does not fit.
pub fn load(image: &mut Image, header: &BatchHeader, batch: &[u8]) -> Result<(), String> {
    load_inspecting(image, header, batch, |_, _| {})
}

/// The same, showing `inspect` each record with the image before it.
pub fn load_inspecting(
    image: &mut Image,
    header: &BatchHeader,
    batch: &[u8],
    mut inspect: impl FnMut(&Image, &Record),
) -> Result<(), String> {
    let damaged = |error: &dyn std::fmt::Display| {
        format!("the batch at offset {} is damaged: {error}", header.base_offset)
    };
    if !crate::record::batch::crc_matches(header, batch) {
        return Err(damaged(&"its checksum does not match"));
    }
    let records = Records::open(header, batch, MAX_DECOMPRESSED).map_err(|e| damaged(&e))?;
    for record in records.iter() {
        let record = record.map_err(|error| damaged(&error))?;
        let value = record.value.unwrap_or_default();
        let loaded = match header.is_control() {
            true => image.skip(record.offset),
            false => image.load_one(record.offset, value, &mut inspect),
        };
        loaded.map_err(|error| error.to_string())?;
    }
    Ok(())
}

/// The same, unless the image has all of the batch from a snapshot.
pub fn load_unless_known(
    image: &mut Image,
    header: &BatchHeader,
    batch: &[u8],
) -> Result<(), String> {
    let is_known = header.next_offset().0 <= image.version().cast_signed();
    // Damage may make a batch look like an earlier one.
    match is_known && crate::record::batch::crc_matches(header, batch) {
        true => Ok(()),
        false => load(image, header, batch),
    }
}
