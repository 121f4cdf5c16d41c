//! The part of a response that is in a segment's file.

use std::sync::Arc;

use corelog_core::log::{Expected, Piece};

use crate::storage::layout::SegmentFile;

/// Shorter file ranges are read into memory: measured, that costs less than a splice.
pub(super) const MIN_SPLICE_BYTES: u64 = 64 << 10;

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

    /// Whether it is worth a splice, a read-ahead, or sharing.
    pub(super) fn is_long(&self) -> bool {
        self.len() >= MIN_SPLICE_BYTES
    }
}

#[cfg(test)]
impl FileRange {
    /// Bytes of an endless segment with this base offset.
    pub(super) fn example(base: i64, bytes: std::ops::Range<u64>) -> FileRange {
        use corelog_core::file::SegmentId;
        use corelog_core::id::Offset;

        let segment = SegmentId::new(Default::default(), Offset(base));
        let (at, end, offsets) = (bytes.start, bytes.end, Offset(base)..Offset(i64::MAX));
        let expected = Arc::new(Expected {
            segment,
            bytes,
            offsets,
            points: vec![],
            epochs: vec![],
            is_compacted: false,
        });
        FileRange { segment: (Default::default(), segment), at, end, flushed: u64::MAX, expected }
    }
}
