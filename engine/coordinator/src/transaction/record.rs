//! The records of `__transaction_state`: the last one of a transactional id says all that is known
//! of it, and one without a value that there is no such id. Facts: Kafka's
//! `transaction-coordinator/src/main/resources/common/message`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};

use crate::big_endian::{DecodeError, Fault, Reader, put_fixed_string, put_list, put_string};
use crate::big_endian::{put_tagged, put_varint};
use crate::group::record::Stored;
use crate::id::{ProducerEpoch, ProducerId, Timestamp};
use crate::record::TransactionEnd;
use crate::transaction::request::PartitionName;
use crate::transaction::state::{NO_EPOCH, NO_PRODUCER, Stage, Transaction, TransactionalId};

const KEY: i16 = 0;
/// Versions 0 and 1 are read.
const VERSION: i16 = 1;

const TAG_PREVIOUS: u32 = 0;
const TAG_NEXT: u32 = 1;
const TAG_CLIENT: u32 = 2;
/// Kafka's `TransactionVersion` from which on epochs rise with each end.
const RAISES_EPOCH: i16 = 2;

/// One record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// Whose.
    pub id: TransactionalId,
    /// What is known of it; `None` if it is gone.
    pub transaction: Option<Transaction>,
}

impl Record {
    /// The bytes that Kafka would store.
    #[must_use]
    pub fn encode(&self) -> Stored {
        let mut key = BytesMut::new();
        key.put_i16(KEY);
        put_fixed_string(&mut key, &self.id.0);
        Stored { key: key.freeze(), value: self.transaction.as_ref().map(encode) }
    }

    /// The record with this key and value; `None` if it is of a type that is not known, which is
    /// passed over as Kafka does.
    ///
    /// # Errors
    /// The bytes are none of the known type.
    pub fn decode(key: &[u8], value: Option<&[u8]>) -> Result<Option<Record>, DecodeError> {
        let mut key = Reader::new(key);
        if key.i16()? != KEY {
            return Ok(None);
        }
        let id = TransactionalId(key.fixed_string()?.into());
        Ok(Some(Record { id, transaction: value.map(decode).transpose()? }))
    }
}

fn encode(transaction: &Transaction) -> Bytes {
    let mut out = BytesMut::new();
    out.put_i16(VERSION);
    out.put_i64(transaction.producer.0);
    out.put_i16(transaction.epoch.0);
    out.put_i32(transaction.timeout_ms);
    out.put_i8(status(transaction.stage));
    if transaction.stage == Stage::Empty {
        put_varint(&mut out, 0);
    } else {
        let mut topics: BTreeMap<&Arc<str>, Vec<i32>> = BTreeMap::new();
        for (topic, partition) in &transaction.partitions {
            topics.entry(topic).or_default().push(*partition);
        }
        let topics: Vec<_> = topics.into_iter().collect();
        put_list(&mut out, &topics, |out, (topic, partitions)| {
            put_string(out, topic);
            put_list(out, partitions, |out, partition| out.put_i32(*partition));
            put_tagged(out, &[]);
        });
    }
    out.put_i64(transaction.updated.0);
    out.put_i64(transaction.started.0);
    let producer = |tag, id: ProducerId| {
        (id != NO_PRODUCER).then(|| (tag, BytesMut::from(&id.0.to_be_bytes()[..])))
    };
    let client = || (TAG_CLIENT, BytesMut::from(&RAISES_EPOCH.to_be_bytes()[..]));
    let tagged = [
        producer(TAG_PREVIOUS, transaction.previous_producer),
        producer(TAG_NEXT, transaction.next_producer),
        transaction.raises_epoch.then(client),
    ];
    put_tagged(&mut out, &tagged.into_iter().flatten().collect::<Vec<_>>());
    out.freeze()
}

fn decode(value: &[u8]) -> Result<Transaction, DecodeError> {
    let mut value = Reader::new(value);
    let version = value.i16()?;
    if !(0..=VERSION).contains(&version) {
        let known = |number: i16| u16::try_from(number).unwrap_or(u16::MAX);
        return value.fault(Fault::RecordVersion { key: known(KEY), version: known(version) });
    }
    let (producer, epoch) = (ProducerId(value.i64()?), ProducerEpoch(value.i16()?));
    let (timeout_ms, status) = (value.i32()?, value.i8()?);
    let Some(stage) = stage(status) else {
        return value.fault(Fault::HeaderNumber(u32::from(status.unsigned_abs())));
    };
    let topics = match version {
        0 => value
            .nullable_fixed_list(|one| Ok((one.fixed_string()?, one.fixed_list(Reader::i32)?)))?,
        _ => value.nullable_list(|one| {
            let topic = (one.string()?, one.list(Reader::i32)?);
            one.no_tagged()?;
            Ok(topic)
        })?,
    };
    let (updated, started) = (Timestamp(value.i64()?), Timestamp(value.i64()?));
    let mut transaction = Transaction {
        previous_producer: NO_PRODUCER,
        last_epoch: NO_EPOCH,
        stage,
        partitions: names(topics.unwrap_or_default()),
        started,
        updated,
        epoch,
        ..Transaction::new(producer, timeout_ms, updated)
    };
    if version > 0 {
        value.tagged(|tag, field| {
            match tag {
                TAG_PREVIOUS => transaction.previous_producer = ProducerId(field.i64()?),
                TAG_NEXT => transaction.next_producer = ProducerId(field.i64()?),
                TAG_CLIENT => transaction.raises_epoch = field.i16()? >= RAISES_EPOCH,
                _ => _ = field.rest(),
            }
            Ok(())
        })?;
    }
    Ok(transaction)
}

fn names(topics: Vec<(&str, Vec<i32>)>) -> BTreeSet<PartitionName> {
    let all = topics.into_iter().flat_map(|(topic, partitions)| {
        let topic: Arc<str> = topic.into();
        partitions.into_iter().map(move |partition| (topic.clone(), partition))
    });
    all.collect()
}

fn status(stage: Stage) -> i8 {
    match stage {
        Stage::Empty => 0,
        Stage::Ongoing => 1,
        Stage::Ending(TransactionEnd::Committed) => 2,
        Stage::Ending(TransactionEnd::Aborted) => 3,
        Stage::Ended(TransactionEnd::Committed) => 4,
        Stage::Ended(TransactionEnd::Aborted) => 5,
    }
}

fn stage(status: i8) -> Option<Stage> {
    Some(match status {
        0 => Stage::Empty,
        1 => Stage::Ongoing,
        2 => Stage::Ending(TransactionEnd::Committed),
        3 => Stage::Ending(TransactionEnd::Aborted),
        4 => Stage::Ended(TransactionEnd::Committed),
        5 => Stage::Ended(TransactionEnd::Aborted),
        _ => return None,
    })
}
