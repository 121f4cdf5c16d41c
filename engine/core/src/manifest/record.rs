//! What a manifest says, record by record, and how the bytes of an append are framed.
//!
//! ```text
//! append   length u32 | checksum u32 | record …     checksum: CRC-32C over the records
//! record   kind u8 | fields, see `Record`
//! ```
//! Little-endian. An append is valid whole or not at all; a broken last one is a torn tail.

use bytes::{BufMut, Bytes, BytesMut};

use crate::file::{Newer, RescueFile, SegmentGeneration, SegmentId};
use crate::id::{
    LeaderEpoch, Offset, PartitionIndex, ProducerId, ShardId, Timestamp, TopicId, TopicPartition,
};
use crate::journal::commit::{Incarnation, Seq};
use crate::little_endian::{Fields, length_of, put_list, put_string};
use crate::position::{Boundary, LogVersion, Point, Position, SegmentEnd};
use crate::position::{get_length, get_offset, get_point, get_position, put_point};
use crate::producer::{self, AbortedTransaction};

pub use super::committed::Committed;
use super::mark::{FORMAT_7_MARK, FORMAT_8_MARK, split_mark};

/// The latest format of this broker. It reads earlier ones too, which have other kinds of some
/// records: format 5 has no high watermarks; format 4 knows of no aborted transactions; format 3
/// does not say when segments were appended to, nor does it know of cleaned ones; format 2 knows no
/// generations of segments and no versions of producers' entries; format 1, besides, does not say
/// which other files there are, and has all points of the active segment and no word of its index
/// file. Formats up to 6 have no purged offsets, and those up to 7 no tiered starts.
pub const FORMAT: u32 = 8;

const HEADER_FORMAT: u32 = 6;

/// The oldest format that this broker reads.
const OLDEST: u32 = 1;

/// The first record of every manifest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Header {
    /// The broker start that made it.
    pub start: u32,
    /// Whose it is.
    pub shard: ShardId,
    /// How many shards that start has: as many manifests belong together.
    pub shards: u16,
    /// Which journal's releases it records.
    pub incarnation: Incarnation,
}

/// One record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Record {
    /// Kind 1. Starts a manifest.
    Header(Header),
    /// Kind 2. The journal's commits before this one are no longer needed.
    Needed(Seq),
    /// Kind 17, and 3 before format 4. A partition from here on, replacing what was said of it.
    Partition {
        /// Which.
        partition: TopicPartition,
        /// Which life of its log.
        version: LogVersion,
        /// The first offset that can be read.
        log_start: Offset,
        /// Records before this offset have been cleaned.
        cleaned: Offset,
    },
    /// Kind 15, 13 in format 3, and 4 before. One more closed segment, sealed.
    Closed {
        /// Which.
        segment: SegmentId,
        /// Where it ends.
        end: SegmentEnd,
        /// Its greatest timestamp.
        max_timestamp: Timestamp,
        /// What `segment.ms` and `max.compaction.lag.ms` count from.
        first_timestamp: Timestamp,
        /// When its last batch was appended, by the broker's clock.
        appended: Timestamp,
    },
    /// Kind 18, 16 in format 4, 14 in format 3, 12 in format 2, and 5 in format 1. How far the
    /// active segment is synced, and what is derived from what was added.
    Synced(Synced),
    /// Kind 6. The first offset that can be read is now this.
    LogStart {
        /// Of which partition.
        partition: TopicPartition,
        /// The offset.
        offset: Offset,
    },
    /// Kind 19, since format 6. How far a replicated partition was committed.
    Committed(TopicPartition, Committed),
    /// Kind 20, since format 7. Tombstones and markers below this offset may have been removed.
    Purged(TopicPartition, Offset),
    /// Kind 21, since format 8. The log start offset; the other records give the local start.
    Tiered(TopicPartition, Offset),
    /// Kind 8. How far the partition is has been lost: only its segments can tell.
    Lost(TopicPartition),
    /// Kind 9. The shard has this journal file, with zeros or commits in all its length. Durable
    /// before the first commit is written to the file.
    Journal {
        /// Its place in the shard's ring.
        slot: u16,
        /// Its length.
        bytes: u64,
    },
    /// Kind 10. The journal's commits up to this one were complete when the record was written.
    Durable(Seq),
    /// Kind 11. This rescue file holds entries of a partition. Durable before the journal that
    /// held them is overwritten.
    Rescue {
        /// Which file.
        file: RescueFile,
        /// Its length.
        bytes: u64,
    },
}

