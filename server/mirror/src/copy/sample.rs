//! Finds a log's last record, and recognizes that record at the source. Only a digest is kept,
//! so that all partitions can await their comparison at once.

use std::hash::{DefaultHasher, Hash, Hasher};

use bytes::Bytes;
use corelog_base::id::Timestamp;
use corelog_base::record::batch::HEADER_LEN;
use corelog_base::record::{BatchHeader, split};

use crate::batches::{self, Comparison, Digest, Malformed, expand};

/// Stand for the log's end in a search: for the last record, which may be a marker, and for the
/// last data record. A search before any other offset finds only data.
pub(super) const LAST: i64 = i64::MAX;
pub(super) const LAST_DATA: i64 = LAST - 1;

/// A record of the local log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Sample {
    pub(super) offset: i64,
    /// The size of the record's batch.
    pub(super) bytes: usize,
    pub(super) is_marker: bool,
    /// Whether the batch was too large to expand, so that the digest is of its bytes.
    is_opaque: bool,
    digest: Digest,
}

impl Sample {
    /// The batch's last record before an offset.
    fn last(header: &BatchHeader, batch: &[u8], below: i64) -> Result<Option<Sample>, Malformed> {
        if header.record_count <= 0 {
            return Ok(None);
        }
        let (bytes, is_marker) = (batch.len(), header.is_control());
        let sample =
            |offset, is_opaque, digest| Sample { offset, bytes, is_marker, is_opaque, digest };
        // No size makes a batch malformed here, since the copier appends a batch unexpanded.
        let records = match expand(header, batch, usize::MAX) {
            Err(fault) if !fault.lacks_memory => return Err(fault),
            Err(_) => {
                let offset = header.next_offset().0.min(below) - 1;
                return Ok(Some(sample(offset, true, opaque_digest(header, batch))));
            }
            Ok(records) => records,
        };
        let mut last = None;
        for record in records.iter() {
            let record = record.map_err(|why| Malformed::at(header.base_offset.0, why))?;
            if record.offset.0 < below {
                last = Some(record);
            }
        }
        Ok(last.map(|last| sample(last.offset.0, false, Digest::of(header, last))))
    }

    /// Compares with what the source has sent for the sample's offset, if that reaches so far.
    pub(super) fn compare(&self, records: Bytes) -> Result<Option<Comparison>, Malformed> {
        let from = first_offset(&records).unwrap_or(self.offset).clamp(0, self.offset);
        let run = batches::prepare(records, from, Timestamp(0))?;
        let found = split(&run.batches).flatten().find(|one| one.0.next_offset().0 > self.offset);
        let Some((header, batch)) = found else { return Ok(None) };
        let theirs = Sample::last(&header, &batch, self.offset + 1)?;
        Ok(Some(match theirs.filter(|theirs| theirs.offset == self.offset) {
            Some(theirs) if theirs.digest.matches(self.digest) => Comparison::Same(self.offset),
            Some(theirs) if self.is_opaque || theirs.is_opaque => Comparison::Unproven(self.offset),
            None if self.is_marker || !header.is_control() => Comparison::Disjoint,
            _ => Comparison::Different(self.offset),
        }))
    }
}

fn opaque_digest(header: &BatchHeader, batch: &[u8]) -> Digest {
    let mut hasher = DefaultHasher::new();
    let times = (header.base_timestamp.0, header.max_timestamp.0);
    (header.base_offset.0, header.producer_id.mirrored().0, times).hash(&mut hasher);
    batch[HEADER_LEN..].hash(&mut hasher);
    Digest { hash: hasher.finish(), timestamp: None }
}

/// The offset that a batch of any format begins with.
pub(super) fn first_offset(records: &[u8]) -> Option<i64> {
    records.first_chunk().map(|bytes| i64::from_be_bytes(*bytes))
}

/// Reads a log backwards, in windows that grow, past the batches that have no sample.
#[derive(Clone, Debug)]
pub(super) struct Search {
    start: i64,
    /// The window, which is read forwards.
    from: i64,
    below: i64,
    at: i64,
    takes_markers: bool,
    found: Option<Sample>,
}

impl Search {
    pub(super) fn new(start: i64, end: i64, below: i64) -> Search {
        let (takes_markers, below) = (below == LAST, below.min(end));
        let from = (below - 1).max(start);
        Search { start, from, below, at: from, takes_markers, found: None }
    }

    /// Where to read next; nothing once the search has ended.
    pub(super) fn offset(&self) -> Option<i64> {
        (self.at < self.below).then_some(self.at)
    }

    pub(super) fn found(&self) -> Option<Sample> {
        self.found
    }

    /// Takes the log's batches from [`Search::offset`] on.
    pub(super) fn read(&mut self, records: &Bytes) -> Result<(), Malformed> {
        let batches = Vec::from_iter(split(records).flatten());
        for (header, batch) in batches.iter().rev().filter(|one| one.0.base_offset.0 < self.below) {
            if (self.takes_markers || !header.is_control())
                && let Some(sample) = Sample::last(header, batch, self.below)?
            {
                self.found = Some(sample).filter(|sample| sample.offset >= self.start);
                break;
            }
        }
        self.at = batches.last().map_or(self.below, |one| one.0.next_offset().0.max(self.at + 1));
        if self.at >= self.below && self.found.is_none() {
            let width = (self.below - self.from).saturating_mul(2);
            self.below =
                batches.first().map_or(self.from, |one| one.0.base_offset.0.min(self.from));
            self.from = self.below.saturating_sub(width).max(self.start);
            self.at = self.from;
        }
        Ok(())
    }
}
