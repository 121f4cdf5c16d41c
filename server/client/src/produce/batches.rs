//! Collects records into one batch for each partition.

use std::collections::BTreeMap;

use bytes::Bytes;
use corelog_base::id::{ProducerEpoch, ProducerId};
use corelog_base::record::builder::BatchTooLarge;
use corelog_base::record::{BatchBuilder, BatchHeader, Codec, NewRecord, Sequence};

/// Bytes of a batch, before compression: half of what brokers take by default.
const BATCH_BYTES: usize = 512 << 10;
/// The same in a transaction, whose producer splits a batch that is too large: a little less than
/// brokers take by default, because compression may add some.
const TRANSACTIONAL_BATCH_BYTES: usize = 1_000_000;
/// Bytes of all batches together, well below the largest request.
const ALL_BYTES: usize = 8 << 20;
/// An upper bound for the size of a record without its key and value.
pub(crate) const RECORD_OVERHEAD: usize = 32;
/// The same for a header.
const HEADER_OVERHEAD: usize = 10;

/// Bytes of a record's key, value and headers.
pub fn record_len(record: &NewRecord<'_>) -> usize {
    let len = |bytes: Option<&[u8]>| bytes.map_or(0, <[u8]>::len);
    let headers =
        record.headers.iter().map(|(name, value)| HEADER_OVERHEAD + name.len() + len(*value));
    len(record.key) + len(record.value) + headers.sum::<usize>()
}

/// The open batches of one producer in one topic.
#[derive(Debug)]
pub struct Batches {
    codec: Codec,
    builders: BTreeMap<i32, BatchBuilder>,
    bytes: usize,
    /// `None` unless the batches are idempotent.
    producer: Option<(ProducerId, ProducerEpoch)>,
    is_transactional: bool,
    /// The next sequence of each partition.
    sequences: BTreeMap<i32, Sequence>,
}

/// Ready to be sent.
#[derive(Clone, Debug)]
pub struct Batch {
    /// Where it goes.
    pub partition: i32,
    /// How many records it has.
    pub records: usize,
    /// The whole batch.
    pub bytes: Bytes,
}

impl Batch {
    /// Whether a broker recognises the batch if it is sent twice.
    #[must_use]
    pub fn is_idempotent(&self) -> bool {
        BatchHeader::parse(&self.bytes).is_ok_and(|header| header.producer().is_some())
    }
}

impl Batches {
    /// Batches are idempotent if they have a `producer`.
    pub fn new(codec: Codec, producer: Option<(ProducerId, ProducerEpoch)>) -> Batches {
        let (builders, sequences) = (BTreeMap::new(), BTreeMap::new());
        Batches { codec, builders, bytes: 0, producer, is_transactional: false, sequences }
    }

    /// For the transaction that has this epoch.
    pub(crate) fn transactional(producer: (ProducerId, ProducerEpoch)) -> Batches {
        Batches { is_transactional: true, ..Batches::new(Codec::None, Some(producer)) }
    }

    /// Changes the codec of the batches that are begun from now on.
    pub(crate) fn set_codec(&mut self, codec: Codec) {
        self.codec = codec;
    }

    /// Whether a record of `len` bytes can be added before what there is is sent. A record that is
    /// larger than a batch is one by itself.
    pub fn has_room(&self, partition: i32, len: usize) -> bool {
        let len = len + RECORD_OVERHEAD;
        let batch = self.builders.get(&partition).map_or(0, BatchBuilder::uncompressed_len);
        let most = if self.is_transactional { TRANSACTIONAL_BATCH_BYTES } else { BATCH_BYTES };
        (batch == 0 || batch + len <= most) && (self.bytes == 0 || self.bytes + len <= ALL_BYTES)
    }

    /// Appends a record to its partition's batch.
    pub fn add(&mut self, partition: i32, record: NewRecord<'_>) {
        let codec = self.codec;
        let builder = self.builders.entry(partition).or_insert_with(|| BatchBuilder::new(codec));
        let before = builder.uncompressed_len();
        builder.append(record);
        self.bytes += builder.uncompressed_len() - before;
    }

    /// All batches; none are left.
    pub fn take(&mut self) -> Result<Vec<Batch>, BatchTooLarge> {
        self.bytes = 0;
        let built =
            std::mem::take(&mut self.builders).into_iter().map(|(partition, mut builder)| {
                let records = builder.count();
                if let Some((id, epoch)) = self.producer {
                    let next = self.sequences.entry(partition).or_insert(Sequence(0));
                    builder = builder.producer(id, epoch, *next);
                    *next = next.plus(i32::try_from(records).map_err(|_| BatchTooLarge)?);
                }
                if self.is_transactional {
                    builder = builder.transactional();
                }
                Ok(Batch { partition, records, bytes: builder.build()? })
            });
        built.collect()
    }

    /// The last batch of its partition was certainly not written: the next one gets its sequence.
    pub fn rewind(&mut self, batch: &Batch) {
        let fields = BatchHeader::parse(&batch.bytes).ok().and_then(|header| header.producer());
        match fields.filter(|fields| Some((fields.id, fields.epoch)) == self.producer) {
            // Partitions that do not exist leave no entry.
            Some(fields) if fields.first == Sequence(0) => self.sequences.remove(&batch.partition),
            Some(fields) => self.sequences.insert(batch.partition, fields.first),
            None => None,
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn add(batches: &mut Batches, partition: i32, len: usize) {
        let value = vec![b'x'; len];
        batches.add(partition, NewRecord { value: Some(&value), ..Default::default() });
    }

    #[test]
    fn a_batch_is_full_before_it_is_too_large() {
        let mut batches = Batches::new(Codec::None, None);
        assert!(batches.has_room(0, 2 * BATCH_BYTES), "alone it may be larger");
        while batches.has_room(0, 1000) {
            add(&mut batches, 0, 1000);
        }
        assert!(batches.has_room(1, 1000), "other partitions have room");
        add(&mut batches, 1, 10);
        let taken = batches.take().expect("small enough");
        assert_eq!(taken.iter().map(|batch| batch.partition).collect::<Vec<_>>(), [0, 1]);
        assert!((500..530).contains(&taken[0].records), "{}", taken[0].records);
        assert!(taken[0].bytes.len() <= BATCH_BYTES);
        assert!(batches.take().expect("nothing").is_empty());
    }

    #[test]
    fn each_partition_has_its_own_sequence() {
        let mut batches = Batches::new(Codec::None, Some((ProducerId(7), ProducerEpoch(0))));
        for (partitions, expected) in [(&[0, 0, 1][..], &[0, 0][..]), (&[0, 1, 2], &[2, 1, 0])] {
            partitions.iter().for_each(|partition| add(&mut batches, *partition, 1));
            let header = |batch: &Batch| BatchHeader::parse(&batch.bytes).expect("a header");
            let headers: Vec<_> = batches.take().expect("small").iter().map(header).collect();
            assert!(headers.iter().all(|header| header.producer_id == ProducerId(7)));
            assert_eq!(Vec::from_iter(headers.iter().map(|one| one.base_sequence.0)), expected);
        }
    }

    #[test]
    fn all_batches_together_are_limited_too() {
        let mut batches = Batches::new(Codec::None, None);
        let mut partition = 0;
        while batches.has_room(partition, BATCH_BYTES / 2) {
            add(&mut batches, partition, BATCH_BYTES / 2);
            partition += 1;
        }
        assert_eq!(partition as usize, 2 * ALL_BYTES / BATCH_BYTES - 1);
    }
}
