//! Closed segments that a cleaning makes one of: as many as are sure to have room in its file
//! (Kafka's `Cleaner.groupSegmentsBySize`, which counts what they had, not what is left of them).

use std::collections::VecDeque;

use corelog_mem::SlabSlice;

use crate::cleaner::{CleanedFile, Left};
use crate::file::SegmentId;
use crate::log::{CleanedSegment, Source};

/// The file that is being made of them.
#[derive(Debug)]
pub(super) struct Merge {
    pub(super) sources: Vec<Source>,
    pub(super) segment: SegmentId,
    pub(super) file: CleanedFile,
    /// What the file has yet to get.
    pub(super) lacks: Lacks,
    useful: Useful,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Lacks {
    /// Batches.
    Batches,
    /// Its exact length and its index: so many of these.
    Ends(u8),
    /// A barrier.
    Barrier,
}

/// The file as it was when a segment had last added to it.
#[derive(Clone, Debug, Default)]
struct Useful {
    /// How many segments had been read.
    sources: usize,
    bytes: u64,
    differs: bool,
    transactions: Left,
}

impl Merge {
    pub(super) fn new(first: Source, segment: SegmentId, file: CleanedFile) -> Merge {
        let (sources, lacks, useful) = (vec![first], Lacks::Batches, Useful::default());
        Merge { sources, segment, file, lacks, useful }
    }

    /// Adds the next segment, the last one being read, if its batches are sure to have room in a
    /// file of `most_bytes`, and its offsets in one segment.
    pub(super) fn add(&mut self, next: Source, most_bytes: u64) -> bool {
        let offsets = next.end.next_offset.0 - self.segment.base.0;
        let fits = self.file.len() + next.end.bytes <= most_bytes && offsets <= i64::from(i32::MAX);
        if fits {
            self.note_useful();
            self.sources.push(next);
        }
        fits
    }

    /// Ends the file, behind which `rest` comes; gives its last block. Segments at the end of which
    /// nothing is left go to the next file. Where there is none, or this one would be empty, a
    /// header stays instead: when a manifest is lost, files alone tell which offsets there were
    /// (`boot/rescan.rs`).
    pub(super) fn end(&mut self, rest: &mut VecDeque<Source>) -> Option<SlabSlice> {
        self.note_useful();
        let Useful { sources, bytes, differs, transactions } = std::mem::take(&mut self.useful);
        if bytes == 0 || rest.is_empty() {
            self.file.keep_end();
        } else {
            self.sources.drain(sources..).rev().for_each(|source| rest.push_front(source));
            self.file.differs = differs;
            self.file.transactions = transactions;
        }
        self.file.finish()
    }

    /// The description of the complete file.
    pub(super) fn cleaned(&self) -> CleanedSegment {
        let CleanedFile { spacing, max_timestamp, .. } = self.file;
        CleanedSegment { segment: self.segment, bytes: self.file.len(), spacing, max_timestamp }
    }

    fn note_useful(&mut self) {
        let (bytes, differs) = (self.file.len(), self.file.differs);
        if bytes > self.useful.bytes {
            let transactions = self.file.transactions.clone();
            self.useful = Useful { sources: self.sources.len(), bytes, differs, transactions };
        }
    }
}
