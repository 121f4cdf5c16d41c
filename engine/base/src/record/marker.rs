//! Markers: control batches of one record, by which a partition's log says how a transaction of a
//! producer has ended (Kafka's `EndTransactionMarker`). Only brokers write them.
//!
//! ```text
//! key      version i16 = 0 | type i16: 0 aborted, 1 committed
//! value    version i16 = 0 | coordinator epoch i32
//! ```

use bytes::Bytes;

use super::batch::BatchHeader;
use super::builder::{BatchBuilder, NewRecord};
use super::compress::Codec;
use super::records::Records;
use super::sequence::Sequence;
use crate::id::{ProducerEpoch, ProducerId, Timestamp};

const VERSION: i16 = 0;
const ABORTED: i16 = 0;
const COMMITTED: i16 = 1;

/// Bytes to which a marker may expand: more than any has.
const MOST_BYTES: u64 = 1 << 10;

/// How a transaction has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TransactionEnd {
    /// Its records do not count.
    Aborted,
    /// They do.
    Committed,
}

/// What a marker says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Marker {
    /// How the transaction has ended.
    pub end: TransactionEnd,
    /// The leader epoch of the partition whose coordinator has decided that.
    pub coordinator_epoch: i32,
}

impl Marker {
    /// The marker that a batch is; `None` for one of records, and for a marker whose record
    /// compaction has removed.
    #[must_use]
    pub fn of(header: &BatchHeader, batch: &[u8]) -> Option<Marker> {
        if !header.is_control() {
            return None;
        }
        let records = Records::open(header, batch, MOST_BYTES).ok()?;
        let record = records.iter().next()?.ok()?;
        let (key, value) = (record.key?, record.value.unwrap_or_default());
        let kind = key.get(2..4).and_then(|kind| kind.try_into().ok()).map(i16::from_be_bytes)?;
        let end = match kind {
            ABORTED => TransactionEnd::Aborted,
            COMMITTED => TransactionEnd::Committed,
            _ => return None,
        };
        let epoch = value.get(2..6).and_then(|epoch| epoch.try_into().ok());
        Some(Marker { end, coordinator_epoch: epoch.map_or(-1, i32::from_be_bytes) })
    }

    /// The batch that ends a producer's transaction in this epoch.
    ///
    /// # Panics
    /// Never: a marker has a few bytes.
    #[must_use]
    pub fn batch(
        self,
        producer: ProducerId,
        epoch: ProducerEpoch,
        timestamp: Timestamp,
    ) -> (BatchHeader, Bytes) {
        let kind = match self.end {
            TransactionEnd::Aborted => ABORTED,
            TransactionEnd::Committed => COMMITTED,
        };
        let key = [VERSION.to_be_bytes(), kind.to_be_bytes()].concat();
        let value = [&VERSION.to_be_bytes()[..], &self.coordinator_epoch.to_be_bytes()].concat();
        let mut builder = BatchBuilder::new(Codec::None)
            .producer(producer, epoch, Sequence::NONE)
            .transactional()
            .control();
        let (key, value) = (Some(&key[..]), Some(&value[..]));
        builder.append(NewRecord { timestamp, key, value, headers: &[] });
        let batch = builder.build().expect("a marker is small");
        (BatchHeader::parse(&batch).expect("it was just made"), batch)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markers_are_kafkas() {
        for (end, kind) in [(TransactionEnd::Aborted, 0), (TransactionEnd::Committed, 1)] {
            let marker = Marker { end, coordinator_epoch: 7 };
            let (header, batch) = marker.batch(ProducerId(9), ProducerEpoch(3), Timestamp(5));
            assert!(header.is_control() && header.is_transactional());
            assert_eq!((header.last_sequence(), header.count()), (Sequence::NONE, 1));
            // Length, attributes, two deltas, key, value, no headers.
            let record =
                [&[32, 0, 0, 0, 8, 0, 0, 0, kind, 12, 0, 0, 0, 0, 0, 7][..], &[0]].concat();
            assert_eq!(batch[61..], record);
            assert_eq!(Marker::of(&header, &batch), Some(marker));
        }
    }

    #[test]
    fn records_are_no_markers() {
        let mut builder = BatchBuilder::new(Codec::None);
        builder.append(NewRecord { key: Some(&[0, 0, 0, 1]), ..NewRecord::default() });
        let batch = builder.build().expect("small");
        assert_eq!(Marker::of(&BatchHeader::parse(&batch).expect("a batch"), &batch), None);
    }
}