/// Progress of a partition's active segment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Synced {
    /// Of which partition.
    pub partition: TopicPartition,
    /// The active segment's.
    pub generation: SegmentGeneration,
    /// Everything before is in segments, durably.
    pub position: Position,
    /// The last batch boundary at or before it.
    pub boundary: Boundary,
    /// The active segment's greatest timestamp.
    pub max_timestamp: Timestamp,
    /// What `segment.ms` counts from.
    pub first_timestamp: Timestamp,
    /// When its last batch was appended, by the broker's clock.
    pub appended: Timestamp,
    /// The active segment's index file has all points before this position.
    pub indexed: u64,
    /// Its points since the last such record, but for those.
    pub points: Vec<Point>,
    /// The leader epochs that started since the last such record.
    pub epochs: Vec<(LeaderEpoch, Offset)>,
    /// The transactions that were aborted since the last such record.
    pub aborted: Vec<AbortedTransaction>,
    /// Entries of the producers that changed since the last such record, as of `boundary`.
    pub producers: Bytes,
}

/// Bytes before an append's records.
pub(crate) const APPEND_HEADER: usize = 8;

/// One append in the making.
#[derive(Debug)]
pub struct Append(BytesMut);

impl Default for Append {
    fn default() -> Append {
        Append(BytesMut::zeroed(APPEND_HEADER))
    }
}

impl Append {
    /// Adds records.
    pub fn extend(&mut self, records: &[Record]) {
        let (head, body) = self.0.split_at(APPEND_HEADER);
        let (mark, body) = split_mark(body);
        let needed = records.iter().filter_map(|record| match record {
            Record::Purged(..) => Some(FORMAT_7_MARK),
            Record::Tiered(..) => Some(FORMAT_8_MARK),
            _ => None,
        });
        if let Some(needed) = needed.max().filter(|needed| *needed > mark) {
            self.0 = BytesMut::from(&[head, needed, body].concat()[..]);
        }
        records.iter().for_each(|record| put_record(&mut self.0, record));
    }

    /// Bytes of records so far.
    #[must_use]
    pub fn record_bytes(&self) -> usize {
        self.0.len() - APPEND_HEADER
    }

    /// The append, with its length and checksum.
    ///
    /// # Panics
    /// With 4 GiB of records, which no length can tell: whoever makes one bounds it.
    #[must_use]
    pub fn finish(mut self) -> Bytes {
        let length: u32 = length_of(self.record_bytes());
        let checksum = crc32c::crc32c(&self.0[APPEND_HEADER..]);
        self.0[0..4].copy_from_slice(&length.to_le_bytes());
        self.0[4..8].copy_from_slice(&checksum.to_le_bytes());
        self.0.freeze()
    }
}

/// Frames records as one append.
#[must_use]
pub fn encode(records: &[Record]) -> Bytes {
    let mut append = Append::default();
    append.extend(records);
    append.finish()
}

/// Why a manifest cannot be believed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Broken {
    /// It does not start with a header.
    NoHeader,
    /// It was written by a newer Corelog.
    Newer(Newer),
    /// An append in the middle is damaged: it ends with appends that are whole.
    Damaged {
        /// Where, in bytes from the start of the file.
        at: usize,
    },
}

