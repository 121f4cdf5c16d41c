//! Record batches, made once before the load, and what is changed in them for each request.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use clap::{Args, ValueEnum};
use corelog_base::id::Timestamp;
use corelog_base::record::builder::BatchTooLarge;
use corelog_base::record::{BatchBuilder, Codec, NewRecord};
use corelog_measure::mark::Mark;
use corelog_measure::random::digits;
use corelog_measure::units;
use serde::Serialize;

// Places in a v2 batch, as `corelog_base::record::batch` draws it.
const CRC_AT: usize = 17;
const CRC_FROM: usize = 21;
const ATTRIBUTES_LOW_AT: usize = 22;
const TRANSACTIONAL: u8 = 1 << 4;
const BASE_TIMESTAMP_AT: usize = 27;
const MAX_TIMESTAMP_AT: usize = 35;
const PRODUCER_AT: usize = 43;
pub(crate) const HEADER_LEN: usize = 61;

/// What the batches consist of.
#[derive(Args, Clone, Debug, Serialize)]
pub(crate) struct BatchArgs {
    /// Bytes of a record's value
    #[arg(long, default_value = "1KiB", value_parser = units::bytes)]
    record_size: u64,
    /// Bytes of a batch before compression: as many records as fit, at least one
    #[arg(long, value_parser = units::bytes, conflicts_with = "records_per_batch")]
    batch_bytes: Option<u64>,
    /// Records of a batch, in place of --batch-bytes
    #[arg(long)]
    records_per_batch: Option<u32>,
    /// How batches are compressed, before the measurement
    #[arg(long, value_enum, default_value_t = Compression::None)]
    compression: Compression,
    /// Values begin with this schema id, for a topic that validates schema ids
    #[arg(long)]
    #[serde(skip_serializing_if = "Option::is_none")]
    schema_id: Option<i32>,
}

/// A batch to be made.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BatchSpec {
    /// Bytes of a record's value.
    pub(crate) record_size: u64,
    pub(crate) fill: Fill,
    pub(crate) compression: Compression,
    /// Takes the first five bytes of each value.
    schema_id: Option<i32>,
}

/// When a batch is full. It has at least one record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fill {
    /// No further record fits into so many bytes, before compression.
    Bytes(u64),
    Records(u32),
}

/// Kafka's names of its codecs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, ValueEnum)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Compression {
    #[default]
    None,
    Gzip,
    Snappy,
    Lz4,
    Zstd,
}

impl From<Compression> for Codec {
    fn from(compression: Compression) -> Codec {
        match compression {
            Compression::None => Codec::None,
            Compression::Gzip => Codec::Gzip,
            Compression::Snappy => Codec::Snappy,
            Compression::Lz4 => Codec::Lz4,
            Compression::Zstd => Codec::Zstd,
        }
    }
}

/// A batch with the number of its records.
#[derive(Clone, Debug)]
pub(crate) struct Batch {
    pub(crate) bytes: Bytes,
    pub(crate) records: u64,
}

impl BatchArgs {
    /// The batch that the flags describe; `default` is when it is full if they do not say.
    pub(crate) fn spec(&self, default: Fill) -> BatchSpec {
        let fill = match (self.records_per_batch, self.batch_bytes) {
            (Some(records), _) => Fill::Records(records),
            (None, Some(bytes)) => Fill::Bytes(bytes),
            (None, None) => default,
        };
        let BatchArgs { record_size, compression, schema_id, .. } = *self;
        BatchSpec { record_size, fill, compression, schema_id }
    }
}

impl BatchSpec {
    /// An uncompressed batch.
    pub(crate) fn plain(record_size: u64, fill: Fill) -> BatchSpec {
        BatchSpec { record_size, fill, compression: Compression::None, schema_id: None }
    }

    /// Whether records can be changed in the batch.
    pub(crate) fn is_plain(&self) -> bool {
        self.compression == Compression::None && self.schema_id.is_none()
    }

    /// Makes the batch.
    ///
    /// # Errors
    /// It would exceed 2 GiB.
    pub(crate) fn build(&self) -> Result<Batch, BatchTooLarge> {
        self.build_with(&[])
    }

