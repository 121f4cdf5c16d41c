//! Validates the batches of producers, large ones on the work thread. The size of a compressed
//! batch is only known when it is read.

use bytes::Bytes;
use corelog_core::id::Timestamp;
use corelog_core::record::compress::DecompressError;
use corelog_core::record::schema_ids::SchemaIds;
use corelog_core::record::validate::validate_with_schema_ids;
use corelog_core::record::{
    self, BatchHeader, Codec, Compression, Invalid, RecordsError, Rules, Validated, validate,
};

use crate::broker::Broker;
use crate::topics::ValidatedParts;

/// Bytes of a batch that is validated on the shard's thread: two milliseconds if it is full of the
/// smallest records.
const QUICK: usize = 1 << 20;

/// The same for a compressed batch. Some codecs expand a whole block at once, to up to four
/// megabytes.
const QUICK_COMPRESSED: usize = 64 << 10;

/// Bytes to which a compressed batch may expand on the shard's thread: two milliseconds of the
/// slowest codec.
const QUICK_EXPANDED: u64 = 512 << 10;

/// Bytes of a batch, and of its records, that are compressed anew on the shard's thread.
const QUICK_RECOMPRESSED: usize = 16 << 10;

/// A valid batch, as it will be stored.
#[derive(Debug)]
pub(crate) struct Checked {
    pub(crate) facts: Validated,
    pub(crate) header: BatchHeader,
    pub(crate) batch: Bytes,
    /// Only if the topic validates them.
    pub(crate) schema_ids: Option<Box<SchemaIds>>,
}

/// Validates what a producer has sent for one partition.
pub(crate) async fn check(
    broker: &Broker,
    bytes: &Bytes,
    (rules, parts): (Rules, ValidatedParts),
    now: Timestamp,
) -> Result<Checked, Invalid> {
    let quick = match codec(bytes) {
        Some(Codec::None) if parts == [false; 2] => QUICK,
        // Records that alternate between schemas take longer.
        Some(Codec::None) => QUICK / 2,
        _ => QUICK_COMPRESSED,
    };
    if bytes.len() <= quick {
        let limit = QUICK_EXPANDED.min(rules.max_decompressed);
        let quick = Rules { max_decompressed: limit, ..rules.clone() };
        match checked(bytes, &quick, parts, now) {
            Err(Invalid::Records(RecordsError::Decompress(DecompressError::TooLarge {
                ..
            }))) => {}
            decided => return decided,
        }
    }
    let bytes = bytes.clone();
    Box::pin(broker.shard.offload(move || checked(&bytes, &rules, parts, now))).await
}

/// Whether a batch is to be compressed otherwise than its producer did.
pub(crate) fn is_other(bytes: &Bytes, to: Compression) -> bool {
    codec(bytes).is_some_and(|codec| codec != to.codec)
}

fn codec(bytes: &Bytes) -> Option<Codec> {
    BatchHeader::parse(bytes).ok()?.codec().ok()
}

/// As [`check`], and compresses the batch in this way.
pub(crate) async fn recompress(
    broker: &Broker,
    bytes: &Bytes,
    (rules, parts): (Rules, ValidatedParts),
    to: Compression,
    now: Timestamp,
) -> Result<Checked, Invalid> {
    if bytes.len() <= QUICK_RECOMPRESSED {
        let quick = Rules { max_decompressed: QUICK_RECOMPRESSED as u64, ..rules.clone() };
        match recompressed(bytes, &quick, parts, to, now) {
            Err(Invalid::Records(RecordsError::Decompress(DecompressError::TooLarge {
                ..
            }))) => {}
            decided => return decided,
        }
    }
    let bytes = bytes.clone();
    let work = move || recompressed(&bytes, &rules, parts, to, now);
    Box::pin(broker.shard.offload(work)).await
}

fn validated(
    bytes: &[u8],
    rules: &Rules,
    [of_keys, of_values]: ValidatedParts,
    now: Timestamp,
) -> Result<(Validated, Option<Box<SchemaIds>>), Invalid> {
    if !of_keys && !of_values {
        return Ok((validate(bytes, rules, now)?, None));
    }
    let mut ids = Box::new(SchemaIds::new(of_keys, of_values));
    Ok((validate_with_schema_ids(bytes, rules, now, &mut ids)?, Some(ids)))
}

fn checked(
    bytes: &Bytes,
    rules: &Rules,
    parts: ValidatedParts,
    now: Timestamp,
) -> Result<Checked, Invalid> {
    let (facts, schema_ids) = validated(bytes, rules, parts, now)?;
    let batch = bytes.slice(..facts.total_len());
    let as_sent = facts.header.timestamp_type() == facts.timestamps
        && facts.header.max_timestamp == facts.max_timestamp;
    if as_sent {
        return Ok(Checked { facts, header: facts.header, batch, schema_ids });
    }
    Ok(stamped(facts, batch.to_vec(), schema_ids))
}

/// The same of a batch that is to be compressed otherwise. It may become larger than is allowed.
fn recompressed(
    bytes: &Bytes,
    rules: &Rules,
    parts: ValidatedParts,
    to: Compression,
    now: Timestamp,
) -> Result<Checked, Invalid> {
    let (facts, schema_ids) = validated(bytes, rules, parts, now)?;
    let max = rules.max_batch_bytes;
    let limit = match to.codec {
        Codec::None => rules.max_decompressed.min(max as u64),
        _ => rules.max_decompressed,
    };
    let batch = record::recompress(&facts.header, &bytes[..facts.total_len()], to, limit);
    match batch {
        Ok(batch) if batch.len() <= max => Ok(stamped(facts, batch, schema_ids)),
        Ok(batch) => Err(Invalid::TooLarge { size: batch.len(), max }),
        // It was read once, so that only this limit can be exceeded.
        Err(_) if limit < rules.max_decompressed => Err(Invalid::TooLarge { size: max + 1, max }),
        Err(error) => Err(Invalid::Records(error)),
    }
}

fn stamped(facts: Validated, mut batch: Vec<u8>, schema_ids: Option<Box<SchemaIds>>) -> Checked {
    let header = facts.stamp(&mut batch, facts.header.base_offset, facts.header.leader_epoch);
    Checked { facts, header, batch: batch.into(), schema_ids }
}