/// The records of a manifest's bytes, oldest first. A torn last append is left out.
pub fn decode(bytes: &[u8]) -> Result<Vec<Record>, Broken> {
    let mut records = Vec::new();
    let mut at = 0;
    while let Some((body, next)) = append_at(bytes, at) {
        let Some(found) = decode_body(body) else {
            return Err(newer(body).map_or(Broken::Damaged { at }, Broken::Newer));
        };
        if let Some(newer) = found.iter().find_map(newer_producers) {
            return Err(Broken::Newer(newer));
        }
        records.extend(found);
        at = next;
    }
    if damaged_behind(bytes, at) {
        return Err(Broken::Damaged { at });
    }
    match records.first() {
        Some(Record::Header(_)) => Ok(records),
        _ => Err(Broken::NoHeader),
    }
}

/// The records of the append at this byte, encoded, and where the next starts; if it is whole.
#[must_use]
pub fn append_at(bytes: &[u8], at: usize) -> Option<(&[u8], usize)> {
    let mut fields = Fields::new(bytes.get(at..)?);
    let (length, checksum) = (fields.u32()?, fields.u32()?);
    let body = fields.take(length as usize)?;
    (length > 0 && crc32c::crc32c(body) == checksum)
        .then_some((body, at + APPEND_HEADER + body.len()))
}

/// Whether whole appends follow a broken one: then it is no torn tail.
fn damaged_behind(bytes: &[u8], at: usize) -> bool {
    let claimed = bytes.get(at..at + 4).and_then(|len| len.try_into().ok()).map(u32::from_le_bytes);
    claimed.is_some_and(|len| append_at(bytes, at + APPEND_HEADER + len as usize).is_some())
}

/// What a header says that is of a later format.
fn newer(body: &[u8]) -> Option<Newer> {
    let mut fields = Fields::new(body);
    let header = fields.u8()? == 1;
    let version = fields.u32().filter(|format| header && *format > FORMAT)?;
    Some(Newer { what: "records", version })
}

fn newer_producers(record: &Record) -> Option<Newer> {
    match record {
        Record::Synced(synced) => producer::newer(&synced.producers),
        _ => None,
    }
}

/// The records of one append.
#[must_use]
pub fn decode_body(body: &[u8]) -> Option<Vec<Record>> {
    let mut fields = Fields::new(split_mark(body).1);
    let mut records = Vec::new();
    while !fields.rest().is_empty() {
        records.push(get_record(&mut fields)?);
    }
    Some(records)
}

fn put_record(out: &mut BytesMut, record: &Record) {
    match record {
        Record::Header(header) => put_header(out, header),
        Record::Needed(seq) => {
            out.put_u8(2);
            out.put_u64_le(seq.0);
        }
        Record::Partition { partition, version, log_start, cleaned } => {
            put_partition(out, 17, *partition);
            out.put_u32_le(version.start);
            out.put_u32_le(version.change);
            out.put_i64_le(log_start.0);
            out.put_i64_le(cleaned.0);
        }
        Record::Closed { segment, end, max_timestamp, first_timestamp, appended } => {
            put_partition(out, 15, segment.partition);
            put_generation(out, segment.generation);
            out.put_i64_le(segment.base.0);
            out.put_i64_le(end.next_offset.0);
            out.put_u64_le(end.bytes);
            out.put_i64_le(max_timestamp.0);
            out.put_i64_le(first_timestamp.0);
            out.put_i64_le(appended.0);
        }
        Record::Synced(synced) => put_synced(out, synced),
        Record::LogStart { partition, offset } => {
            put_partition(out, 6, *partition);
            out.put_i64_le(offset.0);
        }
        Record::Committed(partition, committed) => {
            put_partition(out, 19, *partition);
            committed.put(out);
        }
        Record::Purged(partition, offset) | Record::Tiered(partition, offset) => {
            let kind = if matches!(record, Record::Purged(..)) { 20 } else { 21 };
            put_partition(out, kind, *partition);
            out.put_i64_le(offset.0);
        }
        Record::Lost(partition) => put_partition(out, 8, *partition),
        Record::Journal { slot, bytes } => {
            out.put_u8(9);
            out.put_u16_le(*slot);
            out.put_u64_le(*bytes);
        }
        Record::Durable(seq) => {
            out.put_u8(10);
            out.put_u64_le(seq.0);
        }
        Record::Rescue { file, bytes } => {
            put_partition(out, 11, file.partition);
            out.put_u32_le(file.start);
            out.put_u64_le(*bytes);
        }
    }
}

