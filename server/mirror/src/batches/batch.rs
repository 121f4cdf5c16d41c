//! One magic-2 batch, and the encoding of new ones.

use bytes::Bytes;
use corelog_base::id::{Offset, Timestamp};
use corelog_base::record::batch::{ATTRIBUTES_AT, Attributes, HEADER_LEN};
use corelog_base::record::retain::put_empty;
use corelog_base::record::{BatchHeader, Codec, recompress};

use super::expansion::{Expanded, Turn, expand};
use super::limits::CONVERTED_MAX;
use super::malformed::Malformed;

/// The bits of the attributes, in all formats.
pub(super) const CODEC_BITS: u8 = 0x07;
pub(super) const LOG_APPEND_BIT: u8 = 0x08;

const CRC_AT: usize = ATTRIBUTES_AT - size_of::<u32>();

/// A whole batch with a valid header and CRC.
#[derive(Clone)]
pub(super) struct Batch {
    pub(super) header: BatchHeader,
    pub(super) bytes: Bytes,
    /// The uncompressed bytes that went into making the batch; 0 for a slice of the response.
    pub(super) work: usize,
}

impl Batch {
    fn made(bytes: Vec<u8>, work: usize) -> Batch {
        let header = BatchHeader::parse(&bytes).expect("the batch was just encoded");
        Batch { header, bytes: bytes.into(), work }
    }

    /// A batch without records.
    pub(super) fn empty(header: &BatchHeader) -> Batch {
        let mut bytes = Vec::new();
        put_empty(header, &mut bytes);
        Batch::made(bytes, HEADER_LEN)
    }

    /// A batch with its transactional bit set.
    pub(super) fn transactional(header: &BatchHeader, batch: &[u8]) -> Batch {
        let mut bytes = batch.to_vec();
        let attributes = header.attributes.transactional().0.to_be_bytes();
        bytes[ATTRIBUTES_AT..][..attributes.len()].copy_from_slice(&attributes);
        let crc = crc32c::crc32c(&bytes[ATTRIBUTES_AT..]).to_be_bytes();
        bytes[CRC_AT..ATTRIBUTES_AT].copy_from_slice(&crc);
        Batch::made(bytes, batch.len())
    }

    pub(super) fn base(&self) -> i64 {
        self.header.base_offset.0
    }

    pub(super) fn end(&self) -> i64 {
        self.header.next_offset().0
    }

    pub(super) fn has_data(&self) -> bool {
        self.header.count() > 0 && !self.header.is_control()
    }

    pub(super) fn fault(&self, why: impl ToString) -> Malformed {
        Malformed::at(self.base(), why)
    }

    pub(super) fn records(&self) -> Result<Expanded<'_>, Malformed> {
        expand(&self.header, &self.bytes, CONVERTED_MAX)
    }

    /// The part from an offset inside the batch, with the same producer, sequences and codec.
    /// `None` if that part has no record.
    pub(super) fn tail(&self, from: i64) -> Result<Option<Batch>, Malformed> {
        let cut = i32::try_from(from - self.base()).expect("the offset is inside the batch");
        let first = self.header.base_sequence;
        let mut encoder = Encoder::new(BatchHeader {
            base_offset: Offset(from),
            last_offset_delta: self.header.last_offset_delta - cut,
            base_sequence: if first.0 < 0 { first } else { first.plus(cut) },
            ..self.header
        });
        let _turn = Turn::take();
        let records = self.records()?;
        for record in records.iter() {
            let record = record.map_err(|why| self.fault(why))?;
            if record.offset.0 >= self.end() {
                return Err(self.fault("a record lies beyond the batch's last offset"));
            }
            if record.offset.0 >= from {
                let fields = [record.key, record.value];
                let pushed =
                    encoder.push(record.offset.0, record.timestamp, fields, record.headers);
                pushed.map_err(|why| self.fault(why))?;
            }
        }
        drop(records);
        Ok((encoder.header.count() > 0).then(|| encoder.finish()))
    }
}

/// Encodes records at given offsets. `BatchBuilder` allows no gaps, and only UTF-8 header names.
pub(super) struct Encoder {
    header: BatchHeader,
    /// Room for the header, then the records.
    bytes: Vec<u8>,
    /// The offset delta of the previous record.
    previous: i32,
}

impl Encoder {
    pub(super) fn new(header: BatchHeader) -> Encoder {
        let header = BatchHeader { record_count: 0, max_timestamp: Timestamp::NONE, ..header };
        Encoder { header, bytes: vec![0; HEADER_LEN], previous: -1 }
    }

    pub(super) fn size(&self) -> usize {
        self.bytes.len()
    }

    /// Appends a record. An error leaves the encoder unchanged.
    pub(super) fn push<'a>(
        &mut self,
        offset: i64,
        timestamp: Timestamp,
        [key, value]: [Option<&[u8]>; 2],
        headers: impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)> + Clone,
    ) -> Result<(), &'static str> {
        let Encoder { header, bytes, previous } = self;
        let delta = i32::try_from(offset.saturating_sub(header.base_offset.0)).ok();
        let delta = delta.filter(|delta| (*previous + 1..i32::MAX).contains(delta));
        *previous = delta.ok_or("the offsets of the records are out of order or too far apart")?;
        let start = bytes.len();
        bytes.push(0);
        put_varint(bytes, timestamp.0.wrapping_sub(header.base_timestamp.0));
        put_varint(bytes, i64::from(*previous));
        put_bytes(bytes, key);
        put_bytes(bytes, value);
        put_varint(bytes, headers.clone().count() as i64);
        for (name, value) in headers {
            put_bytes(bytes, Some(name));
            put_bytes(bytes, value);
        }
        // The length goes in front.
        let len = bytes.len() - start;
        put_varint(bytes, len as i64);
        bytes[start..].rotate_left(len);
        header.record_count += 1;
        header.last_offset_delta = header.last_offset_delta.max(*previous);
        header.max_timestamp = header.max_timestamp.max(timestamp);
        Ok(())
    }

    /// Compresses the records with the header's codec.
    pub(super) fn finish(self) -> Batch {
        let codec: Codec = self.header.codec().expect("the codec was checked");
        let attributes = Attributes(self.header.attributes.0 & !i16::from(CODEC_BITS));
        let plain = BatchHeader { attributes, ..self.header };
        let bytes = recompress(&plain, &self.bytes, codec.into(), 0);
        Batch::made(bytes.expect("nothing is decompressed"), self.bytes.len())
    }
}

fn put_varint(out: &mut Vec<u8>, value: i64) {
    let mut zigzag = ((value << 1) ^ (value >> 63)) as u64;
    while zigzag >= 0x80 {
        out.push(zigzag as u8 | 0x80);
        zigzag >>= 7;
    }
    out.push(zigzag as u8);
}

fn put_bytes(out: &mut Vec<u8>, bytes: Option<&[u8]>) {
    put_varint(out, bytes.map_or(-1, |bytes| bytes.len() as i64));
    out.extend_from_slice(bytes.unwrap_or_default());
}
