//! An image as a file (KIP-630): a control batch with a header, batches of records, and a control
//! batch with a footer. What only Corelog needs is a tagged field of the footer, which Kafka passes
//! over.

use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};

use crate::big_endian::{DecodeError, Reader, put_list, put_tagged};
use crate::file::SnapshotId;
use crate::id::{Offset, Timestamp, TopicId};
use crate::metadata::batch;
use crate::metadata::image::{History, Image};
use crate::record::compress::MAX_DECOMPRESSED;
use crate::record::{BatchBuilder, BatchHeader, Codec, NewRecord, Records};

/// Keys of control records: a version and a type.
const HEADER: &[u8] = &[0, 0, 0, 3];
const FOOTER: &[u8] = &[0, 0, 0, 4];

/// Far from the tags that Kafka gives.
const TAG_HISTORY: u32 = 0x434c;

/// Bytes after which a batch is closed.
const BATCH_BYTES: usize = if cfg!(test) { 200 } else { 1 << 20 };

/// What a snapshot is made of.
#[derive(Debug)]
pub struct Snapshot {
    /// Its name.
    pub id: SnapshotId,
    /// The metadata.
    pub image: Arc<Image>,
    /// Of the last record in the log.
    pub timestamp: Timestamp,
}

impl Snapshot {
    /// The bytes of its file.
    ///
    /// # Errors
    ///
    /// They would not be read as the same image: a mistake in this program, found before the log is
    /// given up for them.
    pub fn encode(&self) -> Result<Bytes, String> {
        self.encode_with(&[])
    }

    /// The same, with these keys and values of control records in the header's batch.
    pub fn encode_with(&self, controls: &[([u8; 4], Bytes)]) -> Result<Bytes, String> {
        let (mut file, mut next) = (BytesMut::new(), Offset::ZERO);
        let mut write = |batch: BatchBuilder| {
            let count = batch.count() as i64;
            let batch = batch.base_offset(next).leader_epoch(self.id.epoch).build();
            next = next.plus(count);
            batch.map(|batch| file.put(batch)).map_err(|error| error.to_string())
        };
        let mut first = self.control(HEADER, &header(self.timestamp));
        for (key, value) in controls {
            first.append(NewRecord { key: Some(key), ..self.record(value) });
        }
        write(first)?;
        let mut batch = BatchBuilder::new(Codec::None);
        for record in self.image.records() {
            batch.append(self.record(&record.encode()));
            if batch.uncompressed_len() >= BATCH_BYTES {
                write(std::mem::replace(&mut batch, BatchBuilder::new(Codec::None)))?;
            }
        }
        write(batch)?;
        let history = self.image.history();
        write(self.control(FOOTER, &footer(&history)))?;
        if decode(Some(self.id), &file)? != Image::clone(&self.image).with_history(&history) {
            return Err("its records do not add up to the metadata".to_owned());
        }
        Ok(file.freeze())
    }

    fn record<'a>(&self, value: &'a [u8]) -> NewRecord<'a> {
        NewRecord { timestamp: self.timestamp, key: None, value: Some(value), headers: &[] }
    }

    fn control(&self, key: &[u8], value: &[u8]) -> BatchBuilder {
        let mut batch = BatchBuilder::new(Codec::None).control();
        batch.append(NewRecord { key: Some(key), ..self.record(value) });
        batch
    }
}

fn header(timestamp: Timestamp) -> BytesMut {
    let mut out = BytesMut::new();
    out.put_i16(0);
    out.put_i64(timestamp.0);
    put_tagged(&mut out, &[]);
    out
}

fn footer(history: &History) -> BytesMut {
    let (mut out, mut field) = (BytesMut::new(), BytesMut::new());
    field.put_u64(history.version);
    field.put_u64(history.topics_version);
    put_list(&mut field, &history.removed, |out, (topic, offset)| {
        out.put_slice(&topic.0);
        out.put_u64(*offset);
    });
    out.put_i16(0);
    put_tagged(&mut out, &[(TAG_HISTORY, field)]);
    out
}

/// Kafka's footers have no history: those say what the name says.
fn read_footer(value: &[u8], version: u64) -> Result<History, DecodeError> {
    let mut history = History { version, topics_version: version, removed: Vec::new() };
    let number = |reader: &mut Reader<'_>| reader.array().map(u64::from_be_bytes);
    let mut reader = Reader::new(value);
    reader.i16()?;
    reader.tagged(|tag, field| {
        if tag == TAG_HISTORY {
            (history.version, history.topics_version) = (number(field)?, number(field)?);
            history.removed = field.list(|field| Ok((TopicId(field.array()?), number(field)?)))?;
        }
        field.rest();
        Ok(())
    })?;
    Ok(history)
}

/// Reads a snapshot of Corelog or of Kafka; `id` is what the name of its file says, if anything.
///
/// # Errors
///
/// Where and how it is damaged.
pub fn decode(id: Option<SnapshotId>, file: &[u8]) -> Result<Image, String> {
    let (mut image, mut at, mut footer) = (Image::default(), 0, None);
    while at < file.len() {
        let damaged = |why: &dyn std::fmt::Display| format!("byte {at}: {why}");
        let (header, batch) = batch::first(&file[at..]).map_err(|why| damaged(&why))?;
        batch::load(&mut image, &header, batch).map_err(|why| damaged(&why))?;
        if at == 0 && control_value(&header, batch, HEADER).is_none() {
            return Err(damaged(&"no header of a snapshot"));
        }
        footer = control_value(&header, batch, FOOTER);
        at += batch.len();
    }
    let footer = footer.ok_or_else(|| format!("byte {at}: it ends without a footer"))?;
    let named = id.map(|id| id.end.0.unsigned_abs());
    let history = read_footer(&footer, named.unwrap_or(0)).map_err(|error| error.to_string())?;
    if named.is_some_and(|named| named != history.version) {
        return Err(format!("it ends at offset {}, not where its name says", history.version));
    }
    Ok(image.with_history(&history))
}

/// The value of a batch's first record, if that is a control record with this key.
fn control_value(header: &BatchHeader, batch: &[u8], key: &[u8]) -> Option<Vec<u8>> {
    let records = header.is_control().then(|| Records::open(header, batch, MAX_DECOMPRESSED))?;
    let records = records.ok()?;
    let first = records.iter().next()?.ok()?;
    first.value.filter(|_| first.key == Some(key)).map(<[u8]>::to_vec)
}
