//! A batch compressed otherwise than its producer did, for topics that say how
//! (`compression.type`; Kafka's `LogValidator.buildRecordsAndAssignOffsets`).

use super::batch::{BatchHeader, HEADER_LEN};
use super::compress::{Codec, Compression, Decoder};
use super::retain::put_batch;
use super::walk::RecordsError;

/// The same batch with its records compressed in this way; `batch` is exactly one, and valid. All
/// of its records are in memory at once, `limit` bytes at most.
///
/// # Errors
/// [`RecordsError`] when the records cannot be read.
pub fn recompress(
    header: &BatchHeader,
    batch: &[u8],
    to: Compression,
    limit: u64,
) -> Result<Vec<u8>, RecordsError> {
    let payload = batch.get(HEADER_LEN..).unwrap_or_default();
    let attributes = header.attributes.with_codec(to.codec);
    let (header, codec) = (BatchHeader { attributes, ..*header }, header.codec());
    let mut out = Vec::new();
    match codec.map_err(RecordsError::Codec)? {
        Codec::None => put_batch(&header, payload, to.level, &mut out),
        codec => {
            let records = Decoder::new(codec, payload, limit);
            let records = records.and_then(Decoder::read_to_end);
            let records = records.map_err(RecordsError::Decompress)?;
            put_batch(&header, &records, to.level, &mut out);
        }
    }
    Ok(out)
}

#[cfg(test)]
mod tests {
    use super::super::batch::crc_matches;
    use super::super::builder::{BatchBuilder, NewRecord};
    use super::super::records::Records;
    use super::super::sequence::Sequence;
    use super::*;
    use crate::id::{Offset, ProducerEpoch, ProducerId, Timestamp};

    fn batch(codec: Codec) -> Vec<u8> {
        let builder = BatchBuilder::new(codec).base_offset(Offset(7));
        let mut builder = builder.producer(ProducerId(5), ProducerEpoch(1), Sequence(30));
        for number in 0..200u8 {
            let (timestamp, value) = (Timestamp(1_000 + i64::from(number)), [number; 100]);
            let (key, value) = (Some(&b"key"[..]), Some(&value[..]));
            builder.append(NewRecord { timestamp, key, value, headers: &[] });
        }
        builder.build().expect("small").to_vec()
    }

    fn records(batch: &[u8]) -> (BatchHeader, Vec<(i64, Timestamp, u8)>) {
        let header = BatchHeader::parse(batch).expect("a batch");
        assert!(crc_matches(&header, batch) && header.total_len() == batch.len());
        let records = Records::open(&header, batch, 1 << 20).expect("records");
        let records = records.iter().map(|record| {
            let record = record.expect("a record");
            (record.offset.0, record.timestamp, record.value.expect("a value")[0])
        });
        (header, records.collect())
    }

    #[test]
    fn only_the_compression_differs() {
        for from in Codec::ALL {
            let (old, expected) = records(&batch(from));
            for codec in Codec::ALL {
                for level in [None, Some(1), Some(9)] {
                    let to = Compression { codec, level };
                    let after = recompress(&old, &batch(from), to, 1 << 20).expect("readable");
                    let (new, found) = records(&after);
                    assert_eq!((new.codec(), &found), (Ok(codec), &expected), "{from:?}, {to:?}");
                    let same = BatchHeader {
                        batch_length: old.batch_length,
                        crc: old.crc,
                        attributes: old.attributes,
                        ..new
                    };
                    assert_eq!(same, old, "{from:?}, {to:?}");
                }
            }
        }
    }

    #[test]
    fn a_higher_level_tries_harder() {
        let text: Vec<u8> =
            (0..40_000u32).flat_map(|n| (n * n % 99_991).to_string().into_bytes()).collect();
        let mut builder = BatchBuilder::new(Codec::None);
        let record = NewRecord { value: Some(&text), ..NewRecord::default() };
        builder.append(record);
        let batch = builder.build().expect("small");
        let header = BatchHeader::parse(&batch).expect("a batch");
        for (codec, low, high) in [(Codec::Gzip, 1, 9), (Codec::Zstd, 1, 19)] {
            let len = |level| {
                let to = Compression { codec, level: Some(level) };
                recompress(&header, &batch, to, 1 << 20).expect("readable").len()
            };
            assert!(len(high) < len(low), "{codec:?}");
        }
    }
}
