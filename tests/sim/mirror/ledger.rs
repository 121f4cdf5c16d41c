//! What a mirrored partition has promised, and the checks of its reads.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use bytes::Bytes;
use corelog_core::id::{Offset, ProducerId};
use corelog_core::record::{BatchHeader, Marker, Records, TransactionEnd, split};

use super::source::{Source, header_of, is_copied};
use crate::sim::batch::fingerprint;
use crate::sim::excuse::Excuse;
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
    /// Those of `aborts` that commit instead. A leader that has lost a marker takes the outcome
    /// from the object store.
    pub(super) commits: BTreeMap<Offset, ProducerId>,
    /// The committed records that the last scan has found.
    pub(super) scanned: Contents,
    /// Fingerprints of the keys of local records that an election may or may not have lost, and of
    /// lost records that compaction may have kept in place of earlier ones.
    pub(super) doubtful: BTreeSet<u64>,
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
    /// Forgets the records from this offset on.
    pub(super) fn truncate(&mut self, from: Offset) {
        self.copied = self.copied.min(from);
        self.aborts.split_off(&from);
        self.commits.split_off(&from);
        self.others.split_off(&from);
        let is_lost = |batch: &mut Bytes| header_of(batch).next_offset() > from;
        let lost = Vec::from_iter(self.written.extract_if(.., is_lost));
        lost.iter().for_each(|batch| self.doubt(batch));
    }

    /// A local batch may be in the log or not.
    pub(super) fn doubt(&mut self, batch: &[u8]) {
        let mut records = Contents::new();
        add_records(&mut records, batch);
        self.doubtful.extend(records.values().map(|(key, _)| fingerprint(key)));
    }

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
            self.check_commit(&header, &batch, source)?;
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
                true if Excuse::LateAbort.covers(self.aborts_deleted(header, source)) => true,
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

    /// M1: a local marker commits a copied transaction only if the source does.
    fn check_commit(&mut self, header: &BatchHeader, batch: &Bytes, source: &Source) -> Check {
        let BatchHeader { base_offset, producer_id, .. } = *header;
        let marker = Marker::of(header, batch).filter(|_| self.aborts.contains(&base_offset));
        if marker.is_none_or(|marker| marker.end == TransactionEnd::Aborted) {
            return Ok(());
        }
        self.commits.insert(base_offset, producer_id);
        require(source.commits(producer_id, self.seal().unwrap_or_default()), || {
            format!("M1: the source does not commit the transaction of {header:?}")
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
        self.check_prefix(start..seal, source).or_else(|why| {
            // The seal's markers may have been purged unread: then the copy ends earlier.
            let mut ends = source.bases(self.copied..seal).filter(|_| self.purges_at_once);
            let fits = ends.any(|end| self.check_prefix(start..end, source).is_ok());
            require(Excuse::PurgedAtOnce.covers(fits), || why)
        })
    }

    fn check_prefix(&self, Range { start, end: seal }: Range<Offset>, source: &Source) -> Check {
        let mut expected = Contents::new();
        let batches = source.committed(seal, self.commits.values().copied());
        let batches = batches.into_iter().chain(&self.written);
        batches.for_each(|batch| add_records(&mut expected, batch));
        let [expected, found] = [&expected, &self.scanned].map(|all| self.lasting(all, start));
        let is_doubtful = |(key, _): &(Vec<u8>, _)| self.doubtful.contains(&fingerprint(key));
        let differs = |at: &&Offset| {
            let (expected, found) = (expected.get(*at), found.get(*at));
            expected != found
                && !Excuse::LostMirrorKeys
                    .covers(expected.into_iter().chain(found).all(is_doubtful))
                && !Excuse::ForgottenStart.covers(found.is_none() && **at < self.highest_start)
        };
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
