//! Record batches, reduced to the facts that the checks compare.

use std::collections::BTreeMap;
use std::rc::Rc;

use bytes::Bytes;
use corelog_core::id::{LeaderEpoch, Offset, ProducerId, Timestamp};
use corelog_core::record::batch::crc_matches;
use corelog_core::record::{BatchHeader, Marker, Records, TransactionEnd, split};

/// One batch.
#[derive(Debug)]
pub(crate) struct Batch {
    pub(crate) header: BatchHeader,
    pub(crate) marker: Option<TransactionEnd>,
    /// Empty in a marker.
    pub(crate) records: Vec<Record>,
    /// The group and source offset of each record that is a dead letter.
    pub(crate) letters: Vec<(String, Offset)>,
}

/// One record, with fingerprints of its key and value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Record {
    pub(crate) offset: Offset,
    pub(crate) key: u64,
    pub(crate) value: u64,
}

impl Record {
    pub(crate) fn is_tombstone(&self) -> bool {
        self.value == 0
    }
}

/// Unique among values that begin with a serial number of four bytes.
pub(crate) fn fingerprint(bytes: &[u8]) -> u64 {
    let serial = bytes.first_chunk().map_or(0, |first| u32::from_be_bytes(*first));
    u64::from(crc32c::crc32c(bytes)) << 32 | u64::from(serial)
}

fn letter(record: &corelog_core::record::Record<'_>) -> Option<(String, Offset)> {
    let text = |name: &str| {
        let mut headers = record.headers;
        let (_, value) = headers.find(|(key, _)| *key == name.as_bytes())?;
        std::str::from_utf8(value?).ok()
    };
    let group = text("__dlq.errors.group")?.to_owned();
    Some((group, Offset(text("__dlq.errors.offset")?.parse().ok()?)))
}

impl Batch {
    /// Whole, intact batches.
    pub(crate) fn parse_all(bytes: &Bytes) -> Result<Vec<Batch>, String> {
        let parse = |(header, batch): (BatchHeader, Bytes)| {
            if !crc_matches(&header, &batch) {
                return Err(format!("wrong checksum at offset {}", header.base_offset));
            }
            let all = Records::open(&header, &batch, 1 << 20).map_err(|error| error.to_string())?;
            let of = |bytes: Option<&[u8]>| bytes.map_or(0, fingerprint);
            let records = all.iter().flatten().filter(|_| !header.is_control());
            let records = records.map(|one| Record {
                offset: one.offset,
                key: of(one.key),
                value: of(one.value),
            });
            let marker = Marker::of(&header, &batch).map(|marker| marker.end);
            let letters = all.iter().flatten().filter_map(|one| letter(&one)).collect();
            Ok(Batch { header, marker, records: records.collect(), letters })
        };
        split(bytes).map(|frame| parse(frame.map_err(|error| error.to_string())?)).collect()
    }

    pub(crate) fn base(&self) -> Offset {
        self.header.base_offset
    }

    pub(crate) fn end(&self) -> Offset {
        self.header.next_offset()
    }

    /// No two different batches of a partition have the same.
    pub(crate) fn id(&self) -> (LeaderEpoch, Offset) {
        (self.header.leader_epoch, self.base())
    }

    /// Whether it is a placeholder or a marker that a skip of damage has written.
    pub(crate) fn is_substitute(&self) -> bool {
        self.header.max_timestamp == Timestamp::NONE && self.records.is_empty()
    }

    /// Whether it is `original`, perhaps without records that compaction has removed, or without
    /// its first ones, which may be deleted.
    pub(crate) fn is_copy_of(&self, original: &Batch, is_compacted: bool) -> bool {
        let is_subset = || {
            (self.id(), self.end()) == (original.id(), original.end())
                && self.records.iter().all(|record| original.records.contains(record))
        };
        let is_trimmed = self.records.len() < original.records.len()
            && original.records.ends_with(&self.records);
        self.header == original.header || ((is_compacted || is_trimmed) && is_subset())
    }
}

/// The records of a log that a `read_committed` consumer gets in the end, and the first offsets of
/// its open transactions.
pub(crate) fn resolve(log: &[Rc<Batch>]) -> (Vec<Record>, BTreeMap<ProducerId, Offset>) {
    let (mut visible, mut open) = (Vec::new(), BTreeMap::<ProducerId, Vec<&Batch>>::new());
    for batch in log {
        let producer = batch.header.producer_id;
        if batch.header.is_control() {
            let ended = open.remove(&producer).unwrap_or_default();
            if batch.marker == Some(TransactionEnd::Committed) {
                visible.extend(ended.iter().flat_map(|batch| &batch.records));
            }
        } else if batch.header.is_transactional() {
            open.entry(producer).or_default().push(batch);
        } else {
            visible.extend(&batch.records);
        }
    }
    visible.sort_by_key(|record: &Record| record.offset);
    (visible, open.into_iter().map(|(producer, batches)| (producer, batches[0].base())).collect())
}