    /// The same, whose records have these keys in turn.
    ///
    /// # Errors
    /// As [`BatchSpec::build`].
    pub(crate) fn build_with(&self, keys: &[Vec<u8>]) -> Result<Batch, BatchTooLarge> {
        let size = usize::try_from(self.record_size).map_err(|_| BatchTooLarge)?;
        let mut builder = BatchBuilder::new(self.compression.into());
        let mut digits = digits();
        let mut value = Vec::new();
        let timestamp = now();
        while !self.is_full(&builder) {
            value.clear();
            if let Some(id) = self.schema_id {
                value.push(0);
                value.extend(id.to_be_bytes());
            }
            value.extend(digits.by_ref().take(size.saturating_sub(value.len())));
            let key = keys.get(builder.count() % keys.len().max(1)).map(Vec::as_slice);
            let value = Some(value.as_slice());
            let record = NewRecord { timestamp, key, value, ..NewRecord::default() };
            builder.append(record);
        }
        let records = builder.count() as u64;
        Ok(Batch { bytes: builder.build()?, records })
    }

    fn is_full(&self, builder: &BatchBuilder) -> bool {
        let (count, len) = (builder.count(), builder.uncompressed_len());
        match self.fill {
            _ if count == 0 => false,
            _ if len > i32::MAX as usize => true,
            Fill::Records(records) => count >= records as usize,
            // The numbers of the next record may take a few bytes more.
            Fill::Bytes(bytes) => (len + (len - HEADER_LEN) / count + 4) as u64 > bytes,
        }
    }
}

/// The time since the Unix epoch.
pub(crate) fn wall_clock() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or(Duration::ZERO)
}

fn now() -> Timestamp {
    Timestamp(wall_clock().as_millis() as i64)
}

/// Who an idempotent producer is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Producer {
    pub(crate) id: i64,
    pub(crate) epoch: i16,
}

/// Writes the producer and the sequence of the first record into a batch, and renews its CRC.
pub(crate) fn set_sequence(batch: &mut [u8], producer: Producer, first: i32) {
    let fields = &mut batch[PRODUCER_AT..PRODUCER_AT + 14];
    fields[..8].copy_from_slice(&producer.id.to_be_bytes());
    fields[8..10].copy_from_slice(&producer.epoch.to_be_bytes());
    fields[10..].copy_from_slice(&first.to_be_bytes());
    renew_crc(batch);
}

/// Gives all records this [`wall_clock`] time, even compressed ones: their deltas are 0. The CRC is
/// renewed with the sequence.
pub(crate) fn set_timestamp(batch: &mut [u8], time: Duration) {
    for at in [BASE_TIMESTAMP_AT, MAX_TIMESTAMP_AT] {
        batch[at..at + 8].copy_from_slice(&(time.as_millis() as i64).to_be_bytes());
    }
}

/// Makes it a batch of a transaction. Its CRC is renewed with its sequence.
pub(crate) fn set_transactional(batch: &mut [u8]) {
    batch[ATTRIBUTES_LOW_AT] |= TRANSACTIONAL;
}

/// Writes the mark into the last record of an uncompressed batch, which has no headers and a value
/// of `value_len` bytes, and renews the CRC.
pub(crate) fn set_mark(batch: &mut [u8], value_len: usize, mark: Mark) {
    // It ends with its value and the number of its headers, a zero.
    let start = batch.len() - 1 - value_len;
    mark.write(&mut batch[start..]);
    renew_crc(batch);
}

fn renew_crc(batch: &mut [u8]) {
    let crc = crc32c::crc32c(&batch[CRC_FROM..]);
    batch[CRC_AT..CRC_FROM].copy_from_slice(&crc.to_be_bytes());
}

#[cfg(test)]
mod tests {
    use super::*;
    use corelog_base::record::batch::crc_matches;
    use corelog_base::record::{BatchHeader, Records, Rules, validate};

    fn spec(record_size: u64, batch_bytes: u64) -> BatchSpec {
        BatchSpec::plain(record_size, Fill::Bytes(batch_bytes))
    }

