//! Copies a log's closed segments from one other replica, whose compaction differs. The copy is
//! consistent in itself, and the own segments that follow it have not been compacted.
//!
//! Each file begins at the base offset of an own segment, so that recovery recognizes the files of
//! an interrupted copy.

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;

use crate::id::{Offset, ProducerId};
use crate::log::{CopiedHistory, Source};
use crate::producer::AbortedTransaction;
use crate::record::retain::is_substitute;
use crate::record::{BatchHeader, Marker, TransactionEnd};
use crate::rewrite::output::{Output, valid_batches};
use crate::rewrite::{Need, Rejection};

/// The progress of a copy.
#[derive(Clone, Debug)]
pub struct LogCopy {
    /// The base offsets of the own segments, and the end of the last.
    bounds: Vec<Offset>,
    log_start: Offset,
    next: Offset,
    /// The end of the current file, once it is complete.
    seal: Option<Offset>,
    /// The first offset of each open transaction.
    open: BTreeMap<ProducerId, Offset>,
    history: CopiedHistory,
    skipped: Vec<Range<Offset>>,
}

impl LogCopy {
    /// `sources` are the first segments of a log; at least one.
    #[must_use]
    pub fn new(sources: &[Source], log_start: Offset) -> LogCopy {
        let next = sources[0].segment.base;
        let ends = sources.iter().map(|source| source.end.next_offset);
        let bounds = [next].into_iter().chain(ends).collect();
        let (open, history, skipped) = Default::default();
        LogCopy { bounds, log_start, next, seal: None, open, history, skipped }
    }

    /// Whether the other replica has skipped offsets of an own segment, which may have them.
    #[must_use]
    pub fn lacks_part_of(&self, Source { segment, end }: &Source) -> bool {
        self.skipped.iter().any(|one| one.start < end.next_offset && one.end > segment.base)
    }

    /// Continues after [`Need::Seal`].
    pub fn begin_file(&mut self) {
        self.seal = None;
    }

    /// The epochs and aborted transactions of the copied batches.
    #[must_use]
    pub fn into_history(self, purged: Offset) -> CopiedHistory {
        CopiedHistory { purged, ..self.history }
    }

    pub(super) fn need(&self) -> Need {
        self.seal.map_or(Need::Fetch(self.next.max(self.log_start)), Need::Seal)
    }

    pub(super) fn take(&mut self, bytes: &Bytes, output: &mut Output) -> Result<(), Rejection> {
        let before = self.next;
        for (header, batch) in valid_batches(bytes) {
            let epoch = self.history.epochs.last_key_value().map(|(epoch, _)| *epoch);
            if header.base_offset < self.next || Some(header.leader_epoch) < epoch {
                break;
            }
            let after = self.bounds.partition_point(|bound| *bound <= header.base_offset);
            if self.bounds[after - 1] >= self.next && output.bytes() > 0 {
                self.seal = Some(self.bounds[after - 1]);
                return Ok(());
            }
            // Without a next bound, the replica has no batch in the whole range.
            if header.next_offset() > *self.bounds.get(after).ok_or(Rejection::Compacted)? {
                break;
            }
            self.note(&header, &batch);
            output.push(&header, &batch);
            if self.bounds.last() == Some(&self.next) {
                self.seal = Some(self.next);
                break;
            }
        }
        if self.next > before { Ok(()) } else { Err(Rejection::Lacking) }
    }

    fn note(&mut self, header: &BatchHeader, batch: &[u8]) {
        let (producer, base) = (header.producer_id, header.base_offset);
        self.skipped.extend(is_substitute(header).then_some(self.next..header.next_offset()));
        self.next = header.next_offset();
        self.history.epochs.entry(header.leader_epoch).or_insert(base..base).end = self.next;
        if header.is_control() {
            let end = Marker::of(header, batch).map(|marker| marker.end);
            if let (Some(first), Some(TransactionEnd::Aborted)) = (self.open.remove(&producer), end)
            {
                let stable = self.open.values().copied().min().unwrap_or(self.next);
                let aborted = AbortedTransaction { producer, first, last: base, stable };
                self.history.aborted.push(aborted);
            }
        } else if header.is_transactional() {
            self.open.entry(producer).or_insert(base);
        }
    }
}
