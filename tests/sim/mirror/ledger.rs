//! What a mirrored partition has promised, and the checks of its reads.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use bytes::Bytes;
use corelog_core::id::Offset;
use corelog_core::record::{BatchHeader, Records, split};

use super::source::{Source, header_of, is_copied};
use crate::sim::model::{Check, Read};

/// Keys and values by offset.
type Contents = BTreeMap<Offset, (Vec<u8>, Option<Vec<u8>>)>;

/// The history of the copy.
#[derive(Default)]
pub(super) struct Ledger {
    pub(super) is_compacted: bool,
    /// Whether `delete.retention.ms` gives a reader no time to see a tombstone or a marker.
    pub(super) purges_at_once: bool,
    /// Whether a seal was requested.
    pub(super) may_be_sealed: bool,
    /// The end of the copied batches that were acknowledged or read.
    pub(super) copied: Offset,
    /// The highest log start offset that the copier has requested.
    pub(super) deleted: Offset,
    /// The highest log start offset that the partition is known to have had.
    pub(super) highest_start: Offset,
    /// The acknowledged batches of the local producer, with their offsets.
    pub(super) written: Vec<Bytes>,
    /// The seal's abort markers and the other local batches that were read.
    pub(super) aborts: BTreeSet<Offset>,
    pub(super) others: BTreeSet<Offset>,
    /// The committed records that the last scan has found.
    pub(super) scanned: Contents,
}

pub(super) fn require(holds: bool, why: impl FnOnce() -> String) -> Check {
    if holds { Ok(()) } else { Err(why()) }
}

fn add_records(contents: &mut Contents, batch: &[u8]) {
    let records = Records::open(&header_of(batch), batch, 1 << 20).expect("a readable batch");
    for record in records.iter().map(|record| record.expect("a valid record")) {
        let key = record.key.unwrap_or_default().to_vec();
        contents.insert(record.offset, (key, record.value.map(<[u8]>::to_vec)));
    }
}

impl Ledger {
    /// The offset of the first batch that was not copied.
    fn seal(&self) -> Option<Offset> {
        self.aborts.first().into_iter().chain(self.others.first()).min().copied()
    }

    /// Checks a `read_committed` fetch. Returns the offset after its batches.
    pub(super) fn read(&mut self, read: &Read, source: &Source) -> Result<Option<Offset>, String> {
        let (mut aborted, mut skipped, mut next) = (read.aborted.clone(), BTreeSet::new(), None);
        self.highest_start = self.highest_start.max(Offset(read.start));
        for frame in split(&read.bytes) {
            let (header, batch) = frame.map_err(|error| format!("M1: {error}"))?;
            self.check_batch(&header, source)?;
            let end = *next.insert(header.next_offset());
            skipped.extend(aborted.extract_if(.., |(_, first)| *first < end).map(|one| one.0));
            if header.is_control() {
                skipped.remove(&header.producer_id);
            } else if !header.is_transactional() || !skipped.contains(&header.producer_id) {
                add_records(&mut self.scanned, &batch);
            }
        }
        Ok(next)
    }

    fn check_batch(&mut self, header: &BatchHeader, source: &Source) -> Check {
        if is_copied(header) {
            let is_same = source.header_at(header.base_offset).is_some_and(|original| {
                let is_trimmed = header.base_offset < self.highest_start
                    && header.record_count < original.record_count;
                original.next_offset() == header.next_offset()
                    && original.leader_epoch != header.leader_epoch
                    && (self.is_compacted || is_trimmed || original.crc == header.crc)
            });
            require(is_same, || format!("M1: the source does not have {header:?}"))?;
            self.copied = self.copied.max(header.next_offset());
        } else {
            require(self.may_be_sealed, || format!("M3: {header:?} precedes the seal"))?;
            match header.producer_id.is_mirrored() {
                true if self.aborts_deleted(header, source) => true,
                true => self.aborts.insert(header.base_offset),
                false => self.others.insert(header.base_offset),
            };
        }
        let (seal, copied) = (self.seal(), self.copied);
        require(seal.is_none_or(|seal| copied <= seal), || {
            format!("M2: the copy reaches {copied}, and a local batch is at {seal:?}")
        })?;
        let pair = self.aborts.last().zip(self.others.first());
        require(pair.is_none_or(|(abort, other)| abort < other), || {
            format!("M4: an abort follows a local batch: {pair:?}")
        })
    }

    /// Whether a marker follows a local batch, and aborts only deleted records. An earlier leader
    /// may have forgotten that transaction before this one.
    fn aborts_deleted(&self, marker: &BatchHeader, source: &Source) -> bool {
        let is_late = self.others.first().is_some_and(|other| *other < marker.base_offset);
        let end = source.end_of(marker.producer_id, self.seal().unwrap_or_default());
        is_late && end.is_some_and(|end| end <= self.highest_start)
    }

    /// After a scan from `start`: the committed records are those of the source's prefix, and then
    /// the local producer's.
    pub(super) fn check_scan(&self, start: Offset, source: &Source) -> Check {
        let seal = self.seal().ok_or("M5: the log has no local batch")?;
        // The seal's markers may have been purged unread: then the copy ends earlier.
        let mut ends = source.bases(self.copied..seal).filter(|_| self.purges_at_once);
        match ends.any(|end| self.check_prefix(start..end, source).is_ok()) {
            true => Ok(()),
            false => self.check_prefix(start..seal, source),
        }
    }

    fn check_prefix(&self, Range { start, end: seal }: Range<Offset>, source: &Source) -> Check {
        let mut expected = Contents::new();
        let batches = source.committed(seal).into_iter().chain(&self.written);
        batches.for_each(|batch| add_records(&mut expected, batch));
        let [expected, found] = [&expected, &self.scanned].map(|all| self.lasting(all, start));
        let differs = |at: &&Offset| expected.get(*at) != found.get(*at);
        let Some(at) = expected.keys().chain(found.keys()).find(differs) else { return Ok(()) };
        let check = if *at < seal { "M1" } else { "M5" };
        Err(format!("{check}: offset {at} has {:?}, not {:?}", found.get(at), expected.get(at)))
    }

    /// The records that neither a deletion nor compaction may have removed.
    fn lasting(&self, all: &Contents, start: Offset) -> Contents {
        let latest = BTreeMap::from_iter(all.iter().map(|(at, (key, _))| (key.clone(), *at)));
        let mut rest = all.clone().split_off(&start);
        rest.retain(|at, (key, value)| {
            !self.is_compacted || (value.is_some() && latest.get(&*key) == Some(at))
        });
        rest
    }
}
