//! A source partition as a copier sends it: without gaps, and with mirrored producer ids.

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;
use corelog_core::id::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Timestamp};
use corelog_core::record::batch::stamp;
use corelog_core::record::retain::{put_empty, retain};
use corelog_core::record::{
    BatchBuilder, BatchHeader, Codec, Marker, NewRecord, Record, Sequence, TransactionEnd,
};

use crate::sim::rng::Rng;

const BATCHES: i64 = 400;

/// The source's timestamps and delete horizons are decades old.
pub(super) fn is_copied(header: &BatchHeader) -> bool {
    header.max_timestamp.0 <= BATCHES
}

/// The whole log, by base offset.
pub(super) struct Source(BTreeMap<Offset, (BatchHeader, Bytes)>);

impl Source {
    /// Producer 0 is idempotent, and 1 to 3 write transactions. Epochs also fall, as in a chain of
    /// mirrors.
    pub(super) fn draw(rng: &mut Rng) -> Source {
        let (mut batches, mut end, mut sequences) = (BTreeMap::new(), Offset::ZERO, [0; 4]);
        let mut epochs = [ProducerEpoch(0); 4];
        for time in (1..=BATCHES).map(Timestamp) {
            let who = rng.below(4) as usize;
            let (id, builder) = (ProducerId(who as i64).mirrored(), BatchBuilder::new(Codec::None));
            let mut batch = match rng.below(10) {
                0 => filler(time, rng),
                1 => records(BatchBuilder::new(Codec::Lz4), time, rng),
                2..5 if who > 0 => {
                    let end = rng.pick(&[TransactionEnd::Aborted, TransactionEnd::Committed]);
                    epochs[who] = ProducerEpoch(rng.pick(&[0, 7, i16::MAX]));
                    Marker { end, coordinator_epoch: 99 }.batch(id, epochs[who], time).1.to_vec()
                }
                _ => {
                    let builder = builder.producer(id, epochs[who], Sequence(sequences[who]));
                    sequences[who] += 3;
                    records(if who > 0 { builder.transactional() } else { builder }, time, rng)
                }
            };
            if rng.one_in(6) {
                batch = compacted(&batch, rng);
            }
            stamp(&mut batch, end, LeaderEpoch(1_000));
            let header = header_of(&batch);
            batches.insert(end, (header, batch.into()));
            end = header.next_offset();
        }
        Source(batches)
    }

    pub(super) fn header_at(&self, base: Offset) -> Option<BatchHeader> {
        self.0.get(&base).map(|(header, _)| *header)
    }

    pub(super) fn bases(&self, within: Range<Offset>) -> impl Iterator<Item = Offset> {
        self.0.range(within).map(|(base, _)| *base)
    }

    /// At most so many batches from this base offset on.
    pub(super) fn read(&self, base: Offset, count: usize) -> Option<Vec<u8>> {
        let batches = self.0.range(base..).take(count).map(|(_, (_, batch))| &batch[..]);
        self.0.contains_key(&base).then(|| Vec::from_iter(batches).concat())
    }

    /// The committed batches of the prefix below `end`, if `commits` then end their transactions.
    pub(super) fn committed(
        &self,
        end: Offset,
        commits: impl Iterator<Item = ProducerId>,
    ) -> Vec<&Bytes> {
        let (mut committed, mut open) = (Vec::new(), BTreeMap::<_, Vec<_>>::new());
        for (_, (header, batch)) in self.0.range(..end) {
            if let Some(marker) = Marker::of(header, batch) {
                let ended = open.remove(&header.producer_id).unwrap_or_default();
                if marker.end == TransactionEnd::Committed {
                    committed.extend(ended);
                }
            } else if header.is_transactional() {
                open.entry(header.producer_id).or_default().push(batch);
            } else {
                committed.push(batch);
            }
        }
        committed.extend(commits.filter_map(|producer| open.remove(&producer)).flatten());
        committed
    }

    /// Whether the transaction that a producer has open at `offset` commits.
    pub(super) fn commits(&self, producer: ProducerId, offset: Offset) -> bool {
        let mut own = self.0.range(offset..).filter(|(_, one)| one.0.producer_id == producer);
        let marker = own.find_map(|(_, (header, batch))| Marker::of(header, batch));
        marker.is_some_and(|marker| marker.end == TransactionEnd::Committed)
    }

    /// The end of a producer's last batch below `end`.
    pub(super) fn end_of(&self, producer: ProducerId, end: Offset) -> Option<Offset> {
        let mut headers = self.0.range(..end).map(|(_, (header, _))| header);
        headers.rfind(|header| header.producer_id == producer).map(BatchHeader::next_offset)
    }
}

pub(super) fn header_of(batch: &[u8]) -> BatchHeader {
    BatchHeader::parse(batch).expect("a batch")
}

fn records(mut builder: BatchBuilder, timestamp: Timestamp, rng: &mut Rng) -> Vec<u8> {
    let len = if rng.one_in(40) { 2_000 } else { rng.spread(8..=200) as usize };
    for _ in 0..3 {
        let (key, value) = ([rng.below(30) as u8], rng.bits().to_be_bytes().repeat(len / 8));
        let value = (!rng.one_in(8)).then_some(&value[..]);
        builder.append(NewRecord { timestamp, key: Some(&key), value, headers: &[] });
    }
    builder.build().expect("a small batch").to_vec()
}

fn filler(time: Timestamp, rng: &mut Rng) -> Vec<u8> {
    let header = header_of(&records(BatchBuilder::new(Codec::None), time, rng));
    let (last_offset_delta, mut batch) = (rng.pick(&[0, 5, 5, 1_000, i32::MAX]), Vec::new());
    put_empty(&BatchHeader { last_offset_delta, ..header }, &mut batch);
    batch
}

/// The batch without some or all of its records, and with a delete horizon that has passed.
fn compacted(batch: &[u8], rng: &mut Rng) -> Vec<u8> {
    let (header, mut rest) = (header_of(batch), Vec::new());
    let keep = |_: &Record<'_>| header.is_control() || rng.one_in(2);
    retain(&header, batch, Timestamp(BATCHES), keep, &mut rest).expect("valid records");
    if rest.is_empty() {
        put_empty(&header, &mut rest);
    }
    rest
}
