//! Batches whose every record says which batch it is.

use bytes::Bytes;
use corelog_core::id::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Timestamp, TopicPartition};
use corelog_core::record::batch::stamp;
use corelog_core::record::{BatchBuilder, BatchHeader, Codec, NewRecord, Sequence};

use super::Workload;
use crate::sim::model::{Model, UID, Uid};
use crate::sim::rng::{Rng, mix};

/// Bytes of a batch that are not values.
const OVERHEAD: u64 = 90;

/// What a seed's batches look like.
#[derive(Clone, Debug)]
pub struct Sizes {
    /// Bytes of the largest batch that must be taken.
    largest: u64,
    /// Most batches are smaller than this.
    usual: u64,
    /// How far timestamps are from the time of day, in milliseconds.
    spread: u64,
}

impl Sizes {
    pub(super) fn draw(largest: u64, rng: &mut Rng) -> Sizes {
        let usual = if rng.one_in(2) { largest } else { rng.spread(200..=largest) };
        Sizes { largest, usual, spread: rng.pick(&[1, 1000, 100_000]) }
    }

    /// A timestamp near the time of day; seldom none.
    pub fn time(&self, wall: Timestamp, rng: &mut Rng) -> Timestamp {
        if rng.one_in(100) {
            return Timestamp::NONE;
        }
        Timestamp(wall.0 - rng.below(self.spread) as i64 + rng.below(self.spread) as i64 / 8)
    }

    fn bytes(&self, rng: &mut Rng) -> u64 {
        match rng.below(40) {
            0 => rng.spread(100..=self.largest),
            1 => self.largest,
            _ => rng.spread(100..=self.usual),
        }
    }
}

/// Bytes of a record of a compacted topic that are not its value.
const KEYED: u64 = 40;

/// Who sends a batch, and which of its batches it is.
pub(super) type Numbered = (ProducerId, ProducerEpoch, Sequence);

impl Workload {
    /// A batch of no producer, to be sent by the world.
    pub fn plain_batch(
        &mut self,
        model: &mut Model,
        partition: TopicPartition,
        wall: Timestamp,
    ) -> Uid {
        self.batch(model, partition, wall, None)
    }

    /// Makes a batch.
    pub(super) fn batch(
        &mut self,
        model: &mut Model,
        partition: TopicPartition,
        wall: Timestamp,
        producer: Option<Numbered>,
    ) -> Uid {
        self.uids += 1;
        let uid = self.uids;
        let bytes = self.sizes.bytes(&mut self.rng);
        let records = self.rng.within(1..=6).min(bytes / 64).max(1);
        let codec = if self.rng.one_in(16) { Codec::Lz4 } else { Codec::None };
        let mut builder = BatchBuilder::new(codec);
        if let Some((id, epoch, first)) = producer {
            builder = builder.producer(id, epoch, first);
        }
        if model.compacted(partition).is_some() {
            return self.keyed_batch(model, partition, wall, builder, (records, bytes));
        }
        let len = bytes.saturating_sub(OVERHEAD + 20 * (records - 1)) / records;
        let mut times = Vec::new();
        for record in 0..records {
            let timestamp = self.sizes.time(wall, &mut self.rng);
            let value = value(uid, record, len as usize);
            builder.append(NewRecord { timestamp, key: None, value: Some(&value), headers: &[] });
            times.push(timestamp.0);
        }
        let mut batch = builder.build().expect("far below the limits of the format");
        let after = Offset(self.copies.get(&partition).map_or(0, |(next, _)| *next));
        if model.is_copied(partition) {
            batch = self.place(model, partition, &batch).into();
        }
        model.make(uid, partition, Bytes::clone(&batch), times);
        model.batches.entry(uid).and_modify(|batch| batch.after = after);
        uid
    }

    /// Fills a batch for a compacted topic: few keys, and some of them deleted.
    fn keyed_batch(
        &mut self,
        model: &mut Model,
        partition: TopicPartition,
        wall: Timestamp,
        mut builder: BatchBuilder,
        (records, bytes): (u64, u64),
    ) -> Uid {
        let (uid, mut times) = (self.uids, Vec::new());
        let most = bytes.saturating_sub(OVERHEAD + KEYED * records) / records;
        for record in 0..records {
            let timestamp = self.sizes.time(wall, &mut self.rng);
            let key = [self.rng.below(20) as u8];
            let len = self.rng.spread(1..=most.max(1)) as usize;
            let value = (!self.rng.one_in(4)).then(|| value(uid, record, len));
            let headers: &[_] = &[(UID, Some(&uid.to_be_bytes()[..]))];
            let (key, value) = (Some(&key[..]), value.as_deref());
            builder.append(NewRecord { timestamp, key, value, headers });
            times.push(timestamp.0);
        }
        let batch = builder.build().expect("far below the limits of the format");
        model.make(uid, partition, batch, times);
        uid
    }

    /// Gives a batch of a copy its offset, behind all that were made, and its epoch, which is no
    /// later than this broker's.
    fn place(&mut self, model: &Model, partition: TopicPartition, batch: &[u8]) -> Vec<u8> {
        let gap = self.rng.pick(&[0, 0, 0, 1, 7, 1000]);
        let latest = model.epoch(partition);
        let (next, epoch) = self.copies.entry(partition).or_default();
        let base = *next + gap;
        if gap > 0 {
            *epoch = (*epoch + 1).min(latest);
        }
        let mut batch = batch.to_vec();
        stamp(&mut batch, Offset(base), LeaderEpoch(*epoch));
        let header = BatchHeader::parse(&batch).expect("a batch that was just built");
        *next = header.next_offset().0;
        batch
    }
}

/// Bytes that no other record has.
fn value(uid: Uid, record: u64, len: usize) -> Vec<u8> {
    let mut value = uid.to_be_bytes().to_vec();
    let mut bits = mix(uid ^ (record << 48));
    while value.len() < len {
        bits = mix(bits);
        value.extend_from_slice(&bits.to_be_bytes());
    }
    value.truncate(len.max(8));
    value
}
