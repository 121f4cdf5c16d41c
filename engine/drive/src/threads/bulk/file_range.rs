//! The part of a response that is in a segment's file.

use std::sync::Arc;

use corelog_core::log::{Expected, Piece};

use crate::storage::layout::SegmentFile;

/// Part of a segment's file.
#[derive(Clone, Debug)]
pub(crate) struct FileRange {
    pub(crate) segment: SegmentFile,
    /// From the start of the file.
    pub(crate) at: u64,
    /// Position after the last byte.
    pub(crate) end: u64,
    /// Up to here the file never changes again.
    pub(crate) flushed: u64,
    /// The batches that the range is part of.
    pub(crate) expected: Arc<Expected>,
}

impl FileRange {
    /// The range of a piece that is not in memory.
    pub(crate) fn of(piece: &Piece) -> Option<FileRange> {
        let Piece::File { directory, segment, at, len, flushed, ref expected, .. } = *piece else {
            return None;
        };
        let (segment, expected) = ((directory, segment), expected.clone());
        Some(FileRange { segment, at, end: at + len, flushed, expected })
    }

    pub(crate) fn len(&self) -> u64 {
        self.end - self.at
    }
}
