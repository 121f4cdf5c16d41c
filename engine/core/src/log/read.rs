//! What a read of a log gives: stored bytes, or why there are none.

use std::sync::Arc;

use bytes::Bytes;

use crate::file::SegmentId;
use crate::id::{DirectoryIndex, Offset};
use crate::log::Expected;

/// Consecutive stored bytes: an owned plan, which borrows no partition.
#[derive(Clone, Debug)]
pub enum Piece {
    /// Bytes in memory.
    Memory(Bytes),
    /// Bytes of a segment's file, flushed and never changed again.
    File {
        /// Where the file is.
        directory: DirectoryIndex,
        /// The segment.
        segment: SegmentId,
        /// Bytes from the start of the file.
        at: u64,
        /// How many.
        len: u64,
        /// How far the file holds such bytes, from its start; at least to the end of this piece.
        flushed: u64,
        /// Keeps the file.
        lease: FileLease,
        /// For the [`BatchCheck`](crate::log::BatchCheck) that these bytes must pass before
        /// use. Their last batch may end in the following pieces.
        expected: Arc<Expected>,
    },
}

/// Keeps a segment's file from being freed, for whoever has a piece of it on the way to a client.
/// The file's name is kept only for a limited time, after which the file cannot be opened.
#[derive(Clone, Debug, Default)]
pub struct FileLease(Arc<()>);

impl FileLease {
    /// Whether anybody else has one of the same file.
    #[must_use]
    pub fn is_shared(&self) -> bool {
        Arc::strong_count(&self.0) > 1
    }
}

/// Who reads a segment makes no difference to it.
impl PartialEq for FileLease {
    fn eq(&self, _: &FileLease) -> bool {
        true
    }
}

impl Eq for FileLease {}

impl Piece {
    /// What keeps its file, if it is in one.
    #[must_use]
    pub fn lease(&self) -> Option<FileLease> {
        match self {
            Piece::Memory(_) => None,
            Piece::File { lease, .. } => Some(lease.clone()),
        }
    }

    /// Its bytes, if they are in memory.
    #[must_use]
    pub fn memory(&self) -> Option<&Bytes> {
        match self {
            Piece::Memory(bytes) => Some(bytes),
            Piece::File { .. } => None,
        }
    }

    /// Bytes in this piece.
    #[must_use]
    pub fn len(&self) -> u64 {
        match self {
            Piece::Memory(bytes) => bytes.len() as u64,
            Piece::File { len, .. } => *len,
        }
    }

    /// Whether it holds nothing.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

/// Why a partition was not read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadError {
    /// No such partition (any more).
    UnknownPartition,
    /// It is just going over to another directory; try again.
    Moved,
    /// The metadata record no directories, so no replica can move; or no truncation can undo the
    /// effects of some records.
    Immovable,
    /// This broker has no replica, or one that may not serve this reader.
    NotLeader,
    /// The high watermark has not reached the start of the leader's epoch (KIP-207).
    OffsetNotAvailable,
    /// The offset is before the first or behind the last.
    OutOfRange {
        /// The first offset that can be read.
        start: Offset,
        /// The offset behind the last that can be read.
        end: Offset,
    },
    /// Only the object store has the offset.
    Remote,
    /// The same for a follower, which must restart from the store (KIP-405).
    MovedToRemote,
    /// The client knows an older leader epoch.
    FencedEpoch,
    /// The client knows a newer leader epoch than this broker.
    UnknownEpoch,
    /// The partition is offline, or its bytes could not be read.
    Offline,
    /// The stored batches are damaged, and no other replica has them.
    Damaged,
}