fn get_record(fields: &mut Fields<'_>) -> Option<Record> {
    Some(match fields.u8()? {
        1 => {
            let format = fields.u32()?;
            if !(OLDEST..=HEADER_FORMAT).contains(&format) {
                return None;
            }
            let start = fields.u32()?;
            let shard = ShardId(fields.array().map(u16::from_le_bytes)?);
            let shards = fields.array().map(u16::from_le_bytes)?;
            let incarnation = Incarnation(fields.array()?);
            Record::Header(Header { start, shard, shards, incarnation })
        }
        2 => Record::Needed(Seq(fields.u64()?)),
        3 => get_log(fields, 3)?,
        4 => get_closed(fields, 2)?,
        5 => Record::Synced(get_synced(fields, 1)?),
        6 => Record::LogStart { partition: get_partition(fields)?, offset: get_offset(fields)? },
        8 => Record::Lost(get_partition(fields)?),
        9 => {
            let slot = fields.array().map(u16::from_le_bytes)?;
            Record::Journal { slot, bytes: fields.u64()? }
        }
        10 => Record::Durable(Seq(fields.u64()?)),
        11 => {
            let partition = get_partition(fields)?;
            let file = RescueFile { partition, start: fields.u32()? };
            Record::Rescue { file, bytes: fields.u64()? }
        }
        12 => Record::Synced(get_synced(fields, 2)?),
        13 => get_closed(fields, 3)?,
        14 => Record::Synced(get_synced(fields, 3)?),
        15 => get_closed(fields, 4)?,
        16 => Record::Synced(get_synced(fields, 4)?),
        17 => get_log(fields, 4)?,
        18 => Record::Synced(get_synced(fields, 5)?),
        19 => Record::Committed(get_partition(fields)?, Committed::get(fields)?),
        20 => Record::Purged(get_partition(fields)?, get_offset(fields)?),
        21 => Record::Tiered(get_partition(fields)?, get_offset(fields)?),
        _ => return None,
    })
}

fn put_header(out: &mut BytesMut, header: &Header) {
    out.put_u8(1);
    out.put_u32_le(HEADER_FORMAT);
    out.put_u32_le(header.start);
    out.put_u16_le(header.shard.0);
    out.put_u16_le(header.shards);
    out.put_slice(&header.incarnation.0);
}

fn put_partition(out: &mut BytesMut, kind: u8, partition: TopicPartition) {
    out.put_u8(kind);
    out.put_slice(&partition.topic.0);
    out.put_u32_le(partition.index.0);
}

fn get_partition(fields: &mut Fields<'_>) -> Option<TopicPartition> {
    let topic = TopicId(fields.array()?);
    Some(TopicPartition { topic, index: PartitionIndex(fields.u32()?) })
}

fn get_log(fields: &mut Fields<'_>, format: u32) -> Option<Record> {
    Some(Record::Partition {
        partition: get_partition(fields)?,
        version: LogVersion { start: fields.u32()?, change: fields.u32()? },
        log_start: get_offset(fields)?,
        cleaned: if format > 3 { get_offset(fields)? } else { Offset::ZERO },
    })
}

fn put_generation(out: &mut BytesMut, generation: SegmentGeneration) {
    out.put_u32_le(generation.cut);
    out.put_u32_le(generation.cleaning);
}

/// Formats up to 2 have segments of the first generation alone, and 3 none that were cleaned.
fn get_generation(fields: &mut Fields<'_>, format: u32) -> Option<SegmentGeneration> {
    let cut = if format > 2 { fields.u32()? } else { 0 };
    let cleaning = if format > 3 { fields.u32()? } else { 0 };
    Some(SegmentGeneration { cut, cleaning })
}

/// Formats up to 3 do not say when a segment was appended to.
fn get_time(fields: &mut Fields<'_>, format: u32) -> Option<Timestamp> {
    if format > 3 { fields.i64().map(Timestamp) } else { Some(Timestamp::NONE) }
}