    #[test]
    fn batches_are_as_large_as_asked_and_valid() {
        for (record_size, batch_bytes, records) in
            [(1024, 102_400, 98..=99), (100, 1000, 8..=8), (1024, 0, 1..=1), (0, 200, 15..=20)]
        {
            let batch = spec(record_size, batch_bytes).build().expect("a batch");
            assert!(records.contains(&batch.records), "{} of {record_size}", batch.records);
            assert!(batch.records == 1 || batch.bytes.len() as u64 <= batch_bytes);
            check(&batch.bytes);
        }
        let counted = BatchSpec::plain(10, Fill::Records(7));
        assert_eq!(counted.build().expect("a batch").records, 7);
    }

    #[test]
    fn a_schema_id_begins_each_value() {
        let spec = BatchSpec { schema_id: Some(258), ..BatchSpec::plain(20, Fill::Records(2)) };
        let batch = spec.build().expect("a batch").bytes;
        let header = BatchHeader::parse(&batch).expect("a header");
        let records = Records::open(&header, &batch, u64::MAX).expect("records");
        let values = records.iter().filter_map(|record| record.ok()?.value);
        let found = Vec::from_iter(values.map(|value| (&value[..5], value.len())));
        assert_eq!(found, [(&[0, 0, 0, 1, 2][..], 20); 2]);
    }

    #[test]
    fn codecs_halve_the_values() {
        let plain = spec(1000, 50_000).build().expect("a batch").bytes.len();
        for (compression, tenths) in [
            (Compression::Gzip, 5..=6),
            (Compression::Zstd, 5..=6),
            (Compression::Lz4, 5..=10),
            (Compression::Snappy, 5..=10),
        ] {
            let spec = BatchSpec { compression, ..spec(1000, 50_000) };
            let batch = spec.build().expect("a batch").bytes;
            assert!(tenths.contains(&(batch.len() * 10 / plain)), "{compression:?}");
            check(&batch);
        }
    }

    fn check(batch: &Bytes) {
        if let Err(invalid) = validate(batch, &Rules::default(), now()) {
            panic!("{invalid}");
        }
    }

    #[test]
    fn a_sequence_is_where_brokers_look_for_it() {
        let mut batch = spec(100, 1000).build().expect("a batch").bytes.to_vec();
        for first in [0, 7, i32::MAX] {
            set_transactional(&mut batch);
            set_sequence(&mut batch, Producer { id: 1 << 40, epoch: 3 }, first);
            let header = BatchHeader::parse(&batch).expect("a header");
            assert!(header.is_transactional());
            let producer = header.producer().expect("a producer");
            assert_eq!((producer.id.0, producer.epoch.0, producer.first.0), (1 << 40, 3, first));
            assert!(crc_matches(&header, &batch));
            check(&Bytes::copy_from_slice(&batch));
        }
    }

    #[test]
    fn a_batch_stays_valid_with_another_timestamp() {
        for compression in [Compression::None, Compression::Lz4] {
            let spec = BatchSpec { compression, ..spec(100, 1000) };
            let mut batch = spec.build().expect("a batch").bytes.to_vec();
            let time = now().0 - 5000;
            set_timestamp(&mut batch, Duration::from_millis(time.unsigned_abs()));
            set_sequence(&mut batch, Producer { id: 1, epoch: 0 }, 0);
            let header = BatchHeader::parse(&batch).expect("a header");
            assert_eq!((header.base_timestamp.0, header.max_timestamp.0), (time, time));
            check(&Bytes::from(batch));
        }
    }

    #[test]
    fn a_mark_is_read_from_the_value() {
        for size in [16, 100, 1024, 100_000] {
            let spec = BatchSpec::plain(size, Fill::Records(1));
            let mut batch = spec.build().expect("a batch").bytes.to_vec();
            let mark = Mark { run: 77, at_nanos: 1 << 50 };
            set_mark(&mut batch, size as usize, mark);
            let header = BatchHeader::parse(&batch).expect("a header");
            assert!(crc_matches(&header, &batch));
            let records = Records::open(&header, &batch, 1 << 20).expect("records");
            let record = records.iter().next().expect("one").expect("a record");
            let value = record.value.expect("a value");
            assert_eq!((value.len(), Mark::read(value)), (size as usize, Some(mark)));
        }
    }
}
