//! The records of `__share_group_state`: Kafka's ShareSnapshot and ShareUpdate, version 0.

use bytes::{BufMut, Bytes, BytesMut};

use crate::big_endian::{DecodeError, Fault, Reader, put_fixed_string, put_list, put_tagged};
use crate::id::{LeaderEpoch, Offset, PartitionIndex, Timestamp, TopicId, TopicPartition};
use crate::share::key::ShareKey;
use crate::share::state::request::{DeliveryState, StateBatch};

const SNAPSHOT: i16 = 0;
const UPDATE: i16 = 1;
const VERSION: i16 = 0;
/// The tag of DeliveryCompleteCount, which is left out if it is -1.
const COUNT_TAG: u32 = 0;
/// Corelog's own tag of [`Progress::log_epoch`], which is left out if that is unknown.
const LOG_EPOCH_TAG: u32 = 10_000;

/// One record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Record {
    /// The whole state of a share-partition; `None` deletes the state.
    Snapshot(ShareKey, Option<Snapshot>),
    /// A change since the last snapshot.
    Update(ShareKey, Progress),
}

/// The value of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Snapshot {
    /// The epoch of the last Initialize.
    pub state_epoch: i32,
    /// When a request last caused a snapshot.
    pub created: Timestamp,
    /// When this snapshot was made; later than `created` for a cold one.
    pub written: Timestamp,
    /// The rest.
    pub progress: Progress,
}

/// The value of an update, and the same fields of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Progress {
    /// Counts the share-partition's snapshots.
    pub snapshot_epoch: i32,
    /// The epoch of the last Read; -1 before the first.
    pub leader_epoch: LeaderEpoch,
    /// The leader epoch of the log that the offsets refer to, if that is known.
    pub log_epoch: Option<LeaderEpoch>,
    /// The start offset, or -1.
    pub start: Offset,
    /// The finished records at or above `start`, or -1.
    pub delivery_complete_count: i32,
    /// The delivery states.
    pub batches: Vec<StateBatch>,
}

impl Record {
    /// The share-partition.
    #[must_use]
    pub fn key(&self) -> &ShareKey {
        let (Record::Snapshot(key, _) | Record::Update(key, _)) = self;
        key
    }

    /// The key and the value that Kafka would store.
    #[must_use]
    pub fn encode(&self) -> (Bytes, Option<Bytes>) {
        let (kind, value) = match self {
            Record::Snapshot(_, snapshot) => {
                (SNAPSHOT, snapshot.as_ref().map(|one| encode_value(&one.progress, Some(one))))
            }
            Record::Update(_, progress) => (UPDATE, Some(encode_value(progress, None))),
        };
        let ShareKey { group, partition } = self.key();
        let mut key = BytesMut::with_capacity(24 + group.len());
        key.put_i16(kind);
        put_fixed_string(&mut key, group);
        key.put_slice(&partition.topic.0);
        key.put_u32(partition.index.0);
        (key.freeze(), value)
    }

    /// Reads a record; `None` for a type that a later Kafka has added.
    pub fn decode(key: &[u8], value: Option<&[u8]>) -> Result<Option<Record>, DecodeError> {
        let mut reader = Reader::new(key);
        let kind = reader.i16()?;
        if kind != SNAPSHOT && kind != UPDATE {
            return Ok(None);
        }
        let (group, topic) = (reader.fixed_string()?.into(), TopicId(reader.array()?));
        let index = reader.i32()?;
        let index = u32::try_from(index).or_else(|_| reader.fault(Fault::Partition(index)))?;
        let partition = TopicPartition { topic, index: PartitionIndex(index) };
        let key = ShareKey { group, partition };
        let value = value.map(|value| decode_value(kind, value)).transpose()?;
        Ok(match kind {
            SNAPSHOT => Some(Record::Snapshot(key, value)),
            _ => value.map(|value| Record::Update(key, value.progress)),
        })
    }
}

fn encode_value(progress: &Progress, snapshot: Option<&Snapshot>) -> Bytes {
    let mut out = BytesMut::with_capacity(56 + 20 * progress.batches.len());
    out.put_i16(VERSION);
    out.put_i32(progress.snapshot_epoch);
    if let Some(snapshot) = snapshot {
        out.put_i32(snapshot.state_epoch);
    }
    out.put_i32(progress.leader_epoch.0);
    out.put_i64(progress.start.0);
    if let Some(snapshot) = snapshot {
        out.put_i64(snapshot.created.0);
        out.put_i64(snapshot.written.0);
    }
    put_list(&mut out, &progress.batches, |out, batch| {
        out.put_i64(batch.first.0);
        out.put_i64(batch.last.0);
        out.put_i8(batch.state as i8);
        out.put_i16(batch.delivery_count);
        put_tagged(out, &[]);
    });
    let fields = [
        (COUNT_TAG, progress.delivery_complete_count),
        (LOG_EPOCH_TAG, progress.log_epoch.map_or(-1, |epoch| epoch.0)),
    ];
    let fields = fields.into_iter().filter(|(_, value)| *value != -1);
    let fields = fields.map(|(tag, value)| (tag, BytesMut::from(&value.to_be_bytes()[..])));
    put_tagged(&mut out, &Vec::from_iter(fields));
    out.freeze()
}

/// Reads either kind of value. The fields that an update lacks are -1.
fn decode_value(kind: i16, value: &[u8]) -> Result<Snapshot, DecodeError> {
    let (mut reader, is_snapshot) = (Reader::new(value), kind == SNAPSHOT);
    let version = reader.i16()?;
    if version != VERSION {
        let (key, version) = (kind.cast_unsigned(), version.cast_unsigned());
        return reader.fault(Fault::RecordVersion { key, version });
    }
    let snapshot_epoch = reader.i32()?;
    let state_epoch = if is_snapshot { reader.i32()? } else { -1 };
    let (leader_epoch, start) = (LeaderEpoch(reader.i32()?), Offset(reader.i64()?));
    let (created, written) = match is_snapshot {
        true => (Timestamp(reader.i64()?), Timestamp(reader.i64()?)),
        false => (Timestamp::NONE, Timestamp::NONE),
    };
    let batches = reader.list(|reader| {
        let (first, last) = (Offset(reader.i64()?), Offset(reader.i64()?));
        // Kafka stores any number. The records of an unknown state are delivered, not skipped.
        let state = DeliveryState::of(reader.i8()?).unwrap_or(DeliveryState::Available);
        let delivery_count = reader.i16()?;
        reader.no_tagged()?;
        Ok(StateBatch { first, last, state, delivery_count })
    })?;
    let (mut delivery_complete_count, mut log_epoch) = (-1, None);
    reader.tagged(|tag, field| {
        if tag == COUNT_TAG {
            delivery_complete_count = field.i32()?;
        } else if tag == LOG_EPOCH_TAG {
            log_epoch = Some(LeaderEpoch(field.i32()?));
        }
        field.rest();
        Ok(())
    })?;
    let progress = Progress {
        snapshot_epoch,
        leader_epoch,
        log_epoch,
        start,
        delivery_complete_count,
        batches,
    };
    Ok(Snapshot { state_epoch, created, written, progress })
}