fn get_closed(fields: &mut Fields<'_>, format: u32) -> Option<Record> {
    let partition = get_partition(fields)?;
    let generation = get_generation(fields, format)?;
    let segment = SegmentId { partition, base: get_offset(fields)?, generation };
    let end = SegmentEnd { next_offset: get_offset(fields)?, bytes: get_length(fields)? };
    Some(Record::Closed {
        segment,
        end,
        max_timestamp: Timestamp(fields.i64()?),
        first_timestamp: get_time(fields, format)?,
        appended: get_time(fields, format)?,
    })
}

fn put_synced(out: &mut BytesMut, synced: &Synced) {
    put_partition(out, 18, synced.partition);
    put_generation(out, synced.generation);
    out.put_i64_le(synced.position.segment.0);
    out.put_u64_le(synced.position.at);
    out.put_i64_le(synced.boundary.offset.0);
    out.put_i64_le(synced.boundary.position.segment.0);
    out.put_u64_le(synced.boundary.position.at);
    out.put_i64_le(synced.max_timestamp.0);
    out.put_i64_le(synced.first_timestamp.0);
    out.put_i64_le(synced.appended.0);
    out.put_u64_le(synced.indexed);
    put_list(out, &synced.points, put_point);
    put_list(out, &synced.epochs, |out, (epoch, offset)| {
        out.put_i32_le(epoch.0);
        out.put_i64_le(offset.0);
    });
    put_list(out, &synced.aborted, |out, one| {
        out.put_i64_le(one.producer.0);
        for offset in [one.first, one.last, one.stable] {
            out.put_i64_le(offset.0);
        }
    });
    put_string(out, &synced.producers);
}

fn get_synced(fields: &mut Fields<'_>, format: u32) -> Option<Synced> {
    Some(Synced {
        partition: get_partition(fields)?,
        generation: get_generation(fields, format)?,
        position: get_position(fields)?,
        boundary: Boundary { offset: get_offset(fields)?, position: get_position(fields)? },
        max_timestamp: Timestamp(fields.i64()?),
        first_timestamp: Timestamp(fields.i64()?),
        appended: get_time(fields, format)?,
        indexed: if format > 1 { get_length(fields)? } else { 0 },
        points: fields.list(get_point)?,
        epochs: fields.list(|f| Some((LeaderEpoch(f.i32()?), get_offset(f)?)))?,
        aborted: if format > 4 { fields.list(get_aborted)? } else { Vec::new() },
        producers: get_producers(fields, format)?,
    })
}

fn get_aborted(fields: &mut Fields<'_>) -> Option<AbortedTransaction> {
    let producer = ProducerId(fields.i64()?);
    let (first, last, stable) = (get_offset(fields)?, get_offset(fields)?, get_offset(fields)?);
    Some(AbortedTransaction { producer, first, last, stable })
}

