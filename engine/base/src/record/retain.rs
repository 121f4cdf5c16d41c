//! A batch with only some of its records, as Kafka's cleaner leaves it (`MemoryRecords.filterTo`):
//! base offset, last offset and sequences are what they were, so that neither its producer nor the
//! next batch is taken for wrong.

use super::batch::{BatchHeader, HEADER_LEN, crc};
use super::compress::{Codec, Compression, MAX_DECOMPRESSED, compress};
use super::parse::{self, ParseError, Source};
use super::records::{Record, Records};
use super::sequence::Sequence;
use super::varint;
use super::walk::RecordsError;
use crate::id::Timestamp;

/// What has become of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Retained {
    /// It is as it was.
    All,
    /// It has fewer records, or a new delete horizon.
    Some,
    /// No record is left, and nothing was appended.
    None,
}

/// Appends to `out` what is left of `batch`, which is exactly one whose checksum is right, without
/// the records that `keep` refuses. If tombstones or a marker are left, their delete horizon
/// becomes at least `horizon`, if one is given.
///
/// # Errors
/// [`RecordsError`] when the records cannot be read; nothing is appended then.
pub fn retain(
    header: &BatchHeader,
    batch: &[u8],
    horizon: impl Into<Option<Timestamp>>,
    mut keep: impl FnMut(&Record<'_>) -> bool,
    out: &mut Vec<u8>,
) -> Result<Retained, RecordsError> {
    let records = Records::open(header, batch, MAX_DECOMPRESSED)?;
    let (mut kept, mut newest, mut has_tombstones) = (Vec::new(), Timestamp::NONE, false);
    for record in records.with_bytes() {
        let (record, bytes) = record?;
        if keep(&record) {
            newest = newest.max(record.timestamp);
            has_tombstones |= record.value.is_none() || header.is_control();
            kept.push(bytes);
        }
    }
    if kept.is_empty() {
        return Ok(Retained::None);
    }
    let horizon = horizon.into().filter(|_| has_tombstones);
    let horizon = horizon.filter(|new| header.delete_horizon().is_none_or(|old| old < *new));
    if kept.len() == header.count() as usize && horizon.is_none() {
        out.extend_from_slice(batch);
        return Ok(Retained::All);
    }
    let record_count = kept.len() as i32;
    let mut payload = Vec::new();
    let moved = horizon.map(|horizon| header.base_timestamp.0.wrapping_sub(horizon.0));
    for (index, record) in (0..).zip(kept) {
        match moved {
            None => payload.extend_from_slice(record),
            Some(by) => {
                put_moved(record, by, &mut payload).map_err(|e| RecordsError::at(index, e))?;
            }
        }
    }
    let header = BatchHeader {
        attributes: horizon.map_or(header.attributes, |_| header.attributes.with_delete_horizon()),
        base_timestamp: horizon.unwrap_or(header.base_timestamp),
        max_timestamp: header.max_of(newest),
        record_count,
        ..*header
    };
    put_batch(&header, &payload, None, out);
    Ok(Retained::Some)
}

/// Appends a batch without records in the place of one that had some.
pub fn put_empty(header: &BatchHeader, out: &mut Vec<u8>) {
    let (attributes, base_timestamp) = (header.attributes.of_empty(), Timestamp::NONE);
    let header = BatchHeader { attributes, base_timestamp, record_count: 0, ..*header };
    put_batch(&header, &[], None, out);
}

/// Appends a batch of these records, which are not compressed yet: with the header's codec, and at
/// this level.
pub(super) fn put_batch(
    header: &BatchHeader,
    payload: &[u8],
    level: Option<i32>,
    out: &mut Vec<u8>,
) {
    let start = out.len();
    out.resize(start + HEADER_LEN, 0);
    let codec = header.codec().unwrap_or(Codec::None);
    compress(Compression { codec, level }, payload, out).expect("memory takes any bytes");
    let batch = &mut out[start..];
    let header = header.with_len(batch.len());
    header.write(batch);
    BatchHeader { crc: crc(batch), ..header }.write(batch);
}

/// Appends a record whose timestamp is to count from elsewhere.
fn put_moved(mut record: &[u8], by: i64, out: &mut Vec<u8>) -> Result<(), ParseError> {
    parse::length(|| record.byte())?;
    let attributes = record.byte()?;
    let delta = varint::get_i64::<ParseError>(|| record.byte())?.wrapping_add(by);
    varint::put(out, (1 + varint::len(delta) + record.len()) as i64);
    out.push(attributes);
    varint::put(out, delta);
    out.extend_from_slice(record);
    Ok(())
}

/// Whether a batch ends a range of skipped damage. Compaction keeps such a batch, by which
/// coordinators and the schema registry tell lost records from superseded ones.
#[must_use]
pub fn is_placeholder(header: &BatchHeader) -> bool {
    header.count() == 0 && header.producer().is_none() && header.max_timestamp == Timestamp::NONE
}

/// Whether a skip has written this batch: a placeholder, or the beginning or the marker of a
/// transaction in place of a lost one.
#[must_use]
pub fn is_substitute(header: &BatchHeader) -> bool {
    let is_beginning =
        header.is_transactional() && header.count() == 0 && header.base_sequence == Sequence::NONE;
    is_placeholder(header)
        || (header.max_timestamp == Timestamp::NONE && (header.is_control() || is_beginning))
}

#[cfg(test)]
mod tests {
    use super::super::batch::{TimestampType, crc_matches, stamp_timestamps};
    use super::super::builder::{BatchBuilder, NewRecord};
    use super::super::sequence::Sequence;
    use super::*;
    use crate::id::{LeaderEpoch, Offset, ProducerEpoch, ProducerId};

    const HORIZON: Timestamp = Timestamp(9_000_000);

    /// Key, value and time of each record; a tombstone has no value.
    type Rows = [(u8, Option<u8>, i64)];

    const ROWS: &Rows = &[(1, Some(10), 1_000), (2, Some(20), 5_000), (3, None, 3_000)];

    fn batch(codec: Codec, rows: &Rows) -> Vec<u8> {
        let builder = BatchBuilder::new(codec).base_offset(Offset(70)).leader_epoch(LeaderEpoch(4));
        let mut builder = builder.producer(ProducerId(5), ProducerEpoch(1), Sequence(30));
        for (key, value, time) in rows {
            let value = value.as_ref().map(std::slice::from_ref);
            builder.append(NewRecord {
                timestamp: Timestamp(*time),
                key: Some(&[*key]),
                value,
                headers: &[("h", Some(b"x"))],
            });
        }
        builder.build().expect("small").to_vec()
    }

    /// Offset, time, key and value of a record.
    type Found = (i64, i64, u8, Option<u8>);

    fn read(batch: &[u8]) -> (BatchHeader, Vec<Found>) {
        let header = BatchHeader::parse(batch).expect("a batch");
        assert!(crc_matches(&header, batch) && header.total_len() == batch.len());
        let records = Records::open(&header, batch, 1 << 20).expect("records");
        let read = records.iter().map(|record| {
            let record = record.expect("a record");
            assert_eq!(record.headers.count(), 1);
            let value = record.value.map(|value| value[0]);
            (record.offset.0, record.timestamp.0, record.key.expect("a key")[0], value)
        });
        (header, read.collect())
    }

    fn retained(batch: &[u8], keys: &[u8]) -> (Retained, Vec<u8>) {
        let header = BatchHeader::parse(batch).expect("a batch");
        let mut out = Vec::new();
        let keep = |record: &Record<'_>| record.key.is_some_and(|key| keys.contains(&key[0]));
        (retain(&header, batch, HORIZON, keep, &mut out).expect("readable"), out)
    }

    #[test]
    fn what_is_left_is_where_and_what_it_was() {
        for codec in Codec::ALL {
            let before = batch(codec, ROWS);
            let (old, rows) = read(&before);
            assert_eq!(retained(&before, &[]), (Retained::None, Vec::new()));
            for (keys, newest) in
                [(&[1, 2][..], 5_000), (&[1], 1_000), (&[3], 3_000), (&[1, 2, 3], 5_000)]
            {
                let (how, after) = retained(&before, keys);
                assert_eq!(how, Retained::Some, "{codec:?}, {keys:?}");
                let (new, left) = read(&after);
                let expected = rows.iter().filter(|(_, _, key, _)| keys.contains(key));
                assert_eq!(left, expected.copied().collect::<Vec<_>>(), "{codec:?}, {keys:?}");
                let horizon = keys.contains(&3).then_some(HORIZON);
                assert_eq!((new.delete_horizon(), new.max_timestamp.0), (horizon, newest));
                let place = |header: &BatchHeader| (header.base_offset, header.last_offset());
                assert_eq!((place(&new), new.producer()), (place(&old), old.producer()));
                assert_eq!((new.codec(), new.leader_epoch), (Ok(codec), LeaderEpoch(4)));
                // Once a horizon is told, it stays.
                let (again, same) = retained(&after, keys);
                assert_eq!((again, same), (Retained::All, after), "{codec:?}, {keys:?}");
            }
        }
    }

    #[test]
    fn without_tombstones_a_whole_batch_stays_as_it_is() {
        let before = batch(Codec::Lz4, &ROWS[..2]);
        assert_eq!(retained(&before, &[1, 2]), (Retained::All, before));
    }

    #[test]
    fn the_time_of_the_append_stays() {
        let mut before = batch(Codec::None, ROWS);
        stamp_timestamps(&mut before, TimestampType::LogAppend, Timestamp(7_777));
        let (_, after) = retained(&before, &[1, 3]);
        let (header, left) = read(&after);
        assert_eq!(
            (header.timestamp_type(), header.max_timestamp.0),
            (TimestampType::LogAppend, 7_777)
        );
        assert!(left.iter().all(|(_, time, ..)| *time == 7_777));
    }

    #[test]
    fn an_empty_batch_keeps_place_and_producer() {
        let before = batch(Codec::Zstd, ROWS);
        let (old, _) = read(&before);
        let mut out = Vec::new();
        put_empty(&old, &mut out);
        let (new, left) = read(&out);
        assert_eq!((left.len(), out.len(), new.codec()), (0, HEADER_LEN, Ok(Codec::None)));
        assert_eq!((new.base_offset, new.last_offset()), (old.base_offset, old.last_offset()));
        assert_eq!((new.producer(), new.max_timestamp), (old.producer(), old.max_timestamp));
    }
}
