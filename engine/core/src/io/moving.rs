//! What the owner of a partition asks of the next one, in another directory: one step at a time,
//! each answered before the next (docs/design/placement.md).

use bytes::Bytes;

use crate::file::SegmentId;
use crate::id::LeaderEpoch;
use crate::log::LogImage;

/// A step of a move.
#[derive(Clone, Debug)]
pub enum MoveStep {
    /// Begin with an empty copy of a log that has so many bytes now.
    Begin(u64),
    /// Write these bytes of a segment, from the start of a block on.
    Write(SegmentId, u64, Bytes),
    /// Give a closed segment its exact length.
    Truncate(SegmentId, u64),
    /// Write a segment's index file.
    Index(SegmentId, Bytes),
    /// Remove a segment that the log has no more.
    Remove(SegmentId),
    /// The copy is whole, and this log: make it durable. It is served once the metadata say so.
    Handover(Box<LogImage>, LeaderEpoch),
    /// Remove the copy. Not answered.
    Abort,
}