fn get_producers(fields: &mut Fields<'_>, format: u32) -> Option<Bytes> {
    let entries = fields.string()?;
    Some(match format {
        ..=2 => producer::first_version(entries).into(),
        _ => Bytes::copy_from_slice(entries),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn records() -> Vec<Record> {
        let partition = TopicPartition { topic: TopicId([3; 16]), index: PartitionIndex(7) };
        let position = Position { segment: Offset(10), at: 4096 };
        let generation = SegmentGeneration { cut: 3, cleaning: 1 };
        vec![
            Record::Header(Header {
                start: 2,
                shard: ShardId(1),
                shards: 3,
                incarnation: Incarnation([5; 16]),
            }),
            Record::Needed(Seq(77)),
            Record::Partition {
                partition,
                version: LogVersion { start: 2, change: 1 },
                log_start: Offset(3),
                cleaned: Offset(2),
            },
            Record::Closed {
                segment: SegmentId { partition, base: Offset(0), generation },
                end: SegmentEnd { next_offset: Offset(10), bytes: 999 },
                max_timestamp: Timestamp(5),
                first_timestamp: Timestamp(2),
                appended: Timestamp(8),
            },
            Record::Synced(Synced {
                partition,
                generation,
                position,
                boundary: Boundary { offset: Offset(12), position },
                max_timestamp: Timestamp(6),
                first_timestamp: Timestamp(4),
                appended: Timestamp(9),
                indexed: 1 << 20,
                points: vec![Point::new(Offset(10), 0, Timestamp::NONE)],
                epochs: vec![(LeaderEpoch(2), Offset(10))],
                aborted: vec![AbortedTransaction {
                    producer: ProducerId(7),
                    first: Offset(10),
                    last: Offset(11),
                    stable: Offset(12),
                }],
                producers: Bytes::from_static(b"\x01entries"),
            }),
            Record::LogStart { partition, offset: Offset(4) },
            Record::Lost(partition),
            Record::Journal { slot: 3, bytes: 1 << 25 },
            Record::Durable(Seq(78)),
            Record::Rescue { file: RescueFile { partition, start: 2 }, bytes: 8192 },
            Record::Purged(partition, Offset(2)),
            Record::Committed(
                partition,
                Committed { high_watermark: Offset(11), last_stable: Offset(10) },
            ),
        ]
    }

    #[test]
    fn records_are_read_back() {
        let records = records();
        let bytes = [encode(&records[..2]), encode(&records[2..])].concat();
        assert_eq!(decode(&bytes), Ok(records));
    }

    #[test]
    fn places_that_no_log_has_are_damage() {
        let partition = TopicPartition { topic: TopicId([3; 16]), index: PartitionIndex(7) };
        let rows = [(0, 0, true), (i64::MAX, 1 << 40, true), (-1, 0, false), (0, u64::MAX, false)];
        for (offset, bytes, readable) in rows {
            let end = SegmentEnd { next_offset: Offset(offset), bytes };
            let segment = SegmentId {
                partition,
                base: Offset::ZERO,
                generation: SegmentGeneration::appended(0),
            };
            let closed = Record::Closed {
                segment,
                end,
                max_timestamp: Timestamp::NONE,
                first_timestamp: Timestamp::NONE,
                appended: Timestamp::NONE,
            };
            let manifest = encode(&[records().swap_remove(0), closed]);
            assert_eq!(decode(&manifest).is_ok(), readable, "{end:?}");
        }
    }

    /// An append that says that it is of another format.
    fn relabelled(append: &[u8], format: u32) -> Vec<u8> {
        let mut bytes = append.to_vec();
        bytes[9..13].copy_from_slice(&format.to_le_bytes());
        let checksum = crc32c::crc32c(&bytes[APPEND_HEADER..]);
        bytes[4..8].copy_from_slice(&checksum.to_le_bytes());
        bytes
    }

    /// A record as an earlier format had it, if it was another then.
    fn put_earlier(out: &mut BytesMut, format: u32, record: &Record) {
        let mut spelled = BytesMut::new();
        put_record(&mut spelled, record);
        let (kinds, entries) = match record {
            Record::Synced(synced) if format == 4 => {
                // Between the epochs and the producers are the aborted transactions.
                let behind = spelled.len() - 4 - synced.producers.len();
                out.put_u8(16);
                out.put_slice(&spelled[1..behind - 36]);
                return out.put_slice(&spelled[behind..]);
            }
            _ if format >= 4 => return out.put_slice(&spelled),
            Record::Closed { .. } => ([4, 4, 13], None),
            Record::Synced(synced) => ([5, 12, 14], Some(&synced.producers)),
            Record::Partition { .. } => {
                out.put_u8(3);
                return out.put_slice(&spelled[1..37]);
            }
            _ => return out.put_slice(&spelled),
        };
        out.put_u8(kinds[format as usize - 1]);
        // Between the partition and what follows is the generation.
        out.put_slice(&spelled[1..21]);
        out.put_slice(if format > 2 { &spelled[21..25] } else { &[] });
        let Some(entries) = entries else { return out.put_slice(&spelled[29..61]) };
        out.put_slice(&spelled[29..85]);
        let rest = if format == 1 { 101 } else { 93 };
        out.put_slice(&spelled[rest..spelled.len() - 40 - entries.len()]);
        put_string(out, if format > 2 { entries } else { &entries[1..] });
    }

    #[test]
    fn earlier_formats_are_read() {
        for format in [1, 2, 3, 4, 5] {
            let mut old = Append::default();
            let mut expected = records();
            expected.retain(|record| !matches!(record, Record::Committed(..) | Record::Purged(..)));
            expected.iter().for_each(|record| put_earlier(&mut old.0, format, record));
            let known = |generation: SegmentGeneration| {
                SegmentGeneration::appended(if format > 2 { generation.cut } else { 0 })
            };
            for record in &mut expected {
                if let Record::Synced(synced) = record
                    && format < 5
                {
                    synced.aborted.clear();
                }
                match record {
                    _ if format >= 4 => {}
                    Record::Partition { cleaned, .. } => *cleaned = Offset::ZERO,
                    Record::Closed { segment, first_timestamp, appended, .. } => {
                        segment.generation = known(segment.generation);
                        (*first_timestamp, *appended) = (Timestamp::NONE, Timestamp::NONE);
                    }
                    Record::Synced(synced) => {
                        synced.generation = known(synced.generation);
                        synced.appended = Timestamp::NONE;
                        synced.indexed = if format == 1 { 0 } else { synced.indexed };
                    }
                    _ => {}
                }
            }
            let old = relabelled(&old.finish(), format);
            assert_eq!(decode(&old), Ok(expected), "format {format}");
        }
    }

    #[test]
    fn an_append_names_the_latest_format_that_its_records_need() {
        let [purged, tiered] =
            [Record::Purged, Record::Tiered].map(|kind| kind(TopicPartition::METADATA, Offset(3)));
        for (records, mark) in [
            (vec![Record::Needed(Seq(1))], &[][..]),
            (vec![purged.clone()], FORMAT_7_MARK),
            (vec![purged.clone(), tiered.clone()], FORMAT_8_MARK),
            (vec![tiered, purged], FORMAT_8_MARK),
        ] {
            let mut append = Append::default();
            records.chunks(1).for_each(|record| append.extend(record));
            let body = append.finish().slice(APPEND_HEADER..);
            assert_eq!((split_mark(&body).0, decode_body(&body)), (mark, Some(records)));
        }
    }

    #[test]
    fn a_later_format_is_told_from_damage() {
        let mut later = encode(&records()[..1]).to_vec();
        later[9..13].copy_from_slice(&(FORMAT + 1).to_le_bytes());
        assert_eq!(decode(&later), Err(Broken::NoHeader), "its checksum is wrong");
        let newer = |what, version| Err(Broken::Newer(Newer { what, version }));
        assert_eq!(decode(&relabelled(&later, FORMAT + 1)), newer("records", FORMAT + 1));
        assert_eq!(decode(&relabelled(&later, 0)), Err(Broken::Damaged { at: 0 }));
        let mut records = records();
        let Some(Record::Synced(synced)) = records.get_mut(4) else { unreachable!("the fifth") };
        synced.producers = Bytes::from_static(b"\x04other entries");
        assert_eq!(decode(&encode(&records)), newer("producers' entries", 4));
    }

    #[test]
    fn a_torn_last_append_is_left_out_and_other_damage_is_refused() {
        let records = records();
        let first = encode(&records[..2]);
        let bytes = [first.clone(), encode(&records[2..])].concat();
        for cut in first.len()..bytes.len() {
            assert_eq!(decode(&bytes[..cut]).as_deref(), Ok(&records[..2]), "cut at {cut}");
        }
        for at in 8..first.len() {
            let mut broken = bytes.clone();
            broken[at] ^= 1;
            assert_eq!(decode(&broken), Err(Broken::Damaged { at: 0 }), "byte {at}");
        }
        assert_eq!(decode(&[]), Err(Broken::NoHeader));
        assert_eq!(decode(&encode(&records[1..])), Err(Broken::NoHeader));
    }
}
