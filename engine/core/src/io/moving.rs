//! What the owner of a partition asks of the next one, in another directory: one step at a time,
//! each answered before the next (docs/design/placement.md).

use bytes::Bytes;

use crate::autopilot::disks::Order;
use crate::file::SegmentId;
use crate::id::{DirectoryIndex, LeaderEpoch, TopicPartition};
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
    /// Make the copy durable so far, so that little is left for the handover.
    Sync,
    /// The copy is whole, and this log: make it durable. It is served once the metadata say so.
    Handover(Box<LogImage>, LeaderEpoch),
    /// The log is written again, so the copy is no longer whole.
    Reopen,
    /// Remove the copy. Not answered.
    Abort,
}

/// About the end of a move in a cluster, between the log's owner and shard 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MoveCommit {
    /// Whether the controller could commit a move of this log now. The log is still served.
    Check(TopicPartition),
    /// The copy in this directory is whole, and the log is not served: have it committed.
    Commit(TopicPartition, DirectoryIndex),
    /// The answer to both. After a `Commit`, `true` says that every shard has applied the move,
    /// and `false` that the log stays where it is, whatever the controller does.
    Verdict(bool),
}

/// Between the balancer of disks on shard 0 and the owners of logs.
#[derive(Clone, Debug)]
pub enum DiskBalance {
    /// An order of the balancer.
    Order(Order),
    /// The ordered move has ended, with this failure if one is known.
    Ended(Option<String>),
    /// An operator has asked for the directories of these replicas.
    Requested(Vec<TopicPartition>),
}
